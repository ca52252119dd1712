package stack

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// The SDK sends quantities as numbers. The test posts raw JSON because a typed client would normalize them.
func TestNumericQuantitiesAndGracePeriod(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, harness.WithHeldPods(builders.TorchSpec()))
	const job = `{
		"apiVersion": "trainer.kubeflow.org/v1alpha1", "kind": "TrainJob", "metadata": {"name": "a"},
		"spec": {
			"runtimeRef": {"kind": "TrainingRuntime", "name": "` + harness.RuntimeName + `"},
			"trainer": {"resourcesPerNode": {"limits": {"cpu": 2.0, "memory": "1Gi"}}},
			"runtimePatches": [{"manager": "example.com/me", "trainingRuntimeSpec": {"template": {"spec": {"replicatedJobs": [
				{"name": "node", "template": {"spec": {"template": {"spec": {"terminationGracePeriodSeconds": 600}}}}}
			]}}}}]
		}
	}`
	err := env.Trainer.TrainerV1alpha1().RESTClient().Post().Namespace(namespace).Resource("trainjobs").
		SetHeader("Content-Type", "application/json").Body([]byte(job)).Do(t.Context()).Error()
	if err != nil {
		t.Fatal(err)
	}
	for _, pod := range env.WaitForPods(t, namespace, "a", 2) {
		if cpu := pod.Spec.Containers[0].Resources.Limits[corev1.ResourceCPU]; cpu.Cmp(resource.MustParse("2")) != 0 {
			t.Errorf("pod %s has %s CPUs, want 2", pod.Name, cpu.String())
		}
		if seconds := pod.Spec.TerminationGracePeriodSeconds; seconds == nil || *seconds != 600 {
			t.Errorf("pod %s has terminationGracePeriodSeconds %v, want 600", pod.Name, seconds)
		}
	}
}

// Characters that YAML cannot represent or would alter must be preserved in the snapshot.
func TestControlCharacterRoundTrip(t *testing.T) {
	t.Parallel()
	const key, annotation = "example.com/note", "a\u007fb"
	args := []string{"\u0093quoted\u0094", "next\u0085line", "\ufffe\uffff", "tab\tand\nnewline"}
	namespace := env.Namespace(t)
	spec := harness.WithPodAnnotation(harness.WithHeldPods(builders.TorchSpec()), "node", key, annotation)
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Args = args
	env.NewRuntime(t, namespace, spec)
	env.NewTrainJob(t, namespace, "a")
	for _, pod := range env.WaitForPods(t, namespace, "a", 2) {
		if got := pod.Spec.Containers[0].Args; !slices.Equal(got, args) {
			t.Errorf("pod %s has arguments %q, want %q", pod.Name, got, args)
		}
		if got := pod.Annotations[key]; got != annotation {
			t.Errorf("pod %s has annotation %q, want %q", pod.Name, got, annotation)
		}
	}
}

// Like Kubeflow Trainer, the controller accepts a runtime without a trainer label and uses its template
// unchanged.
func TestRuntimeWithoutTrainerLabel(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	spec := harness.WithHeldPods(builders.TorchSpec())
	node := &spec.Template.Spec.ReplicatedJobs[0]
	node.Template.Labels = nil
	node.Template.Spec.Parallelism, node.Template.Spec.Completions = new(int32(2)), new(int32(2))
	env.NewRuntime(t, namespace, spec)
	env.NewTrainJob(t, namespace, "a")
	for _, pod := range env.WaitForPods(t, namespace, "a", 2) {
		for _, v := range pod.Spec.Containers[0].Env {
			if strings.HasPrefix(v.Name, "PET_") {
				t.Errorf("pod %s has unexpected environment variable %s", pod.Name, v.Name)
			}
		}
	}
	env.WaitForState(t, namespace, "a", trainer.TrainJobRunning, trainer.ReasonPodsReady, harness.Timeout)
	env.PatchTrainJob(t, namespace, "a", `{"spec":{"suspend":true}}`)
	env.WaitForPods(t, namespace, "a", 0)
	env.PatchTrainJob(t, namespace, "a", `{"spec":{"suspend":false}}`)
	env.WaitForPods(t, namespace, "a", 2)
	env.WaitForState(t, namespace, "a", trainer.TrainJobRunning, trainer.ReasonPodsReady, harness.Timeout)

	env.NewTrainJob(t, namespace, "b", builders.Trainer(trainer.Trainer{Image: new("trainer:2")}))
	pending := env.WaitForState(t, namespace, "b", trainer.TrainJobPending, trainer.ReasonRuntimeInvalid, harness.Timeout)
	if !strings.Contains(pending.Status.Message, "trainer.kubeflow.org/trainjob-ancestor-step") {
		t.Errorf("got message %q, want it to mention the trainjob-ancestor-step label", pending.Status.Message)
	}
}
