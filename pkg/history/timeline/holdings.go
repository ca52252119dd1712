package timeline

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
)

// addHoldings divides the time for which a training pod had a node into the phases of Timeline.Holdings. times and lastSeen
// are within the timeline. attemptStop is zero if the pod's attempt continues.
func (t *Timeline) addHoldings(pod *corev1.Pod, times podTimes, lastSeen, attemptStop time.Time) {
	start := times.scheduled
	end := lastSeen
	stop := end
	if attemptStop.After(times.created) && !t.TrainJob.resumesBetween(attemptStop, end) {
		stop = minTime(stop, attemptStop)
	}

	if deleted := pod.DeletionTimestamp; deleted != nil && !HasVanished(pod) {
		stop = minTime(stop, deleted.Add(-time.Duration(ptr.Deref(pod.DeletionGracePeriodSeconds, 0))*time.Second))

		// After a deadline or a deletion, the pod keeps its node while it saves a checkpoint.
		if deleted.After(t.End.Time) {
			whole := getPodTimes(pod, deleted.Time)
			start = whole.scheduled
			end = whole.end
		}
	}

	var row Row
	add := func(phase Phase, until time.Time) {
		if until = minTime(until, stop); until.After(start) {
			row.add(phase, start, until)
			start = until
		}
	}

	for _, span := range t.TrainJob.Spans {
		switch span.Phase {
		case PhaseRunning, PhaseUnobserved:
			add(PhaseStarting, minTime(times.started, span.End.Time)) // A pod can join an elastic TrainJob.
			add(PhaseRunning, span.End.Time)
		case PhaseStalled:
			add(PhaseStalled, span.End.Time)
		case PhaseSuspended, PhaseStopping:
			add(PhaseStopping, span.End.Time)
		default:
			add(PhaseStarting, span.End.Time)
		}
	}

	row.add(PhaseStopping, start, end)
	t.Holdings = append(t.Holdings, row.Spans...)
}

// PodEnd returns when a pod has ended, or zero if that is not recorded.
func PodEnd(pod *corev1.Pod) time.Time { return getPodTimes(pod, time.Time{}).end }
