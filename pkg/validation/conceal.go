package validation

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render/framework"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
)

const detailsHint = "for details, run kubectl trainjob render -f FILE"

// Outline returns the parts of a runtime that a client could also find out by sending TrainJobs and observing which are
// valid: its ML policy, whether it is deprecated, and the replicated jobs and containers that have a well-known name or one
// that job refers to.
func Outline(runtime *runtimesnapshot.Runtime, job *trainer.TrainJob) *runtimesnapshot.Runtime {
	known := sets.New(trainer.ContainerNode, framework.MPILauncher,
		trainer.StepTrainer, trainer.StepDatasetInitializer, trainer.StepModelInitializer)
	patches := flattenPatches(job)
	for _, metadata := range patches.metadata {
		known.Insert(metadata.rjob)
	}
	for _, pod := range patches.pods {
		known.Insert(pod.rjob)
	}
	for _, container := range patches.containers {
		known.Insert(container.value.Name)
	}

	outline := &runtimesnapshot.Runtime{TypeMeta: runtime.TypeMeta, Metadata: runtimesnapshot.Metadata{Name: runtime.Metadata.Name}}
	if runtime.Metadata.Labels[trainer.LabelSupport] == trainer.SupportDeprecated {
		outline.Metadata.Labels = map[string]string{trainer.LabelSupport: trainer.SupportDeprecated}
	}
	outline.Spec.MLPolicy = runtime.Spec.MLPolicy.DeepCopy()
	if policy := outline.Spec.MLPolicy; policy != nil && policy.Torch != nil {
		policy.Torch.EnvInjection = nil // It names containers.
	}
	for i := range runtime.Spec.Template.Spec.ReplicatedJobs {
		from := &runtime.Spec.Template.Spec.ReplicatedJobs[i]
		to := jobset.ReplicatedJob{Name: from.Name, Replicas: from.Replicas}
		if step := from.Template.Labels[trainer.LabelAncestorStep]; step != "" && known.Has(step) {
			to.Template.Labels = map[string]string{trainer.LabelAncestorStep: step}
			if !known.Has(to.Name) {
				to.Name = step
			}
		}
		if known.Has(to.Name) {
			to.Template.Spec.Template.Spec.InitContainers = outlineContainers(from.Template.Spec.Template.Spec.InitContainers, known)
			to.Template.Spec.Template.Spec.Containers = outlineContainers(from.Template.Spec.Template.Spec.Containers, known)
			outline.Spec.Template.Spec.ReplicatedJobs = append(outline.Spec.Template.Spec.ReplicatedJobs, to)
		}
	}
	return outline
}

// outlineContainers returns the containers with a known name. It keeps only whether they have an image and run torchtune.
func outlineContainers(containers []corev1.Container, known sets.Set[string]) (outlines []corev1.Container) {
	torchtune := []string{"tune", "run"}
	for i := range containers {
		from := &containers[i]
		if !known.Has(from.Name) {
			continue
		}
		to := corev1.Container{Name: from.Name}
		if from.Image != "" {
			to.Image = "image"
		}
		if len(from.Command) >= len(torchtune) && slices.Equal(from.Command[:len(torchtune)], torchtune) {
			to.Command = torchtune
		}
		outlines = append(outlines, to)
	}
	return outlines
}

// Conceal returns a review with the same decision that reveals no more about the runtime than its Outline. public is the
// result of validating the same TrainJob against that outline. Only the parts of errors and warnings that it shares are kept.
func (r Review) Conceal(public Review) Review {
	var concealed Review
	for _, err := range r.Errors {
		err = concealError(err, public.Errors)
		if !slices.ContainsFunc(concealed.Errors, func(other *field.Error) bool { return other.Error() == err.Error() }) {
			concealed.Errors = append(concealed.Errors, err)
		}
	}
	concealed.Warnings = slices.DeleteFunc(slices.Clone(r.Warnings), func(w string) bool { return !slices.Contains(public.Warnings, w) })
	if len(concealed.Warnings) < len(r.Warnings) {
		concealed.warn(runtimeNamePath, "the TrainJob may not work as intended with this TrainingRuntime; %s", detailsHint)
	}
	return concealed
}

// concealError returns err if it is public, its field and value if only its explanation differs, and otherwise its field.
func concealError(err *field.Error, public field.ErrorList) *field.Error {
	const detail = "not valid with this TrainingRuntime; " + detailsHint
	if slices.ContainsFunc(public, func(other *field.Error) bool { return other.Error() == err.Error() }) {
		return err
	}
	withoutDetail := func(err field.Error) *field.Error {
		err.Detail = detail
		return &err
	}
	concealed := withoutDetail(*err)
	if slices.ContainsFunc(public, func(other *field.Error) bool { return withoutDetail(*other).Error() == concealed.Error() }) {
		return concealed
	}
	path, _, _ := strings.Cut(err.Field, "[") // A map key can come from the runtime.
	return &field.Error{Type: field.ErrorTypeInvalid, Field: path, BadValue: field.OmitValueType{}, Detail: detail}
}
