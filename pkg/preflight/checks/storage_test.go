package checks

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/trainjob/controller/pkg/preflight/report"
)

func runStorage(t *testing.T, paths ...string) report.Check {
	config := newConfig(t, nil)
	config.StoragePaths = paths
	return runCheck(t, "storage", config)
}

func TestStorage(t *testing.T) {
	t.Parallel()
	dir, readOnly := t.TempDir(), t.TempDir()
	file, missing := filepath.Join(readOnly, "file"), filepath.Join(dir, "missing")
	writeFile(t, file, "data")
	t.Run("reports each path and removes temporary files", func(t *testing.T) {
		got := runStorage(t, dir, readOnly+":ro", file, os.DevNull)
		expectResult(t, got, report.Pass, "", "Passed")
		expectMessage(t, got, "; "+readOnly+" is readable; "+file+" has write permission; /dev/null exists")
		if entries, err := os.ReadDir(dir); err != nil || len(entries) != 0 {
			t.Errorf("got error %v and files %v, want an empty directory", err, entries)
		}
	})
	t.Run("fails if a required path is missing", func(t *testing.T) {
		for _, optional := range []string{dir, missing + "2"} {
			got := runStorage(t, optional+":optional", missing)
			expectResult(t, got, report.Fatal, report.ScopeJob, "StorageMissing")
			if want := missing + ": no such file or directory"; got.Message != want {
				t.Errorf("got message %q, want %q", got.Message, want)
			}
		}
	})
	t.Run("warns if an optional path is missing", func(t *testing.T) {
		expectResult(t, runStorage(t, dir, missing+":ro:optional"), report.Warning, report.ScopeJob, "StorageMissing")
	})
	t.Run("a storage path overrides a mount", func(t *testing.T) {
		config := newConfig(t, nil)
		config.Mounts, config.StoragePaths = []string{missing}, []string{missing + "/:optional"}
		expectResult(t, runCheck(t, "storage", config), report.Warning, report.ScopeJob, "StorageMissing")
	})
	t.Run("blocked I/O times out", func(t *testing.T) {
		fifo := filepath.Join(t.TempDir(), "fifo") // Opening a FIFO without a writer blocks.
		if err := syscall.Mkfifo(fifo, 0o600); err != nil {
			t.Fatal(err)
		}
		config := newConfig(t, nil)
		config.StoragePaths, config.Timeout = []string{fifo + ":ro"}, 100*time.Millisecond
		expectResult(t, runCheck(t, "storage", config), report.Fatal, report.ScopeCluster, "StorageTimeout")
	})
}

func TestRelativePaths(t *testing.T) {
	volume, workingDir := t.TempDir(), t.TempDir()
	t.Chdir(workingDir)

	t.Run("a mount is relative to the root", func(t *testing.T) {
		config := newConfig(t, nil)
		config.Mounts = []string{strings.TrimPrefix(volume, "/")}
		expectResult(t, runCheck(t, "storage", config), report.Pass, "", "Passed")
	})
	t.Run("a storage path is relative to the working directory, and overrides the mount there", func(t *testing.T) {
		config := newConfig(t, nil)
		config.Mounts = []string{workingDir + "/cache"}
		config.StoragePaths = []string{"cache:optional"}
		got := runCheck(t, "storage", config)
		expectResult(t, got, report.Warning, report.ScopeJob, "StorageMissing")
		expectMessage(t, got, workingDir+"/cache")
	})
}
