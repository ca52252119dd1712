package stack

import (
	"strings"
	"testing"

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
			out, err := env.NewShell(t).Try(t, fill.Replace(harness.Commands(t, "admin/gitops.md", "")))
			if !strings.Contains(out, "condition met") || (err == nil) != (state == "Complete") {
				t.Errorf("got error %v, want the wait to end, and an error only for a failed TrainJob:\n%s", err, out)
			}
			if got := env.TrainJob(t, namespace, "a").Status.State; string(got) != state {
				t.Errorf("got state %s after the wait, want %s", got, state)
			}
		})
	}
}
