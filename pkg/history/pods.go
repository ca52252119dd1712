package history

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/trainjob"
)

// MayBeRunning reports whether the record of a pod lacks its end.
func MayBeRunning(pod *corev1.Pod) bool {
	hasExited := pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
	wasRemoved := ptr.Deref(pod.DeletionGracePeriodSeconds, -1) == 0

	return !hasExited && !wasRemoved && !timeline.HasVanished(pod)
}

const (
	// maxStopDelay is the maximum delay between pod termination and the recorded suspension or deletion time.
	maxStopDelay = 10 * time.Second
	// maxScaleDownDelay is the longest that a pod is expected to take to stop after a scale-down.
	maxScaleDownDelay = 10 * time.Minute
)

// scalingTimes returns when the number of pods was changed.
func (r *Record) scalingTimes() []time.Time {
	var times []time.Time
	for _, e := range timeline.Occurrences(r.TrainJob, r.Events) {
		if e.Reason == trainjob.EventScaled {
			times = append(times, e.Time)
		}
	}
	return times
}

// stoppedBeforePodExit reports whether the TrainJob was suspended, scaled down, or deleted while
// still active, before the given pod terminated. The pod must have a deletion timestamp.
func (r *Record) stoppedBeforePodExit(pod *corev1.Pod, scalings []time.Time) bool {
	var exited time.Time
	for _, s := range pod.Status.ContainerStatuses {
		if t := s.State.Terminated; t != nil && t.FinishedAt.After(exited) {
			exited = t.FinishedAt.Time
		}
	}

	if r.causedFailure(pod) {
		return false
	}

	if pod.Status.Phase == corev1.PodFailed {
		exited = exited.Add(maxStopDelay)
	}

	whileRunning := func(t time.Time) bool { return t.After(pod.CreationTimestamp.Time) && !t.After(exited) }
	requested := r.TrainJob.DeletionTimestamp
	requestedWhileRunning := requested != nil && whileRunning(requested.Time)
	deletedWhileRunning := requestedWhileRunning || whileRunning(r.Deleted)
	if r.Finished.IsZero() && deletedWhileRunning {
		return true
	}

	// An elastic TrainJob also replaces a pod that has crashed, but does not delete it.
	removedEarly := r.Finished.IsZero() || !exited.After(r.Finished.Add(maxStopDelay))
	removedPod := func(scaled time.Time) bool {
		return whileRunning(scaled) && pod.DeletionTimestamp.Sub(scaled) <= maxScaleDownDelay
	}
	if removedEarly && slices.ContainsFunc(scalings, removedPod) {
		return true
	}

	return slices.ContainsFunc(r.Transitions, func(t Transition) bool {
		return t.State == trainer.TrainJobSuspended && whileRunning(t.Time)
	})
}

// causedFailure reports whether the controller reported the pod as the cause of a failure in any attempt.
func (r *Record) causedFailure(pod *corev1.Pod) bool {
	isCause := func(f *trainer.Failure) bool { return f != nil && f.PodName == pod.Name }
	if isCause(r.TrainJob.Status.LastFailure) {
		return true
	}
	return slices.ContainsFunc(r.Transitions, func(t Transition) bool { return isCause(t.Failure) })
}
