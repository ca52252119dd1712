package history

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history/ledger"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/trainjob"
)

var ledgerPhases = map[timeline.Phase]ledger.Phase{
	timeline.PhaseRunning:  ledger.Training,
	timeline.PhaseStarting: ledger.Starting,
	timeline.PhaseStalled:  ledger.Stalled,
	timeline.PhaseStopping: ledger.Stopping,
}

// nonFailures lists the reasons for which an attempt ends without having failed.
var nonFailures = sets.New(trainer.FailureEvicted, trainer.FailurePreempted, trainer.FailureDeleted, trainer.FailureNodeShutdown,
	trainer.ReasonDeadlineExceeded, corev1.PodReasonUnschedulable)

// Account returns the ledger that follows from the recorded pods and attempts, and from what the stored ledger has kept of
// those that have left the record.
func (r *Record) Account() *ledger.Ledger {
	forever := time.Unix(ledger.Forever, 0)
	t := r.Timeline(forever)
	status := &r.TrainJob.Status
	stored := *cmp.Or(r.Ledger, &ledger.Ledger{})

	l := &ledger.Ledger{
		Start:     r.Created.Unix(),
		End:       cmp.Or(r.Finished, r.Deleted, forever).Unix(),
		UsesGPUs:  status.Resources.GPUsPerNode > 0 || r.Runtime == "", // Only a placeholder has no runtime.
		HasFailed: r.State == trainer.TrainJobFailed,
		Uncertain: r.Uncertain || r.lacksPods(t, &stored),
		// Such a record was trimmed before it had a ledger.
		FrozenUncertain:   r.Ledger == nil && (len(r.Pods) == MaxObjects || slices.Contains(r.Pruned, "pods")),
		FailuresUncertain: r.Uncertain || (!trainjob.HasBackoffLimit(status) && r.hasRestarted(t)),
	}

	for _, span := range t.Holdings {
		l.Intervals = append(l.Intervals, ledger.Interval{
			Phase: ledgerPhases[span.Phase],
			Start: span.Start.Unix(),
			End:   span.End.Unix(),
			GPUs:  int64(status.Resources.GPUsPerNode),
		})
	}

	// The status has the current attempt, and an observed failure replaces what was stored about its attempt.
	observed := sets.New(status.Restarts + 1)
	for _, attempt := range t.Attempts {
		if attempt.Failure != nil {
			observed.Insert(attempt.Number)
		}
	}
	stored.Failures = slices.DeleteFunc(slices.Clone(stored.Failures), func(f ledger.Failure) bool { return observed.Has(f.Attempt) })

	l.Failures = r.findFailures(t, stored.Failures)
	for i := range l.Failures { // The clock of a node can be wrong.
		l.Failures[i].Time = max(min(l.Failures[i].Time, l.End), l.Start)
	}

	l.Continue(&stored)
	for _, i := range l.Intervals {
		l.End = max(l.End, i.End)
	}

	return l
}

// lacksPods reports whether a pod, or a part of its life, is missing from what a ledger has not frozen.
func (r *Record) lacksPods(t *timeline.Timeline, stored *ledger.Ledger) bool {
	isUnobserved := func(span timeline.Span) bool {
		return span.Phase == timeline.PhaseUnobserved && span.End.Unix() > stored.FrozenUntil
	}
	hasNoPods := func(a timeline.Attempt) bool { return len(a.Rows) == 0 && a.Number > stored.FrozenAttempt }

	return t.HasVanishedPods || slices.ContainsFunc(t.TrainJob.Spans, isUnobserved) || slices.ContainsFunc(t.Attempts, hasNoPods)
}

// hasRestarted reports whether the TrainJob, one of its pods or a container has restarted.
func (r *Record) hasRestarted(t *timeline.Timeline) bool {
	// A pod and its replacements share a row.
	hasReplacedPod := r.TrainJob.Status.LastFailure != nil && len(t.Attempts) == 1 && len(t.Attempts[0].Rows) < len(r.Pods)

	return r.Restarts > 0 || hasReplacedPod || slices.ContainsFunc(r.Pods, func(pod corev1.Pod) bool {
		return slices.ContainsFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool { return s.RestartCount > 0 })
	})
}

// findFailures returns the failed attempts, except for the known ones.
func (r *Record) findFailures(t *timeline.Timeline, known []ledger.Failure) (failures []ledger.Failure) {
	skipped := sets.New[int32]()
	for _, f := range known {
		skipped.Insert(f.Attempt)
	}

	final := r.TrainJob.Status.Restarts + 1
	needsFinalFailure := r.State == trainer.TrainJobFailed
	for _, attempt := range t.Attempts {
		if attempt.StopTime.IsZero() || skipped.Has(attempt.Number) {
			continue
		}
		if attempt.Number == final {
			needsFinalFailure = false
		}
		if f, hasFailed := describeAttempt(&attempt); hasFailed {
			failures = append(failures, f)
		}
	}

	// A TrainJob can fail without a recorded cause, as under Kubeflow Trainer.
	if needsFinalFailure && !nonFailures.Has(r.Reason) {
		failures = append(failures, ledger.Failure{Attempt: final, Time: r.Finished.Unix(), Reason: r.Reason})
	}

	return failures
}

// describeAttempt returns the cause of an attempt that has ended, and reports whether it is a failure.
func describeAttempt(attempt *timeline.Attempt) (ledger.Failure, bool) {
	f := ledger.Failure{Attempt: attempt.Number, Time: attempt.StopTime.Unix()}
	if cause := attempt.Failure; cause != nil {
		f.Reason = cause.Reason
		if !cause.MultipleRanks && cause.Reason != trainer.FailurePeerFailed {
			f.Node = cause.NodeName
		}
	}

	record := attempt.Record
	if record == nil {
		return f, !nonFailures.Has(f.Reason)
	}

	if record.Reason != f.Reason {
		f.Reason = record.Reason
		f.Node = ""
		// A record does not show whether several ranks had the error, unless it names one.
		if record.Rank != nil || record.Category != trainer.CategoryError {
			f.Node = record.NodeName
		}
	}

	// After a drain or a deletion, an exception of a remaining pod can be the root cause. A lost node has failed.
	isSymptom := !trainjob.IsDisruption(record.Category) && (record.Rule == trainer.RuleDisrupted || record.Rule == trainer.RuleDeleted)

	return f, !isSymptom && !nonFailures.Has(f.Reason)
}

// Freeze returns the ledger of the record, which is final wherever it depends on a pod or a transition that remaining lacks.
// lastSeen is until when a pod that has not ended is known to have run.
func (r *Record) Freeze(remaining *Record, lastSeen time.Time) *ledger.Ledger {
	l := r.Account()
	l.FrozenUncertain = l.Uncertain

	kept := sets.New[string]()
	for i := range remaining.Pods {
		kept.Insert(remaining.Pods[i].Name)
	}

	for i := range r.Pods {
		pod := &r.Pods[i]
		if kept.Has(pod.Name) {
			continue
		}

		end := timeline.PodEnd(pod)
		if end.IsZero() {
			end = lastSeen
			l.FrozenUncertain = true
			l.Uncertain = true
		}
		l.FrozenUntil = max(l.FrozenUntil, end.Unix())
		l.FrozenAttempt = max(l.FrozenAttempt, trainjob.AttemptFromLabels(pod.Labels))
	}

	if len(remaining.Transitions) < len(r.Transitions) {
		first := append(remaining.Transitions, timeline.CurrentTransition(r.TrainJob))[0]
		l.FrozenUntil = max(l.FrozenUntil, first.Time.Unix())
	}

	return l
}
