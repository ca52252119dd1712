package history

import (
	"cmp"
	"slices"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/trainjob"
)

// life returns the TrainJob and its transitions, continued from its events if its end was not observed.
func (r *Record) life() (*trainer.TrainJob, []Transition) {
	if !r.Uncertain {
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
	if r.Uncertain {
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
	}
}

// AdvanceTo updates the queue time, the run time and the GPU-hours to their values at the given time.
func (r *Record) AdvanceTo(now time.Time) {
	if r.Uncertain {
		r.Settle() // An earlier version did not settle its records.
	}
	r.Summary.AdvanceTo(now)

	o := r.Objects(now)
	r.GPUHours = timeline.GPUHours(o, r.EndTime(now))
	r.GPUHoursUncertain = o.TrainJob.Status.Resources.GPUsPerNode > 0 && r.lacksPodTimes(now)
}
