// Package gitenv hides the caller's Git settings from tests that run git.
package gitenv

import (
	"errors"
	"os"
	"strings"
)

// Clear unsets all Git environment variables of this process, and disables the system's
// configuration. In a Git hook, for example, they would make a test commit to the caller's
// repository. It does not hide the configuration in the home directory.
func Clear() error {
	var errs []error
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "GIT_") {
			errs = append(errs, os.Unsetenv(name))
		}
	}

	return errors.Join(append(errs, os.Setenv("GIT_CONFIG_NOSYSTEM", "1"))...)
}
