package validation

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
)

// DefaultTrainJob applies defaults to job in place and returns any warnings. It sets the timestamp of new and changed patches.
// On update, it restores fields that clients drop or rewrite. old is nil on create. Defaulting is idempotent, because the API
// server may call the webhook again.
func DefaultTrainJob(old, job *trainer.TrainJob, now time.Time) []string {
	if trainjob.IsBeingDeleted(job) {
		return nil
	}
	var review Review
	var oldPatches []trainer.RuntimePatch
	if old != nil {
		oldPatches = old.Spec.RuntimePatches
		if trainjob.IsQueued(job) {
			review.revertKueueChanges(old, job)
		}
		restoreTimeLimit(&review, "ttlSecondsAfterFinished", old.Spec.TTLSecondsAfterFinished, &job.Spec.TTLSecondsAfterFinished)
		restoreTimeLimit(&review, "activeDeadlineSeconds", old.Spec.ActiveDeadlineSeconds, &job.Spec.ActiveDeadlineSeconds)
		restoreTimeLimit(&review, "progressDeadlineSeconds", old.Spec.ProgressDeadlineSeconds, &job.Spec.ProgressDeadlineSeconds)
		if old.Spec.BackoffLimit != nil && job.Spec.BackoffLimit == nil {
			job.Spec.BackoffLimit = ptr.To(*old.Spec.BackoffLimit)
			review.warn(specPath.Child("backoffLimit"), "restored to %d, because the field cannot be removed", *old.Spec.BackoffLimit)
		}
	}
	for i := range job.Spec.RuntimePatches {
		patch := &job.Spec.RuntimePatches[i]
		switch at := indexOfManager(oldPatches, patch.Manager); {
		case at >= 0 && patchesEqual(oldPatches[at], *patch):
			patch.Time = oldPatches[at].Time.DeepCopy()
		case patch.Time == nil || at >= 0 && patch.Time.Equal(oldPatches[at].Time):
			patch.Time = ptr.To(metav1.NewTime(now).Rfc3339Copy())
		}
	}
	return review.Warnings
}

// restoreTimeLimit restores a TTL or deadline field that was dropped by a client with older API types.
func restoreTimeLimit[T int32 | int64](review *Review, name string, oldValue *T, newValue **T) {
	if oldValue != nil && *newValue == nil {
		*newValue = ptr.To(*oldValue)
		review.warn(specPath.Child(name), "restored to %d, because the field is immutable", *oldValue)
	}
}

func (r *Review) revertKueueChanges(old, job *trainer.TrainJob) {
	// Kueue 0.17 rewrites the command of torchtune and Flux TrainJobs when it admits them. If the
	// update were rejected, these TrainJobs would never start. Unlike kubectl apply, Kueue leaves the annotation as is.
	isUserEdit := old.Annotations[corev1.LastAppliedConfigAnnotation] != job.Annotations[corev1.LastAppliedConfigAnnotation]
	if !isUserEdit && isKueueRewrite(old.Spec.Trainer, job.Spec.Trainer) {
		job.Spec.Trainer.Command, job.Spec.Trainer.Args = slices.Clone(old.Spec.Trainer.Command), slices.Clone(old.Spec.Trainer.Args)
		r.warn(trainerPath.Child("command"), "the change was reverted, because the field is immutable")
	}

	// Kueue's API types lack some patch fields, so Kueue drops those fields from other managers' patches on update.
	known := old.DeepCopy()
	parts := flattenPatches(known)
	for _, pod := range parts.pods {
		pod.value.SchedulerName, pod.value.ResourceClaims, pod.value.TerminationGracePeriodSeconds = nil, nil, nil
	}
	for _, container := range parts.containers {
		container.value.Resources = nil
	}
	for i, patch := range job.Spec.RuntimePatches {
		at := indexOfManager(old.Spec.RuntimePatches, patch.Manager)
		if at >= 0 && patchesEqual(known.Spec.RuntimePatches[at], patch) && !patchesEqual(old.Spec.RuntimePatches[at], patch) {
			job.Spec.RuntimePatches[i] = *old.Spec.RuntimePatches[at].DeepCopy()
			r.warn(patchesPath.Index(i),
				"fields omitted from the update were preserved for compatibility with Kueue; to unset them, remove and re-add the entry")
		}
	}

	// Kueue never removes its own runtimePatches entry, so restore the entry if a client-side apply dropped it.
	patches, at := job.Spec.RuntimePatches, indexOfManager(old.Spec.RuntimePatches, trainer.ManagerKueue)
	if at >= 0 && indexOfManager(patches, trainer.ManagerKueue) < 0 {
		job.Spec.RuntimePatches = slices.Insert(patches, min(at, len(patches)), *old.Spec.RuntimePatches[at].DeepCopy())
		r.warn(patchesPath, "the entry for manager %s was preserved because it affects pod scheduling; "+
			"use server-side apply to keep the entries of other managers", trainer.ManagerKueue)
	}
}

// isKueueRewrite reports whether an update changes the command as Kueue does: it appends a recipe and its configuration to
// `tune run`, or wraps the command and arguments in the Flux entrypoint.
func isKueueRewrite(old, updated *trainer.Trainer) bool {
	if old == nil || updated == nil || len(updated.Command) < 3 || slices.Equal(old.Command, updated.Command) {
		return false
	}
	program, arguments := updated.Command[:2], updated.Command[2:]
	if slices.Equal(program, []string{"/bin/bash", "/etc/flux-config/entrypoint.sh"}) {
		return len(updated.Args) == 0
	}
	extendsTorchtune := slices.Equal(program, []string{"tune", "run"}) && slices.Equal(program, old.Command)
	return extendsTorchtune && slices.Contains(arguments, "--config") && slices.Equal(old.Args, updated.Args)
}

func indexOfManager(patches []trainer.RuntimePatch, manager string) int {
	return slices.IndexFunc(patches, func(p trainer.RuntimePatch) bool { return p.Manager == manager })
}
