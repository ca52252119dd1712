package history

import (
	"cmp"
	"time"

	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/util/redact"
	"github.com/trainjob/controller/pkg/util/textutil"
)

// EndedUnobserved reports whether the TrainJob disappeared before its final status was observed.
func (r *Record) EndedUnobserved() bool {
	return r.lacksEndTime() && r.DeletionReason != DeletionReasonRequested
}

// lacksEndTime reports whether an unfinished TrainJob is gone, and it is uncertain until when it was active.
func (r *Record) lacksEndTime() bool {
	return r.Uncertain && r.DeletionReason != DeletionReasonNone && !trainjob.IsFinished(r.TrainJob)
}

// Settle updates the summary from the events and transitions. It is idempotent.
//
// The events of a TrainJob that disappeared unobserved report its outcome. Tenants can write events,
// so they never override an outcome that was observed.
func (r *Record) Settle() {
	if r.EndedUnobserved() {
		observed := NewSummary(r.TrainJob)
		observed.AdvanceTo(r.LastUpdateTime)
		r.Restarts = max(r.Restarts, observed.Restarts) // An earlier version also counted the events of restarts.
		r.QueueSeconds = observed.QueueSeconds
		r.RunSeconds = observed.RunSeconds

		if outcome, found := timeline.FinalEvent(r.TrainJob, r.Events); found {
			if outcome.Time.After(r.Deleted) {
				outcome.Time = r.Deleted
			}
			r.State = outcome.State
			r.Reason = outcome.Reason
			r.Message = textutil.TruncateMiddle(redact.Sanitize(outcome.Message))
			r.Finished = trainjob.LatestTime(outcome.Time, timeline.LastActivity(r.TrainJob))
		}
	}

	// The status of an external runtime has no totals, so only the transitions reveal a suspension.
	if trainjob.UsesExternalRuntime(r.TrainJob) {
		row := r.Timeline(cmp.Or(r.LastUpdateTime, timeline.LastActivity(r.TrainJob))).TrainJob
		queue, run := row.Durations()
		r.QueueSeconds = int64(queue.Seconds())
		r.RunSeconds = int64(run.Seconds())
		r.Uncertain = r.Uncertain || row.Total(timeline.PhaseUnobserved) > 0
	}
}

// AdvanceTo updates the queue time, the run time and the GPU-hours to their values at the given time,
// and decides which values are marked.
func (r *Record) AdvanceTo(now time.Time) {
	r.Summary.AdvanceTo(now)
	if r.lacksEndTime() {
		r.LastSeen = r.EndTime(now)
	}

	l := r.Account()
	r.GPUSeconds = l.Sum(0, now.Unix())
	r.GPUHours = r.GPUSeconds.Hours()
	r.setMarks(r.Timeline(now), l)
}
