// Package postgres starts a PostgreSQL of the distribution for tests: on a socket in a folder
// of its own, where nobody else finds it, and with an end when the test has one.
package postgres

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// nobody is who runs the server if the test runs as root, which PostgreSQL refuses to.
const nobody = 65534

// ErrMissing says that there is no PostgreSQL, and none could be installed.
var ErrMissing = errors.New("there is no PostgreSQL: install the package postgresql of Debian, or run the test as root there")

// Server is a running PostgreSQL.
type Server struct {
	folder  string
	bin     string
	process *exec.Cmd
	log     bytes.Buffer
}

// Start makes an empty server and waits until it answers. Where there is no PostgreSQL it
// installs Debian's; source is the root of this repository.
func Start(ctx context.Context, source string) (*Server, error) {
	bin, err := find(ctx, source)
	if err != nil {
		return nil, err
	}
	folder, err := os.MkdirTemp("", "postgres-")
	if err != nil {
		return nil, err
	}
	s := &Server{folder: folder, bin: bin}
	if os.Getuid() == 0 {
		err = os.Chown(folder, nobody, nobody)
	}
	if err == nil {
		err = s.command(ctx, "initdb", "--pgdata", s.data(), "--username", "test", "--auth", "trust", "--no-sync", "--encoding", "UTF8", "--locale", "C.UTF-8").Run()
	}
	if err == nil {
		// Only the socket: no port is taken. Nothing here must outlive the machine.
		s.process = s.command(context.WithoutCancel(ctx), "postgres", "-D", s.data(), "-k", folder, "-c", "listen_addresses=", "-c", "fsync=off")
		err = s.process.Start()
	}
	if err == nil {
		err = s.await(ctx)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start PostgreSQL: %w\n%s", err, s.log.String()), s.Stop())
	}
	return s, nil
}

func (s *Server) data() string { return filepath.Join(s.folder, "data") }

// command is one of PostgreSQL's programs, as somebody it accepts.
func (s *Server) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(s.bin, program), args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = s.folder, &s.log, &s.log
	cmd.SysProcAttr = attributes()
	return cmd
}

func (s *Server) await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		ready := exec.CommandContext(ctx, filepath.Join(s.bin, "pg_isready"), "-h", s.folder, "-U", "test", "-d", "postgres")
		if ready.Run() == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// Database makes an empty database and returns its URL.
func (s *Server) Database(ctx context.Context, name string) (string, error) {
	create := exec.CommandContext(ctx, filepath.Join(s.bin, "createdb"), "-h", s.folder, "-U", "test", name)
	if out, err := create.CombinedOutput(); err != nil {
		return "", fmt.Errorf("create database %s: %w: %s", name, err, out)
	}
	address := url.URL{Scheme: "postgres", User: url.User("test"), Path: "/" + name, RawQuery: url.Values{"host": {s.folder}}.Encode()}
	return address.String(), nil
}

// Stop ends the server and removes what it kept.
func (s *Server) Stop() error {
	if s.process != nil && s.process.Process != nil {
		// The fast shutdown: connections end, too.
		if err := s.process.Process.Signal(syscall.SIGINT); err != nil {
			return err
		}
		if err := s.process.Wait(); err != nil {
			return fmt.Errorf("stop PostgreSQL: %w", err)
		}
	}
	return os.RemoveAll(s.folder)
}

// find is the folder of PostgreSQL's programs, of the youngest version there is.
func find(ctx context.Context, source string) (string, error) {
	if bin := installed(); bin != "" {
		return bin, nil
	}
	if _, err := exec.LookPath("apt-get"); err != nil || os.Getuid() != 0 {
		return "", ErrMissing
	}
	if out, err := exec.CommandContext(ctx, filepath.Join(source, "hack", "packages.sh"), "postgresql").CombinedOutput(); err != nil {
		return "", fmt.Errorf("install PostgreSQL: %w: %s", err, out)
	}
	if bin := installed(); bin != "" {
		return bin, nil
	}
	return "", ErrMissing
}

func installed() string {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // Debian's; the pattern is well-formed
	if len(found) > 0 {
		slices.SortFunc(found, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), strings.Compare(a, b)) })
		return filepath.Dir(found[len(found)-1])
	}
	if initdb, err := exec.LookPath("initdb"); err == nil {
		return filepath.Dir(initdb)
	}
	return ""
}
