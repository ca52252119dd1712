package validation

import (
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
)

const volcanoQueuePatch = `spec: {runtimePatches: [{manager: m,
	trainingRuntimeSpec: {template: {metadata: {annotations: {scheduling.volcano.sh/queue-name: gold}}}}}]}`

func withVolcano(spec *trainer.TrainingRuntimeSpec) {
	spec.PodGroupPolicy = &trainer.PodGroupPolicy{}
	spec.PodGroupPolicy.Volcano = &trainer.VolcanoPodGroupPolicySource{}
	for _, rjob := range spec.Template.Spec.ReplicatedJobs {
		getPodSpec(spec, rjob.Name).SchedulerName = "volcano"
	}
}

func withVolcanoQueue(queue string) specChange {
	return func(spec *trainer.TrainingRuntimeSpec) {
		withVolcano(spec)
		spec.Template.Annotations = map[string]string{"scheduling.volcano.sh/queue-name": queue}
	}
}

func withTrainerEnv(name string) specChange {
	return func(spec *trainer.TrainingRuntimeSpec) {
		getPodSpec(spec, "node").Containers[0].Env = []corev1.EnvVar{{Name: name, Value: "1"}}
	}
}

func withCompletionMode(mode batchv1.CompletionMode) specChange {
	return func(spec *trainer.TrainingRuntimeSpec) {
		getReplicatedJob(spec, "node").Template.Spec.CompletionMode = &mode
	}
}

func TestVolcanoQueueUpdateWarning(t *testing.T) {
	const suspended = `spec: {suspend: true}`
	old, job := makeTrainJob(suspended), makeTrainJob(suspended, volcanoQueuePatch)
	if review := ValidateUpdate(old, job, torch(withVolcanoQueue("silver"))); len(review.Errors) > 0 || len(review.Warnings) != 1 {
		t.Errorf("got %q, want one warning", messages(review))
	}
	expectValid(t, "same queue as the runtime", ValidateUpdate(old, job, torch(withVolcanoQueue("gold"))))
}

func TestSkipValidationLabel(t *testing.T) {
	metadata := &metav1.ObjectMeta{Name: "torch", Labels: map[string]string{labelSkipValidation: "disabled"}}
	spec := builders.TorchSpec()
	expectValid(t, "valid runtime", ValidateRuntime(metadata, &spec))
	getPodSpec(&spec, "node").Containers[0].Name = "main"
	if review := ValidateRuntime(metadata, &spec); len(review.Errors) != 1 || !strings.Contains(strings.Join(review.Warnings, ""), labelSkipValidation) {
		t.Errorf("got %q, want an error and a warning about the label", messages(review))
	}
}
