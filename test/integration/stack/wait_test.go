package stack

import (
	"regexp"
	"strings"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// The documented commands must return when the TrainJob finishes, and succeed only if it has completed.
func TestWaitForResult(t *testing.T) {
	t.Parallel()
	for state, exitCode := range map[string]string{"Complete": "0", "Failed": "3"} {
		t.Run(state, func(t *testing.T) {
			t.Parallel()
			namespace := env.Namespace(t)
			spec := harness.WithBackoffLimit(builders.TorchSpec(), 0)
			// The pods outlast the documented pause, so that kubectl has to wait.
			spec = harness.WithPodAnnotation(spec, "node", cluster.RunForAnnotation, "15s")
			env.NewRuntime(t, namespace, harness.WithPodAnnotation(spec, "node", cluster.ExitCodeAnnotation, exitCode))
			env.NewTrainJob(t, namespace, "a")

			fill := strings.NewReplacer("kubectl", "kubectl -n "+namespace, "NAME", "a", "24h", "3m")
			out, err := env.NewShell(t).Try(t, fill.Replace(harness.Commands(t, "admin/platforms.md", "")))
			if !strings.Contains(out, "condition met") || (err == nil) != (state == "Complete") {
				t.Errorf("got error %v, want the wait to end, and an error only for a failed TrainJob:\n%s", err, out)
			}
			if got := env.TrainJob(t, namespace, "a").Status.State; string(got) != state {
				t.Errorf("got state %s after the wait, want %s", got, state)
			}
		})
	}
}

// A TrainJob fails at its deadline while its pods can still be saving, so the documented command must wait for them.
func TestWaitForPodsAfterDeadline(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, harness.WithHeldPods(builders.TorchSpec()))
	env.NewTrainJob(t, namespace, "a", builders.Deadline(harness.OneDay))
	saving := env.WaitForPods(t, namespace, "a", 2)[0].Name
	env.Kubectl(t, "-n", namespace, "patch", "pod", saving, "-p", `{"metadata":{"finalizers":["trainjob.test/saving"]}}`)
	env.ExpireDeadline(t, namespace, "a")
	env.WaitForState(t, namespace, "a", trainer.TrainJobFailed, trainer.ReasonDeadlineExceeded, harness.Timeout)

	command := harness.Commands(t, "admin/operations.md", "kubectl wait")
	wait := func(timeout string) (string, error) {
		return env.NewShell(t).Try(t, strings.NewReplacer("kubectl", "kubectl -n "+namespace, "NAME", "a", "10m", timeout).Replace(command))
	}
	// On a busy machine, the timeout interrupts kubectl's first request.
	if out, err := wait("1s"); err == nil || !regexp.MustCompile("timed out|deadline exceeded").MatchString(out) {
		t.Errorf("got error %v while a pod remains, want a timeout:\n%s", err, out)
	}

	env.Kubectl(t, "-n", namespace, "patch", "pod", saving, "-p", `{"metadata":{"finalizers":null}}`)
	// The second run finds no pods.
	for range 2 {
		if out, err := wait("2m"); err != nil {
			t.Errorf("failed to wait for the pods: %v\n%s", err, out)
		}
	}
}
