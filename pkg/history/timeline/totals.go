package timeline

import (
	"slices"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/trainjob"
)

// totals holds the time spent in each phase from a TrainJob's creation until a given time.
// PhaseStarting includes PhaseScheduling, because status.timeSpent does not distinguish them.
type totals struct {
	until time.Time
	spent map[Phase]time.Duration
}

func newTotals(spent *trainer.TimeSpent, until time.Time) totals {
	return totals{until: until, spent: map[Phase]time.Duration{
		PhaseStarting:   inspect.SecondsToDuration(spent.PendingSeconds),
		PhaseSuspended:  inspect.SecondsToDuration(spent.SuspendedSeconds),
		PhaseRunning:    inspect.SecondsToDuration(spent.RunningSeconds),
		PhaseStalled:    inspect.SecondsToDuration(spent.StalledSeconds),
		PhaseRestarting: inspect.SecondsToDuration(spent.RestartingSeconds),
	}}
}

// leadsTo reports whether t can be an earlier value of later. The controller revises its totals,
// for example when it learns that a process has hung while the TrainJob was Running.
func (t totals) leadsTo(later totals) bool {
	var sum time.Duration
	for phase, spent := range later.spent {
		if spent < t.spent[phase] {
			return false
		}
		sum += spent - t.spent[phase]
	}

	return sum > 0 && sum == later.until.Sub(t.until)
}

// timeSpent returns the source of both the summary's durations and the timeline's spans:
// status.timeSpent at the given time, or an approximation if the controller does not report it.
func timeSpent(job *trainer.TrainJob, now time.Time) *trainer.TimeSpent {
	if finished, ok := trainjob.FinishTime(job); ok {
		now = finished
	}
	if spent := trainjob.TimeSpent(&job.Status, now); spent != nil {
		return spent
	}

	running := minTime(firstRunningTime(job), now)
	spent := &trainer.TimeSpent{
		PendingSeconds: max(running.Unix()-job.CreationTimestamp.Unix(), 0),
		RunningSeconds: max(now.Unix()-running.Unix(), 0),
	}
	spent.LastUpdateTime.Time = now

	return spent
}

// fitToTotals changes the phases of a TrainJob's row so that they add up to status.timeSpent.
//
// The transitions alone can mislead. A TrainJob is Pending while its pods stop after a failure, and
// only later is it known whether that was a restart. A whole suspension can pass while the history
// server is down.
func (r *Row) fitToTotals(job *trainer.TrainJob, transitions []Transition, end time.Time) {
	// The state of an external runtime's TrainJob is reported without totals. Its summary follows the spans.
	if job.Status.TimeSpent == nil && (job.Status.State != "" || trainjob.UsesExternalRuntime(job)) {
		return
	}

	// The totals that were recorded with each transition narrow down when the time was spent.
	steps := []totals{newTotals(timeSpent(job, end), end)}
	for _, t := range slices.Backward(append(slices.Clone(transitions), Transition{TimeSpent: job.Status.TimeSpent})) {
		if t.TimeSpent == nil || !t.TimeSpent.LastUpdateTime.After(job.CreationTimestamp.Time) {
			continue
		}
		if step := newTotals(t.TimeSpent, t.TimeSpent.LastUpdateTime.Time); step.leadsTo(steps[len(steps)-1]) {
			steps = append(steps, step)
		}
	}

	observed := r.Spans
	r.Spans = nil
	from := totals{until: job.CreationTimestamp.Time}
	for _, to := range slices.Backward(steps) {
		r.addInterval(clip(observed, from.until, to.until), from, to)
		from = to
	}
}

// addInterval adds the spans between two totals. A span keeps its phase for as long as the totals
// allow. The rest of it goes to the phases that the spans lack.
func (r *Row) addInterval(spans []Span, from, to totals) {
	budget := map[Phase]time.Duration{}
	for phase, spent := range to.spent {
		if spent > from.spent[phase] {
			budget[phase] = spent - from.spent[phase]
		}
	}
	hasSeveralPhases := len(budget) > 1

	kept := make([]time.Duration, len(spans))
	for i, span := range spans {
		phase := span.Phase
		if phase == PhaseScheduling {
			phase = PhaseStarting
		}
		kept[i] = min(span.Duration(), budget[phase])
		budget[phase] -= kept[i]
	}

	// The totals do not include the order of the phases, so assume the usual one.
	order := []Phase{PhaseRunning, PhaseStalled, PhaseSuspended, PhaseRestarting, PhaseStarting}
	if len(spans) > 0 && spans[0].Phase == PhaseSuspended {
		order = []Phase{PhaseStarting, PhaseRunning, PhaseStalled, PhaseSuspended, PhaseRestarting}
	}
	isIncomplete := slices.ContainsFunc(order, func(phase Phase) bool { return budget[phase] > 0 })

	for i, span := range spans {
		at := span.Start.Add(kept[i])
		r.add(span.Phase, span.Start.Time, at)
		for _, phase := range order {
			length := min(budget[phase], span.End.Sub(at))
			budget[phase] -= length
			r.add(phase, at, at.Add(length))
			at = at.Add(length)
		}
		r.add(span.Phase, at, span.End.Time) // Time remains only if the totals do not cover the TrainJob's life.
	}

	if hasSeveralPhases && isIncomplete {
		r.markEstimated(from.until)
	}
}

// markEstimated marks the spans that end after the given time.
func (r *Row) markEstimated(after time.Time) {
	for i := range r.Spans {
		if r.Spans[i].End.After(after) {
			r.Spans[i].Estimated = true
		}
	}
}

// clip returns consecutive spans that cover exactly the given interval. A gap gets the preceding phase.
func clip(spans []Span, start, end time.Time) []Span {
	var row Row
	phase := PhaseScheduling
	for _, span := range spans {
		next := maxTime(start, minTime(span.Start.Time, end))
		row.add(phase, start, next)
		phase = span.Phase
		start = next
	}
	row.add(phase, start, end)

	return row.Spans
}

// Durations returns the queue time and run time that the spans of a TrainJob's row add up to.
func (r *Row) Durations() (queue, run time.Duration) {
	for _, span := range r.Spans {
		switch span.Phase {
		case PhaseSuspended, PhaseScheduling, PhaseStarting:
			queue += span.Duration()
		case PhaseRunning, PhaseStalled:
			run += span.Duration()
		case PhaseRestarting:
		}
	}

	return queue, run
}
