//go:build linux

package e2e

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/harness"
)

// TestXGBoostExampleOnIPv6 runs the example's script on this machine, because the nodes have only IPv4 by default.
func TestXGBoostExampleOnIPv6(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)
	t.Parallel()

	listener, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skipf("this machine has no IPv6 loopback address: %v", err)
	}
	host, port, err := net.SplitHostPort(listener.Addr().String())
	harness.Must(t, err)
	harness.Must(t, listener.Close())

	job, _ := testbed.Example("xgboost")
	_, script, _ := strings.Cut(strings.Join(job.Spec.Trainer.Command, " "), "<<'EOF'\n")
	script, _, _ = strings.Cut(script, "\nEOF\n")

	// The script waits forever for a name that it cannot resolve.
	ctx, cancel := context.WithTimeout(t.Context(), trainingTimeout)
	defer cancel()

	python := filepath.Join(os.Getenv(testbed.FrameworksEnv), "torch", "bin", "python")
	cmd := exec.CommandContext(ctx, python, "-c", script)
	cmd.Env = append(os.Environ(), "DMLC_TASK_ID=0", "DMLC_NUM_WORKER=1", "DMLC_TRACKER_URI="+host, "DMLC_TRACKER_PORT="+port)
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v:\n%s", err, output)
	}
	expectMatches(t, string(output), `accuracy 0\.9`)
}
