package history

import (
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// annotationVanished is set on a recorded pod whose end was not observed. Its value is the time at
// which the pod was found to be gone. The collector drops the annotations that tenants set.
const annotationVanished = "history.trainer.kubeflow.org/vanished"

// MayBeRunning reports whether the record of a pod lacks its end.
func MayBeRunning(pod *corev1.Pod) bool {
	hasExited := pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
	wasRemoved := ptr.Deref(pod.DeletionGracePeriodSeconds, -1) == 0

	return !hasExited && !wasRemoved && pod.Annotations[annotationVanished] == ""
}

// MarkVanished returns a copy of a pod that is marked as having ended unobserved, before the given time.
func MarkVanished(pod *corev1.Pod, now time.Time) *corev1.Pod {
	pod = pod.DeepCopy()
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, annotationVanished, now.UTC().Format(time.RFC3339))
	return pod
}

// estimatePodEnds returns the probable end of each pod that ended unobserved, by its position in r.Pods.
func (r *Record) estimatePodEnds(now time.Time) map[int]time.Time {
	ends := map[int]time.Time{}
	stopsOf := sync.OnceValue(func() *podStops { return r.findPodStops(now) })
	for i := range r.Pods {
		pod := &r.Pods[i]
		vanished, err := time.Parse(time.RFC3339, pod.Annotations[annotationVanished])
		isMarked := err == nil
		// The server marks only the pods of TrainJobs that still exist.
		isOrphaned := r.DeletionReason != DeletionReasonNone && MayBeRunning(pod) && pod.DeletionTimestamp == nil
		if !isMarked && !isOrphaned {
			continue
		}

		limits := stopsOf().after(pod)
		if isMarked {
			limits = append(limits, vanished)
		}
		if len(limits) > 0 {
			ends[i] = slices.MinFunc(limits, time.Time.Compare)
		}
	}

	return ends
}

// podStops holds the times by which pods must have been stopped.
type podStops struct {
	suspensions []time.Time
	// attemptEnds holds, for each attempt that was restarted, when it failed and the transitions of the next one.
	attemptEnds map[int32][]time.Time
	// creations holds the creation times of the pods that replace each other, by podSlot.
	creations map[string][]time.Time
}

func (r *Record) findPodStops(now time.Time) *podStops {
	stops := &podStops{attemptEnds: map[int32][]time.Time{}, creations: map[string][]time.Time{}}
	job, transitions := r.life()
	t := timeline.New(&inspect.Objects{TrainJob: job, Pods: r.Pods}, transitions, r.EndTime(now))
	for _, span := range t.TrainJob.Spans {
		if span.Phase == timeline.PhaseSuspended {
			stops.suspensions = append(stops.suspensions, span.Start.Time)
		}
	}

	for _, attempt := range t.Attempts {
		if attempt.Number <= job.Status.Restarts {
			stops.attemptEnds[attempt.Number] = []time.Time{attempt.FailureTime.Time}
		}
	}
	for _, transition := range transitions {
		if previous := transition.Attempt - 1; previous > 0 {
			stops.attemptEnds[previous] = append(stops.attemptEnds[previous], transition.Time)
		}
	}

	for i := range r.Pods {
		slot := podSlot(&r.Pods[i])
		stops.creations[slot] = append(stops.creations[slot], r.Pods[i].CreationTimestamp.Time)
	}

	return stops
}

// after returns the stops that apply to a pod.
func (s *podStops) after(pod *corev1.Pod) []time.Time {
	all := slices.Concat(s.suspensions, s.attemptEnds[trainjob.AttemptFromLabels(pod.Labels)], s.creations[podSlot(pod)])
	if pod.DeletionTimestamp != nil {
		all = append(all, pod.DeletionTimestamp.Time)
	}

	return slices.DeleteFunc(all, func(at time.Time) bool { return !at.After(pod.CreationTimestamp.Time) })
}

// podSlot identifies a pod's position in the JobSet, which its replacement also has.
func podSlot(pod *corev1.Pod) string {
	replica, index := podinfo.Position(pod)
	return fmt.Sprintf("%s/%d/%d", pod.Labels[jobset.ReplicatedJobNameKey], replica, index)
}

// lacksPodTimes reports whether a pod, or the end of one, is missing from the record.
func (r *Record) lacksPodTimes(now time.Time) bool {
	if r.Uncertain || len(r.Pods) >= MaxObjects || len(r.estimatePodEnds(now)) > 0 {
		return true
	}

	// Pods can come and go while the server is down.
	t := r.Timeline(now)
	if t.HasEstimates() || slices.ContainsFunc(t.Attempts, func(a timeline.Attempt) bool { return len(a.Rows) == 0 }) {
		return true
	}
	for _, span := range t.TrainJob.Spans {
		existed := func(pod corev1.Pod) bool { return pod.CreationTimestamp.Before(&span.End) }
		if span.Phase == timeline.PhaseRunning && !slices.ContainsFunc(r.Pods, existed) {
			return true
		}
	}

	return false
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
		if e.Reason == timeline.EventScaled {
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
