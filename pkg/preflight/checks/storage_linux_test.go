package checks

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/trainjob/controller/pkg/preflight/report"
)

// mountTemp mounts a file system for the duration of the test and returns its path.
func mountTemp(t *testing.T, fstype string, flags uintptr, data string) string {
	t.Helper()
	dir := t.TempDir()
	if err := syscall.Mount("none", dir, fstype, flags, data); err != nil {
		t.Skipf("cannot mount %s (requires root): %v", fstype, err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}

func TestStorageReadOnly(t *testing.T) {
	dir := mountTemp(t, "tmpfs", syscall.MS_RDONLY, "size=64k")
	expectResult(t, runStorage(t, dir), report.Fatal, report.ScopeJob, "StorageReadOnly")
	expectResult(t, runStorage(t, dir+":ro"), report.Pass, "", "Passed")

	config := newConfig(t, nil)
	config.Mounts = []string{dir}
	expectResult(t, runCheck(t, "storage", config), report.Pass, "", "Passed")
}

func TestStorageWithoutDeletion(t *testing.T) {
	const appendOnly = 0x20 // FS_APPEND_FL allows creating files in a directory, but not deleting them.
	dir := mountTemp(t, "tmpfs", 0, "size=64k")
	f, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := unix.IoctlSetPointerInt(int(f.Fd()), unix.FS_IOC_SETFLAGS, appendOnly); err != nil {
		t.Skipf("cannot make a directory append-only: %v", err)
	}
	expectMessage(t, runStorage(t, dir), dir+" is writable")
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 0 {
		t.Errorf("got error %v and files %v, want an empty directory", err, entries)
	}
}

func TestStorageWithoutUnnamedFiles(t *testing.T) {
	expectMessage(t, runStorage(t, mountTemp(t, "mqueue", 0, "")), "has write permission")
}

func TestStorageFull(t *testing.T) {
	dir := mountTemp(t, "tmpfs", 0, "size=64k")
	writeFile(t, filepath.Join(dir, "data"), string(make([]byte, 64<<10)))
	expectResult(t, runStorage(t, dir), report.Fatal, report.ScopeJob, "StorageFull")
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
		t.Errorf("got error %v and files %v, want only the data file", err, entries)
	}
}
