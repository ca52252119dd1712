package webhook

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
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

// setQueue sets the queue label of the TrainJob "a" with kubectl label.
func setQueue(t *testing.T, namespace, queue string) (string, error) {
	t.Helper()
	return env.TryKubectl(t.Context(), "-n", namespace, "label", "trainjob", "a", "--overwrite", trainer.LabelKueueQueueName+"="+queue)
}

func TestAddedQueueLabelIsDenied(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	spec := builders.MPISpec()
	spec.MLPolicy.NumNodes = new(int32(4))
	spec.MLPolicy.MPI.RunLauncherAsNode = new(true)
	trainjob.FindReplicatedJob(&spec.Template.Spec, "launcher").Template.Labels = nil
	env.NewRuntime(t, namespace, spec)
	env.NewTrainJob(t, namespace, "a", builders.Suspend(true))

	expectDenied := func() {
		t.Helper()
		const want = "set it to 4, so that Kueue counts all MPI workers"
		if out, err := setQueue(t, namespace, "q"); err == nil || !strings.Contains(out, want) {
			t.Fatalf("got error %v and output %q, want a denial with %q", err, out, want)
		}
	}
	expectDenied()

	// An empty label names no queue, and does not let a later one pass.
	if out, err := setQueue(t, namespace, ""); err != nil {
		t.Fatalf("failed to set an empty label: %v: %s", err, out)
	}
	expectDenied()
}

func TestAddedQueueLabelGetsWarnings(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	spec := builders.TorchSpec()
	trainjob.FindNodeContainer(&spec.Template.Spec, "node").Resources.Limits = corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("8")}
	env.NewRuntime(t, namespace, spec)
	onlyCPUs := &corev1.ResourceRequirements{Limits: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("4")}}
	env.NewTrainJob(t, namespace, "a", builders.Suspend(true), builders.Trainer(trainer.Trainer{ResourcesPerNode: onlyCPUs}))

	const want = "the runtime's nvidia.com/gpu, which this field omits"
	if out, err := setQueue(t, namespace, "q"); err != nil || !strings.Contains(out, want) {
		t.Errorf("got error %v and output %q, want a warning with %q", err, out, want)
	}
}
