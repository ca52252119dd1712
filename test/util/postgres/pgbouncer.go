package postgres

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

// ErrNoPgBouncer is returned if PgBouncer is not installed.
var ErrNoPgBouncer = errors.New("PgBouncer not found: install the pgbouncer package")

// pgBouncerConfig gives each transaction another session than the last. The port only names the socket.
const pgBouncerConfig = `[databases]
* = host=%[1]s user=test
[pgbouncer]
unix_socket_dir = %[1]s
listen_port = 6432
auth_type = any
pool_mode = transaction
server_round_robin = 1
`

// StartPgBouncer starts PgBouncer in transaction mode, on a Unix socket next to that of the server. It returns the URL
// of a database behind it, and a function that stops it. Only one can run at a time. It installs the Debian
// package if necessary.
func (s *Server) StartPgBouncer(ctx context.Context, repoRoot, name string) (database string, stop func(), err error) {
	binary, err := exec.LookPath("pgbouncer")
	if err != nil {
		if err := install(ctx, repoRoot, "pgbouncer"); err != nil {
			return "", nil, err
		}
		binary, err = exec.LookPath("/usr/sbin/pgbouncer") // Debian's directory is not on a user's PATH.
	}
	if err != nil {
		return "", nil, ErrNoPgBouncer
	}

	config := filepath.Join(s.dir, "pgbouncer.ini")
	if err := os.WriteFile(config, fmt.Appendf(nil, pgBouncerConfig, s.dir), 0o644); err != nil {
		return "", nil, err
	}
	cmd := exec.CommandContext(ctx, binary, config)
	cmd.SysProcAttr = sysProcAttr()
	if err := cmd.Start(); err != nil {
		return "", nil, err
	}
	stop = func() {
		_ = cmd.Process.Kill() // It may have exited.
		_ = cmd.Wait()
	}

	err = wait.PollUntilContextTimeout(ctx, 50*time.Millisecond, time.Minute, true, func(ctx context.Context) (bool, error) {
		ready := exec.CommandContext(ctx, filepath.Join(s.bin, "pg_isready"), "-h", s.dir, "-p", "6432", "-U", "test", "-d", name)
		return ready.Run() == nil, nil
	})
	if err != nil {
		stop()
		return "", nil, fmt.Errorf("PgBouncer is not ready: %w", err)
	}

	query := url.Values{"host": {s.dir}, "port": {"6432"}}
	address := url.URL{Scheme: "postgres", User: url.User("test"), Path: "/" + name, RawQuery: query.Encode()}

	return address.String(), stop, nil
}
