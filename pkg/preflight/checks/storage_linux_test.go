package checks

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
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

func TestStorageReadOnlyFile(t *testing.T) {
	dir := mountTemp(t, "tmpfs", 0, "size=64k")
	file := filepath.Join(dir, "file")
	writeFile(t, file, "data")
	if err := syscall.Mount("none", dir, "", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""); err != nil {
		t.Fatal(err)
	}
	expectResult(t, runStorage(t, file), report.Fatal, report.ScopeJob, "StorageReadOnly")
	expectResult(t, runStorage(t, file+":ro"), report.Pass, "", "Passed")
}

func TestStorageUnlistableDirectory(t *testing.T) {
	dir := mountTemp(t, "tmpfs", 0, "size=64k")
	t.Chdir(dir)           // The parent directories may not be accessible to another user.
	runtime.LockOSThread() // The user applies only to this thread, which exits with the test.
	defer func() { _ = unix.Setfsuid(0) }()
	for mode, want := range map[os.FileMode]report.Outcome{0o711: report.Pass, 0o700: report.Fatal} {
		if err := errors.Join(unix.Setfsuid(0), os.Chmod(dir, mode), unix.Setfsuid(1000)); err != nil {
			t.Fatal(err)
		}
		if uid, _ := unix.SetfsuidRetUid(-1); uid != 1000 {
			t.Skip("cannot change the user")
		}
		if got := (storagePath{path: ".", readOnly: true}).probe(); got.Outcome != want {
			t.Errorf("mode %o: got %+v, want outcome %s", mode, got, want)
		}
	}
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

// These file systems imitate an NFS export. Their permissions allow writes, and mqueue lacks
// O_TMPFILE and fails every write.
func TestStorageOnNFS(t *testing.T) {
	// All mounts of mqueue in an IPC namespace have the same files, including those of other processes.
	runtime.LockOSThread() // The namespace applies only to this thread, which exits with the test.
	if err := unix.Unshare(unix.CLONE_NEWIPC); err != nil {
		t.Skipf("cannot create an IPC namespace (requires root): %v", err)
	}
	for fstype, wantErr := range map[string]error{"tmpfs": nil, "mqueue": syscall.EINVAL} {
		dir := mountTemp(t, fstype, 0, "")
		if _, err := probeWrite(dir, &unix.Statfs_t{Type: unix.NFS_SUPER_MAGIC}); !errors.Is(err, wantErr) {
			t.Errorf("%s: got error %v, want %v", fstype, err, wantErr)
		}
		if entries, err := os.ReadDir(dir); err != nil || len(entries) != 0 {
			t.Errorf("%s: got error %v and files %v, want an empty directory", fstype, err, entries)
		}
	}
}

func TestStorageFull(t *testing.T) {
	dir := mountTemp(t, "tmpfs", 0, "size=64k")
	writeFile(t, filepath.Join(dir, "data"), string(make([]byte, 64<<10)))
	expectResult(t, runStorage(t, dir), report.Fatal, report.ScopeJob, "StorageFull")
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
		t.Errorf("got error %v and files %v, want only the data file", err, entries)
	}
}
