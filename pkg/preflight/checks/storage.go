package checks

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/trainjob/controller/pkg/preflight/report"
)

// storagePath is an entry of --mounts or --storage-paths.
type storagePath struct {
	path     string
	readOnly bool
	optional bool
}

// parseStoragePaths parses entries of the form PATH[:ro][:optional]. For duplicate paths, the last entry takes precedence.
func parseStoragePaths(entries []string) ([]storagePath, error) {
	var paths []storagePath
	for _, entry := range entries {
		parts := strings.Split(entry, ":")
		p := storagePath{
			path:     filepath.Clean(parts[0]),
			readOnly: slices.Contains(parts[1:], "ro"),
			optional: slices.Contains(parts[1:], "optional"),
		}
		if parts[0] == "" || slices.ContainsFunc(parts[1:], func(option string) bool { return option != "ro" && option != "optional" }) {
			return nil, fmt.Errorf("invalid entry %q in --storage-paths or --mounts: must be PATH[:ro][:optional]", entry)
		}
		paths = append(slices.DeleteFunc(paths, func(earlier storagePath) bool { return earlier.path == p.path }), p)
	}
	return paths, nil
}

// storage checks all paths concurrently, so that an unresponsive path does not block the remaining checks.
func (c *checker) storage(ctx context.Context) report.Result {
	if len(c.paths) == 0 {
		return skip("NoPaths", "the container has no volumes to check")
	}
	results := make([]report.Result, len(c.paths))
	var wg sync.WaitGroup
	for i, p := range c.paths {
		wg.Go(func() {
			// File I/O cannot be canceled, so the goroutine leaks if the call blocks.
			done := make(chan report.Result, 1)
			go func() { done <- p.probe() }()
			select {
			case results[i] = <-done:
			case <-ctx.Done():
			case <-time.After(c.Timeout):
				results[i] = fail(report.Fatal, report.ScopeCluster, "StorageTimeout", p.path+": I/O timed out", hintFileServer)
			}
			if res := results[i]; res.Status == report.StatusFail && p.optional {
				results[i] = warn(res.Scope, res.Reason, "continuing without optional path "+res.Message, res.Hint)
			}
		})
	}
	wg.Wait()
	worst := results[0]
	for _, res := range results[1:] {
		if res.Outcome.WorseThan(worst.Outcome) {
			worst = res
		} else if res.Outcome == worst.Outcome {
			worst.Message += "; " + res.Message
		}
	}
	return worst
}

const hintFileServer = "check the file server and the mount on this node"

func (p storagePath) probe() report.Result {
	info, err := os.Stat(p.path)
	var verified string
	switch {
	case err != nil:
	case info.Mode()&(os.ModeSocket|os.ModeDevice) != 0:
		verified = "exists"
	case p.readOnly || !info.IsDir():
		verified, err = "is readable", probeRead(p.path, info.IsDir())
	default:
		verified, err = "is writable", probeWrite(p.path)
	}
	if err == nil {
		return pass(p.path + " " + verified)
	}
	res := fail(report.Fatal, report.ScopeJob, "", p.path+": "+err.Error(), "")
	switch {
	case errors.Is(err, os.ErrNotExist):
		res.Reason, res.Hint = "StorageMissing", "mount a volume at this path"
	case errors.Is(err, syscall.EROFS):
		res.Reason, res.Hint = "StorageReadOnly", "make the volume writable, or set readOnly on its mount"
	case errors.Is(err, os.ErrPermission):
		res.Reason = "StoragePermissionDenied"
		res.Hint = "set fsGroup or runAsUser, or set readOnly on the mount if write access is not needed"
	case errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT):
		res.Reason, res.Hint = "StorageFull", "free up space, or increase the volume's size or quota"
	default:
		res.Reason, res.Hint, res.Scope = "StorageFailed", hintFileServer, report.ScopeCluster
	}
	return res
}

// probeRead opens a path. For a directory it also reads one entry, which forces a request to the file server.
func probeRead(path string, isDir bool) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if isDir {
		if _, err := f.Readdirnames(1); !errors.Is(err, io.EOF) {
			return err
		}
	}
	return nil
}

// probeWrite writes a small file with a unique name, reads it back and deletes it.
func probeWrite(dir string) (err error) {
	name, data := filepath.Join(dir, ".preflight-"+rand.Text()), bytes.Repeat([]byte(rand.Text()), 128)
	f, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.Remove(name)) }()
	_, err = f.Write(data)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	read, err := os.ReadFile(name)
	if err == nil && !bytes.Equal(read, data) {
		return errors.New("data read from the test file does not match the data written")
	}
	return err
}
