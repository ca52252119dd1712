package timeline

import (
	"cmp"
	"slices"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/trainjob"
)

// Gap is a time during which the history server was not watching the cluster.
type Gap struct {
	Start time.Time `json:"start"`
	End   time.Time `json:"end"`
}

// jobRow returns the timeline row for the TrainJob as a whole, up to the given end time.
func jobRow(o *inspect.Objects, recorded []Transition, gaps []Gap, end time.Time) Row {
	job := o.TrainJob
	pods := make([]podTimes, len(o.Pods))
	for i := range o.Pods {
		pods[i] = getPodTimes(&o.Pods[i], end)
	}

	row := Row{Name: "TrainJob"}
	steps := phaseBoundaries(job, recorded, end)
	var phase Phase
	for i, from := range steps[:len(steps)-1] {
		to := steps[i+1]
		phase = phaseOfState(from, to, phase, &job.Status)
		counted := countedPhases(from.TimeSpent, to.TimeSpent)
		gap := slices.IndexFunc(gaps, func(g Gap) bool { return !to.Time.Before(g.Start) && !to.Time.After(g.End) })

		observedUntil := to.Time
		switch {
		case gap >= 0:
			// The status has only the last change, so any number of others can have preceded it.
			observedUntil = trainjob.LatestTime(from.Time, gaps[gap].Start)
		case len(counted) > 1:
			// Transitions are missing, as in a record from before the server recorded its gaps.
			observedUntil = from.Time
		case len(counted) == 1 && phase != PhaseStalled:
			// The controller knows best why a TrainJob was Pending.
			phase = counted[0]
		}

		if phase == PhaseStarting {
			row.addPending(from.Time, observedUntil, to.State, pods)
		} else if phase != "" {
			row.add(phase, from.Time, observedUntil)
		}
		row.add(PhaseUnobserved, observedUntil, to.Time)
	}

	return row
}

// phaseBoundaries returns the transitions at which the phase can change, from the creation of a
// TrainJob until end.
func phaseBoundaries(job *trainer.TrainJob, recorded []Transition, end time.Time) []Transition {
	created := job.CreationTimestamp.Time
	if len(recorded) == 0 {
		recorded = []Transition{CurrentTransition(job)}
	}

	first := recorded[0]
	steps := []Transition{{Time: created, State: trainer.TrainJobPending, TimeSpent: &trainer.TimeSpent{}}}
	if first.State == trainer.TrainJobSuspended {
		steps[0].State = trainer.TrainJobSuspended
	}
	// Kubeflow Trainer's controller reports no transition to Running.
	if running := firstRunningTime(job); first.TimeSpent == nil && !running.IsZero() && running.Before(first.Time) {
		steps = append(steps, Transition{Time: running, State: trainer.TrainJobRunning})
	}

	steps = append(steps, recorded...)
	steps = append(steps, Transition{Time: end, TimeSpent: trainjob.TimeSpent(&job.Status, end)})
	for i := 1; i < len(steps); i++ {
		step := &steps[i]
		if step.TimeSpent != nil && i < len(steps)-1 {
			step.Time = cmp.Or(step.TimeSpent.LastUpdateTime.Time, step.Time)
		}
		step.Time = minTime(trainjob.LatestTime(step.Time, steps[i-1].Time), end)
	}

	return steps
}

// phaseOfState returns the phase that a transition begins, or "" if it is the final one.
// PhaseStarting includes PhaseScheduling.
func phaseOfState(t, next Transition, previous Phase, status *trainer.TrainJobStatus) Phase {
	if t.State == trainer.TrainJobComplete || t.State == trainer.TrainJobFailed {
		return ""
	}
	if t.State != trainer.TrainJobPending && !t.Initializing {
		return Phase(t.State)
	}

	// The reason is Restarting only between the end of an attempt and the creation of the next one.
	hasFailed := t.Failure != nil || next.Reason == trainer.ReasonRestarting
	isFinalAttempt := status.State == trainer.TrainJobFailed && t.Attempt > status.Restarts
	switch {
	case t.Reason == trainer.ReasonRestarting, previous == PhaseRestarting:
		return PhaseRestarting
	case previous == PhaseRunning && isFinalAttempt:
		return PhaseRunning // No restart follows, so the TrainJob only waits for its pods to stop.
	case previous == PhaseRunning && hasFailed:
		return PhaseRestarting
	}

	return PhaseStarting
}

// countedPhases returns the phases for which the controller has counted time between two values of
// status.timeSpent, which can be nil. PhaseRunning includes PhaseStalled, because a hang is counted
// as running until it is reported.
func countedPhases(from, to *trainer.TimeSpent) []Phase {
	if from == nil || to == nil {
		return nil
	}

	var phases []Phase
	for phase, seconds := range map[Phase]int64{
		PhaseStarting:   to.PendingSeconds - from.PendingSeconds,
		PhaseSuspended:  to.SuspendedSeconds - from.SuspendedSeconds,
		PhaseRunning:    to.RunningSeconds + to.StalledSeconds - from.RunningSeconds - from.StalledSeconds,
		PhaseRestarting: to.RestartingSeconds - from.RestartingSeconds,
	} {
		if seconds > 0 {
			phases = append(phases, phase)
		}
	}

	return phases
}

// addPending divides the time for which a TrainJob is Pending into phases. The TrainJob is
// scheduling until all of its pods have a node, and starting afterward.
func (r *Row) addPending(start, end time.Time, next trainer.TrainJobState, pods []podTimes) {
	var lastScheduled time.Time
	placed := false // true if a previously scheduled pod is still bound to a node
	for _, pod := range pods {
		if pod.scheduled.Before(start) {
			placed = placed || !pod.end.Before(end)
		} else if pod.created.Before(end) {
			lastScheduled = trainjob.LatestTime(lastScheduled, pod.scheduled)
		}
	}

	hasNodes := placed || next == trainer.TrainJobRunning
	if lastScheduled.IsZero() && hasNodes {
		lastScheduled = start
	}
	lastScheduled = trainjob.LatestTime(start, minTime(lastScheduled, end))
	r.add(PhaseScheduling, start, lastScheduled)
	r.add(PhaseStarting, lastScheduled, end)
}
