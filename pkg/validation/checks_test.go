package validation

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func checksAnnotation(names string) map[string]string {
	return map[string]string{trainer.AnnotationPreflightChecks: names}
}

func declaring(rjob, names string) specChange {
	return func(spec *trainer.TrainingRuntimeSpec) {
		getReplicatedJob(spec, rjob).Template.Spec.Template.Annotations = checksAnnotation(names)
	}
}

func withCheck(spec *trainer.TrainingRuntimeSpec) {
	withInitContainer("nccl-check")(spec)
	declaring("node", "nccl-check")(spec)
}

// asSidecar turns the first init container into a native sidecar.
func asSidecar(spec *trainer.TrainingRuntimeSpec) {
	getPodSpec(spec, "node").InitContainers[0].RestartPolicy = new(corev1.ContainerRestartPolicyAlways)
}

func TestCustomChecks(t *testing.T) {
	onJobSet := func(spec *trainer.TrainingRuntimeSpec) { spec.Template.Annotations = checksAnnotation("nccl-check") }
	onJob := func(spec *trainer.TrainingRuntimeSpec) {
		getReplicatedJob(spec, "node").Template.Annotations = checksAnnotation("nccl-check")
	}
	onSideJob := func(spec *trainer.TrainingRuntimeSpec) {
		withConcurrentJob("")(spec)
		for _, rjob := range spec.Template.Spec.ReplicatedJobs {
			declaring(rjob.Name, "nccl-check")(spec)
		}
	}

	for name, tc := range map[string]struct {
		changes []specChange
		wantErr string
	}{
		"two checks":                   {changes: []specChange{withInitContainer("b"), declaring("node", "b, nccl-check")}},
		"beside the built-in checks":   {changes: []specChange{withInheritedPreflight}},
		"beside an undeclared sidecar": {changes: []specChange{withInitContainer("b"), declaring("node", "b"), asSidecar}},
		"a check named preflight":      {changes: []specChange{withInitContainer("preflight"), declaring("node", "preflight")}},
		"an empty list":                {changes: []specChange{declaring("node", "")}},

		"a misspelled name":      {changes: []specChange{declaring("node", "nccl")}, wantErr: `"nccl" must be one of the pod's init containers`},
		"the training container": {changes: []specChange{declaring("node", "node")}, wantErr: `"node" must be one of`},
		"the built-in checks":    {changes: []specChange{withInheritedPreflight, declaring("node", "preflight")}, wantErr: "reserved"},
		"an elastic runtime":     {changes: []specChange{withElasticNodes(2, 4)}, wantErr: "elasticPolicy"},
		"on the JobSet":          {changes: []specChange{onJobSet}, wantErr: "move it to the pod template"},
		"on the Job":             {changes: []specChange{onJob}, wantErr: "move it to the pod template"},
		"on a side job":          {changes: []specChange{onSideJob}, wantErr: "only training pods"},
	} {
		t.Run(name, func(t *testing.T) {
			review := reviewTorchRuntime(append([]specChange{withDefaultBackoffLimit, withCheck}, tc.changes...)...)
			if tc.wantErr == "" {
				expectValid(t, "runtime", review)
			} else if len(review.Errors) != 1 || !strings.Contains(review.Errors[0].Error(), tc.wantErr) {
				t.Errorf("got %q, want one error that contains %q", messages(review), tc.wantErr)
			}
		})
	}
}

func TestTrainJobWithCustomChecks(t *testing.T) {
	expectValid(t, "TrainJob with a limit", reviewWithoutJobRetries(makeTrainJob(`spec: {backoffLimit: 0}`), withCheck))
	expectValid(t, "TrainJob with the runtime's limit", reviewWithoutJobRetries(makeTrainJob(), withCheck, withDefaultBackoffLimit))

	review := reviewWithoutJobRetries(makeTrainJob(), withCheck)
	if len(review.Warnings) != 1 || !strings.HasPrefix(review.Warnings[0], "spec.backoffLimit: the checks") {
		t.Errorf("got %q, want a warning about the missing backoffLimit", messages(review))
	}

	patch := podPatchYAML("node", `{}, metadata: {annotations: {`+trainer.AnnotationPreflightChecks+`: other}}`)
	review = reviewWithoutJobRetries(makeTrainJob(backoffLimitYAML, patch), withCheck)
	if len(review.Errors) != 1 || !strings.Contains(review.Errors[0].Error(), "may not be patched") {
		t.Errorf("got %q, want the patch of the annotation to be rejected", messages(review))
	}
}

func TestPreflightWithoutImage(t *testing.T) {
	withoutImage := func(spec *trainer.TrainingRuntimeSpec) { getPodSpec(spec, "node").InitContainers[0].Image = "" }
	expectValid(t, "built-in checks", reviewWithoutJobRetries(makeTrainJob(), withDefaultBackoffLimit, withInheritedPreflight, withoutImage))

	review := reviewTorchRuntime(withInitContainer(trainer.ContainerPreflight), withoutImage)
	if len(review.Errors) != 1 || !strings.Contains(review.Errors[0].Error(), trainer.AnnotationPreflightInherit) {
		t.Errorf("got %q, want one error that names the annotation", messages(review))
	}
}
