package harness

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/optin"
)

// Plain go test skips an integration package, and the script of make test treats that as a failure.
func TestWithoutOptIn(t *testing.T) {
	optin.Require(t) // The test compiles another package.
	cache := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "hack/require-tests.sh", "go", "test", "-vet=off", "-v", "./test/integration/process")
	cmd.Dir = SourceDir()
	// The compiler flags of the race detector's build would cause build cache misses.
	cmd.Env = append(os.Environ(), optin.Env+"=", "RUN=", cluster.CacheEnv+"="+cache, "CGO_ENABLED=0", "GOFLAGS=", "GOEXPERIMENT=")

	out, err := cmd.CombinedOutput()

	if err == nil || !strings.Contains(string(out), "The packages above ran no tests") {
		t.Errorf("got error %v, want go test to pass and the script to fail:\n%s", err, out)
	}
	if !strings.Contains(string(out), "or set "+optin.Env+"=1") {
		t.Errorf("the output does not explain how to run the package:\n%s", out)
	}
	if files, err := os.ReadDir(cache); err != nil || len(files) > 0 {
		t.Errorf("got the files %v and error %v in the cache of the control plane, want none", files, err)
	}
}
