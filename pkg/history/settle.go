package history

import (
	"cmp"
	"slices"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/trainjob"
)

// EndedUnobserved reports whether the TrainJob disappeared before its final status was observed.
func (r *Record) EndedUnobserved() bool {
	deletionWasObserved := r.DeletionReason == DeletionReasonRequested
	return r.Uncertain && r.DeletionReason != DeletionReasonNone && !deletionWasObserved && !trainjob.IsFinished(r.TrainJob)
}

// life returns the TrainJob and its transitions, continued from its events if its end was not observed.
func (r *Record) life() (*trainer.TrainJob, []Transition) {
	if !r.EndedUnobserved() {
		return r.TrainJob, r.Transitions
	}

	job, replayed := timeline.Replay(r.TrainJob, r.Events, r.Deleted)
	return job, slices.Concat(r.Transitions, replayed)
}

// Settle updates the summary from the events and transitions. It is idempotent.
//
// The events of a TrainJob that disappeared unobserved report its outcome. Tenants can write events,
// so they never override an outcome that was observed.
func (r *Record) Settle() {
	if r.EndedUnobserved() {
		job, _ := r.life()
		replayed := NewSummary(job)
		replayed.MarkDeleted(r.Deleted, DeletionReasonUnknown)
		r.State = replayed.State
		r.Reason = replayed.Reason
		r.Message = replayed.Message
		r.Restarts = replayed.Restarts
		r.Finished = replayed.Finished
		r.QueueSeconds = replayed.QueueSeconds
		r.RunSeconds = replayed.RunSeconds
	}

	for _, e := range timeline.Occurrences(r.TrainJob, r.Events) {
		if e.Reason == timeline.EventTTLExpired && r.DeletionReason == DeletionReasonUnknown && !r.Finished.IsZero() {
			r.DeletionReason = DeletionReasonTTLExpired
			if e.Time.Before(r.Deleted) {
				r.Deleted = trainjob.LatestTime(e.Time, r.Finished)
			}
		}
	}

	// The status of an external runtime has no totals, so only the transitions reveal a suspension.
	if trainjob.UsesExternalRuntime(r.TrainJob) {
		queue, run := r.Timeline(cmp.Or(r.LastUpdateTime, timeline.LastActivity(r.TrainJob))).TrainJob.Durations()
		r.QueueSeconds = int64(queue.Seconds())
		r.RunSeconds = int64(run.Seconds())
		r.Uncertain = r.Uncertain || r.lacksTransitions()
	}
}

// lacksTransitions reports whether the TrainJob has been in a state that its transitions omit.
func (r *Record) lacksTransitions() bool {
	for i := 1; i < len(r.Transitions); i++ {
		before, after := r.Transitions[i-1], r.Transitions[i]
		returned := before.State == after.State && before.Reason == after.Reason && before.Message == after.Message
		wasWaiting := before.State == trainer.TrainJobPending || before.State == trainer.TrainJobSuspended
		completedWithoutRunning := wasWaiting && after.State == trainer.TrainJobComplete
		if returned || completedWithoutRunning {
			return true
		}
	}

	// A TrainJob that was created suspended is resumed when it starts.
	resumed := r.TrainJob.Status.ResumeTime
	if !r.TrainJob.Status.FirstStartTime.Before(resumed) {
		return false
	}

	// The last resume ends a suspension, so both must be among the transitions.
	for i := 1; i < len(r.Transitions); i++ {
		if r.Transitions[i-1].State == trainer.TrainJobSuspended && r.Transitions[i].Time.Sub(resumed.Time).Abs() <= time.Second {
			return false
		}
	}

	return true
}

// AdvanceTo updates the queue time, the run time and the GPU-hours to their values at the given time.
func (r *Record) AdvanceTo(now time.Time) {
	if r.EndedUnobserved() {
		r.Settle() // An earlier version did not settle its records.
	}
	r.Summary.AdvanceTo(now)

	o := r.Objects(now)
	r.GPUHours = timeline.GPUHours(o, r.EndTime(now))
	r.GPUHoursUncertain = o.TrainJob.Status.Resources.GPUsPerNode > 0 && r.lacksPodTimes(now)
}
