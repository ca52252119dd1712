package webhook

import (
	"strings"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

func TestImageChangeOfQueuedTrainJobIsRejected(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	env.NewTrainJob(t, namespace, "a", builders.Suspend(true), harness.WithQueueName, builders.Trainer(trainer.Trainer{Image: new("old")}))
	out, err := env.TryKubectl(t.Context(), "-n", namespace, "patch", "trainjob", "a", "--type=merge", "-p", `{"spec":{"trainer":{"image":"new"}}}`)
	if err == nil || !strings.Contains(out, "immutable") {
		t.Errorf("got error %v and output %q, want the change to be rejected as immutable", err, out)
	}
}
