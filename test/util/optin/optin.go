// Package optin reports whether tests may install software and start a control plane. Plain go test
// does neither, and skips the tests that would.
package optin

import (
	"fmt"
	"os"
	"testing"
)

// Env is the environment variable that opts in, if it is 1. hack/test.sh sets it.
const Env = "TRAINJOB_INTEGRATION"

const skipMessage = `this installs software or starts a control plane: ` +
	`use make test (see docs/development/testing.md), or set ` + Env + "=1"

// Enabled reports whether the user has opted in.
func Enabled() bool { return os.Getenv(Env) == "1" }

// Require skips the test unless the user has opted in.
func Require(t *testing.T) {
	t.Helper()
	if !Enabled() {
		t.Skip(skipMessage)
	}
}

// SkipPackage prints how to run the package's tests, and returns the exit code for TestMain.
func SkipPackage() int {
	fmt.Println("skipped, because " + skipMessage)
	// go test reports this line as "[no tests to run]", which hack/require-tests.sh looks for.
	fmt.Println("testing: warning: no tests to run")
	return 0
}
