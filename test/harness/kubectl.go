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
	cmd.Env = append(os.Environ(), "KUBECONFIG="+e.Cluster.Kubeconfig(), lazyGC, oneThread)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// pinnedKubectl is the path of the kubectl of the control plane's release. One on PATH may be too
// old for it: "kubectl wait" of 1.32 does not always find what was created a moment before.
var pinnedKubectl = sync.OnceValues(func() (string, error) {
	dir, err := cluster.Build(context.Background(), os.Stderr, SourceDir(), "kubectl")
	return filepath.Join(dir, "kubectl"), err
})

// logState logs the last lines of what explains a failure: statuses, events and the controller's log.
func (e *Env) logState(t *testing.T, namespace string) {
	t.Helper()
	logTail := func(what, text string, err error) {
		lines := strings.Split(strings.TrimSpace(text), "\n")
		t.Logf("%s (%v):\n%s", what, err, strings.Join(lines[max(len(lines)-20, 0):], "\n"))
	}
	for what, how := range map[string]string{
		"trainjobs,jobsets": `-o=jsonpath={range .items[*]}{.kind} {.metadata.name}: {.status}{"\n"}{end}`,
		"pods":              "-o=wide",
		"events":            "--sort-by=.metadata.creationTimestamp",
	} {
		out, err := e.TryKubectl(context.Background(), "--request-timeout=10s", "-n", namespace, "get", what, how)
		logTail(what+" in "+namespace, out, err)
	}
	log, err := os.ReadFile(e.LogFile())
	logTail("the controller's log", string(log), err)
}
