package timeline

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// The annotations of a recorded pod whose end was not observed. The collector drops the annotations that tenants set.
const (
	// annotationVanished is the time at which the pod was found to be gone.
	annotationVanished = "history.trainer.kubeflow.org/vanished"
	// annotationLastSeen is the time at which the server had stopped watching. It can be missing.
	annotationLastSeen = "history.trainer.kubeflow.org/last-seen"
)

// MarkVanished returns a copy of a pod that is marked as having ended during a gap, whose Start can be zero.
func MarkVanished(pod *corev1.Pod, gap Gap) *corev1.Pod {
	pod = pod.DeepCopy()
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, annotationVanished, gap.End.UTC().Format(time.RFC3339))
	if !gap.Start.IsZero() {
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, annotationLastSeen, gap.Start.UTC().Format(time.RFC3339))
	}
	return pod
}

// HasVanished reports whether MarkVanished has marked a pod.
func HasVanished(pod *corev1.Pod) bool { return pod.Annotations[annotationVanished] != "" }

// annotatedTime returns the time in an annotation of a pod, or zero.
func annotatedTime(pod *corev1.Pod, key string) time.Time {
	at, _ := time.Parse(time.RFC3339, pod.Annotations[key])
	return at
}

// podTimes holds the times at which a pod entered each phase. If the pod never reached a phase, the
// timestamp defaults to the end time.
type podTimes struct {
	created   time.Time
	scheduled time.Time
	started   time.Time
	end       time.Time
}

// getPodTimes returns a pod's phase timestamps. They are clamped so that clock skew on the node
// cannot put them out of order.
func getPodTimes(pod *corev1.Pod, now time.Time) podTimes {
	var started, finished time.Time
	for _, s := range pod.Status.ContainerStatuses {
		if running := s.State.Running; running != nil {
			started = minTime(started, running.StartedAt.Time)
		} else if terminated := s.State.Terminated; terminated != nil {
			started = minTime(started, terminated.StartedAt.Time)
			finished = trainjob.LatestTime(finished, terminated.FinishedAt.Time)
		}
		if previous := s.LastTerminationState.Terminated; previous != nil {
			started = minTime(started, previous.StartedAt.Time)
		}
	}

	if started.IsZero() { // Simulated nodes and virtual kubelets may not report container states.
		ready, _ := podinfo.ConditionTrueSince(pod, corev1.PodReady)
		started = ready.Time
	}

	for _, s := range pod.Status.InitContainerStatuses {
		if terminated := s.State.Terminated; terminated != nil && pod.Status.Phase == corev1.PodFailed {
			finished = trainjob.LatestTime(finished, terminated.FinishedAt.Time)
		}
	}

	if pod.Status.Phase == corev1.PodFailed && started.IsZero() && finished.IsZero() { // The kubelet rejected the pod.
		finished = pod.CreationTimestamp.Time
	}
	if finished.IsZero() || pod.Status.Phase == corev1.PodRunning {
		finished = minTime(timeOrZero(pod.DeletionTimestamp), annotatedTime(pod, annotationVanished))
	}

	scheduled, _ := podinfo.ConditionTrueSince(pod, corev1.PodScheduled)
	t := podTimes{created: pod.CreationTimestamp.Time, end: minTime(finished, now)}
	t.scheduled = trainjob.LatestTime(t.created, minTime(minTime(scheduled.Time, started), t.end))
	t.started = trainjob.LatestTime(t.scheduled, minTime(started, t.end))

	return t
}

// addPod adds the phases of a pod to a row, and returns their times, and until when the pod is known to
// have existed. attempt can be nil.
func (t *Timeline) addPod(row *Row, pod *corev1.Pod, attempt *trainer.AttemptRecord) (times podTimes, lastSeen time.Time) {
	times = getPodTimes(pod, t.End.Time)

	// A pod's status has only the last two starts of a container. The first was before the TrainJob became Running.
	if slices.ContainsFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool { return s.RestartCount > 1 }) {
		running, _ := t.TrainJob.runAfter(times.scheduled)
		times.started = trainjob.LatestTime(times.scheduled, minTime(times.started, running))
	}

	lastSeen = times.end
	if HasVanished(pod) {
		t.HasVanishedPods = true
		lastSeen = annotatedTime(pod, annotationLastSeen)
		if lastSeen.IsZero() { // Earlier versions did not record their gaps.
			_, lastSeen = t.TrainJob.runAfter(times.created)
		}
		lastSeen = minTime(trainjob.LatestTime(lastSeen, times.created), times.end)
		if times.started.Before(times.end) {
			lastSeen = trainjob.LatestTime(lastSeen, times.started)
		}
		if attempt != nil {
			times.end = minTime(times.end, attempt.EndTime.Time)
		}
	}

	row.add(PhaseScheduling, times.created, minTime(times.scheduled, lastSeen))
	row.add(PhaseStarting, times.scheduled, minTime(times.started, lastSeen))
	row.add(PhaseRunning, times.started, lastSeen)
	row.add(PhaseUnobserved, lastSeen, times.end)

	return times, lastSeen
}

// runAfter returns the first Running span that ends after the given time. It returns zero times if
// a suspension or a gap comes first.
func (r *Row) runAfter(at time.Time) (start, end time.Time) {
	for _, span := range r.Spans {
		switch {
		case !span.End.After(at):
		case span.Phase == PhaseRunning:
			return span.Start.Time, span.End.Time
		case span.Phase == PhaseSuspended, span.Phase == PhaseUnobserved:
			return time.Time{}, time.Time{}
		}
	}
	return time.Time{}, time.Time{}
}
