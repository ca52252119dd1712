package harness

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/trainjob/controller/test/cluster"
)

// Kubectl runs kubectl against the cluster and returns what it printed. The test
// fails if kubectl does.
func (e *Env) Kubectl(t *testing.T, args ...string) string {
	t.Helper()
	out, err := e.TryKubectl(t.Context(), args...)
	if err != nil {
		t.Fatalf("kubectl %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// TryKubectl is Kubectl for a command that may fail.
func (e *Env) TryKubectl(ctx context.Context, args ...string) (string, error) {
	binary, err := pinnedKubectl()
	if err != nil {
		return "", fmt.Errorf("find kubectl: %w", err)
	}
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+e.Cluster.Kubeconfig(), lazyGC)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// pinnedKubectl is the path of the kubectl of the control plane's release. One on PATH may be too
// old for it: "kubectl wait" of 1.32 does not always find what was created a moment before.
var pinnedKubectl = sync.OnceValues(func() (string, error) {
	dir, err := cluster.Build(context.Background(), os.Stderr, SourceDir(), "kubectl")
	return filepath.Join(dir, "kubectl"), err
})
