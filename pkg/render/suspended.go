package render

import (
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// UpdateSuspended returns a copy of live with the runtime patch hash and the mutable pod template fields
// copied from desired. The fields that are mutable in a suspended JobSet are labels, annotations,
// nodeSelector, tolerations and schedulingGates.
//
// If an entry is removed from one of these fields, AnnotationTemplateGeneration is updated on the
// pod template. JobSet never removes entries from existing Jobs, so the caller
// must delete the suspended Jobs that have a different generation.
func UpdateSuspended(live, desired *jobset.JobSet) *jobset.JobSet {
	updated := live.DeepCopy()
	metav1.SetMetaDataAnnotation(&updated.ObjectMeta, trainer.AnnotationPatchesHash, desired.Annotations[trainer.AnnotationPatchesHash])

	desiredJobs := indexBy(desired.Spec.ReplicatedJobs, func(r *jobset.ReplicatedJob) string { return r.Name })
	for i := range updated.Spec.ReplicatedJobs {
		rjob := &updated.Spec.ReplicatedJobs[i]
		if desiredJobs[rjob.Name] == nil {
			continue
		}

		pod := &rjob.Template.Spec.Template
		want := desiredJobs[rjob.Name].Template.Spec.Template.DeepCopy()
		if generation, found := pod.Annotations[trainer.AnnotationTemplateGeneration]; found {
			metav1.SetMetaDataAnnotation(&want.ObjectMeta, trainer.AnnotationTemplateGeneration, generation)
		}
		if hasRemovedEntry(pod, want) {
			metav1.SetMetaDataAnnotation(&want.ObjectMeta, trainer.AnnotationTemplateGeneration, strconv.FormatInt(live.Generation, 10))
		}

		copyMutableFields(pod, want)
	}

	return updated
}

// copyMutableFields copies the fields that JobSet allows to change while it is suspended. The
// templates share memory afterward.
func copyMutableFields(to, from *corev1.PodTemplateSpec) {
	to.Labels = from.Labels
	to.Annotations = from.Annotations
	to.Spec.NodeSelector = from.Spec.NodeSelector
	to.Spec.Tolerations = from.Spec.Tolerations
	to.Spec.SchedulingGates = from.Spec.SchedulingGates
}

// hasRemovedEntry reports whether want is missing any entry from the mutable fields of have.
func hasRemovedEntry(have, want *corev1.PodTemplateSpec) bool {
	return hasRemovedKey(have.Labels, want.Labels) ||
		hasRemovedKey(have.Annotations, want.Annotations) ||
		hasRemovedKey(have.Spec.NodeSelector, want.Spec.NodeSelector) ||
		hasRemovedKey(indexBy(have.Spec.Tolerations, tolerationKey), indexBy(want.Spec.Tolerations, tolerationKey)) ||
		hasRemovedKey(indexBy(have.Spec.SchedulingGates, gateName), indexBy(want.Spec.SchedulingGates, gateName))
}

func hasRemovedKey[V any](have, want map[string]V) bool {
	return !sets.KeySet(want).IsSuperset(sets.KeySet(have))
}
