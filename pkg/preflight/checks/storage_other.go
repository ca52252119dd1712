//go:build !linux

package checks

import (
	"errors"
	"os"
)

func createUnnamedFile(string) (*os.File, error) { return nil, errors.ErrUnsupported }
