package checks

import (
	"os"

	"golang.org/x/sys/unix"
)

// createUnnamedFile creates a file in dir that has no directory entry. The error matches errors.ErrUnsupported if the
// file system cannot do that.
func createUnnamedFile(dir string) (*os.File, error) {
	return os.OpenFile(dir, os.O_RDWR|unix.O_TMPFILE, 0o600)
}
