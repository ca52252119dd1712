package harness

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Kubectl runs kubectl against the cluster and returns its combined output. It fails the test on error.
func (e *Env) Kubectl(t *testing.T, args ...string) string {
	t.Helper()
	out, err := e.TryKubectl(t.Context(), args...)
	if err != nil {
		t.Fatalf("kubectl %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// TryKubectl is like Kubectl but returns the error.
func (e *Env) TryKubectl(ctx context.Context, args ...string) (string, error) {
	binary, err := e.kubectlPath(ctx)
	if err != nil {
		return "", fmt.Errorf("failed to find kubectl: %w", err)
	}
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+e.Cluster.Kubeconfig(), goGCEnv, goMaxProcsEnv)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// WaitForField polls an object, such as "pod/a", until the JSONPath template prints want. Use it for new objects: unlike
// "kubectl wait", it does not read the API server's cache, which may not contain them yet.
func (e *Env) WaitForField(t *testing.T, namespace, object, template, want string) {
	t.Helper()
	Eventually(t, Timeout, func() string {
		if got := e.Kubectl(t, "-n", namespace, "get", object, "-o=jsonpath="+template); got != want {
			return fmt.Sprintf("%s of %s is %q, want %q", template, object, got, want)
		}
		return ""
	})
}

// NewQuota creates a ResourceQuota with hard limits such as "pods=2", and waits until the quota controller has processed it.
func (e *Env) NewQuota(t *testing.T, namespace, name, hard string) {
	t.Helper()
	limits := e.Kubectl(t, "-n", namespace, "create", "quota", name, "--hard="+hard, "-o=jsonpath={.spec.hard}")
	e.WaitForField(t, namespace, "quota/"+name, "{.status.hard}", limits)
}

// kubectlPath returns the path of the cluster's own kubectl. The binary on PATH may be too old.
func (e *Env) kubectlPath(ctx context.Context) (string, error) {
	return e.Cluster.Binaries().Kubectl(ctx, os.Stderr, SourceDir())
}

// logState logs statuses, events and the end of the controller log to help debug a failed test.
func (e *Env) logState(t *testing.T, namespace string) {
	t.Helper()
	logTail := func(what, text string, err error) {
		lines := strings.Split(strings.TrimSpace(text), "\n")
		t.Logf("%s (%v):\n%s", what, err, strings.Join(lines[max(len(lines)-20, 0):], "\n"))
	}
	for what, options := range map[string]string{
		"trainjobs,jobsets": `-o=jsonpath={range .items[*]}{.kind} {.metadata.name}: {.status}{"\n"}{end}`,
		"pods":              "-o=wide",
		"events":            "--sort-by=.metadata.creationTimestamp",
	} {
		out, err := e.TryKubectl(context.Background(), "--request-timeout=10s", "-n", namespace, "get", what, options)
		logTail(what+" in "+namespace, out, err)
	}
	log, err := os.ReadFile(e.LogFile())
	logTail("controller log", string(log), err)
}
