package stack

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// The runtime is edited and then deleted while the TrainJob is suspended. On resume, the pods must still
// match the original runtime.
func TestRuntimeEditWhileSuspended(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	runtime := env.NewRuntime(t, namespace, harness.WithHeldPods(builders.TorchSpec()))
	job := env.NewTrainJob(t, namespace, "a")
	image := env.WaitForPods(t, namespace, "a", 2)[0].Spec.Containers[0].Image
	env.PatchTrainJob(t, namespace, "a", harness.SuspendPatch)
	env.WaitForJobSet(t, job, true)
	env.WaitForPods(t, namespace, "a", 0)

	runtimes := env.Trainer.TrainerV1alpha1().TrainingRuntimes(namespace)
	edit := []byte(`[{"op":"replace","path":"/spec/mlPolicy/numNodes","value":1},
		{"op":"replace","path":"/spec/template/spec/replicatedJobs/0/template/spec/template/spec/containers/0/image","value":"another:test"}]`)
	edited, err := runtimes.Patch(t.Context(), runtime.Name, types.JSONPatchType, edit, metav1.PatchOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if len(edited.Finalizers) > 0 {
		t.Errorf("the runtime has finalizers %v, want none", edited.Finalizers)
	}
	if err := runtimes.Delete(t.Context(), runtime.Name, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	env.PatchTrainJob(t, namespace, "a", harness.ResumePatch)
	for _, pod := range env.WaitForPods(t, namespace, "a", 2) {
		if got := pod.Spec.Containers[0].Image; got != image {
			t.Errorf("pod %s has image %s, want the original image %s", pod.Name, got, image)
		}
	}
}

func TestRuntimeAndSnapshotDeleted(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	spec := harness.WithHeldPods(builders.TorchSpec())
	runtime := env.NewRuntime(t, namespace, spec)
	env.NewTrainJob(t, namespace, "a")
	env.WaitForState(t, namespace, "a", trainer.TrainJobRunning, "", harness.Timeout)

	env.Kubectl(t, "-n", namespace, "delete", "trainingruntime", runtime.Name)
	// The controller must have seen that deletion, or it takes a new snapshot.
	env.WaitForCaches(t)
	env.Kubectl(t, "-n", namespace, "delete", "configmap", "a-runtime-snapshot")

	waitForWarning(t, namespace, trainer.ReasonWaitingForRuntime, "cannot recreate the JobSet until the runtime exists again")
	expectOutput(t, namespace, []string{"Running (PodsReady)", "snapshot deleted; runtime not found"}, "status", "a")

	env.NewRuntime(t, namespace, spec)
	env.Kubectl(t, "-n", namespace, "wait", "configmap/a-runtime-snapshot", "--for=create", "--timeout="+harness.Timeout.String())
	expectOutput(t, namespace, []string{"Running (PodsReady)", "since the snapshot"}, "status", "a")
}
