// Package ledger holds the GPU time and the failed attempts of one TrainJob, in a form that is small enough to outlive
// its pods, and to add up for many TrainJobs. All times are Unix seconds.
package ledger

import (
	"cmp"
	"maps"
	"slices"
)

// Forever is the end of everything that has not ended yet. A ledger therefore stays valid while time passes.
const Forever int64 = 1 << 33

// Phase is what GPUs were held for. The values are stored, and must not change.
type Phase int

// These phases divide the time for which a training pod has a node.
const (
	Training Phase = 0
	Starting Phase = 1
	Stalled  Phase = 2
	Stopping Phase = 3
)

// Interval is a time in which a constant number of GPUs were in one phase.
type Interval struct {
	Phase Phase
	Start int64
	End   int64
	GPUs  int64
}

// Failure is a failed attempt.
type Failure struct {
	Attempt int32
	Time    int64
	// Node is where the failure began, or "" if that is unknown.
	Node string
	// Reason is that of the root cause, such as OOMKilled.
	Reason string
}

// Ledger is the account of one TrainJob.
type Ledger struct {
	// Start is the creation of the TrainJob. End is when it finished or was deleted, or when its last pod ended.
	Start int64
	End   int64

	Intervals []Interval
	Failures  []Failure

	// FrozenUntil is the time before which the Intervals are final, because pods or transitions have left the record.
	// Those pods belonged to the attempts up to FrozenAttempt.
	FrozenUntil   int64
	FrozenAttempt int32

	// UsesGPUs is false if the TrainJob is known to have none.
	UsesGPUs bool
	// HasFailed is true if the TrainJob is Failed.
	HasFailed bool
	// Uncertain is true if the Intervals can be wrong, and FrozenUncertain if that is permanent. Neither covers gaps,
	// which are recorded later, and which a restore can close.
	Uncertain       bool
	FrozenUncertain bool
	// FailuresUncertain is true if Failures can be incomplete.
	FailuresUncertain bool
}

// Seconds holds GPU-seconds by phase.
type Seconds struct {
	Training int64 `json:"training"`
	Starting int64 `json:"starting"`
	Stalled  int64 `json:"stalled"`
	Stopping int64 `json:"stopping"`
}

// In returns the field of a phase.
func (s *Seconds) In(phase Phase) *int64 {
	return [...]*int64{Training: &s.Training, Starting: &s.Starting, Stalled: &s.Stalled, Stopping: &s.Stopping}[phase]
}

// Add adds other to s.
func (s *Seconds) Add(other Seconds) {
	s.Training += other.Training
	s.Starting += other.Starting
	s.Stalled += other.Stalled
	s.Stopping += other.Stopping
}

// Total returns the sum of all phases.
func (s *Seconds) Total() int64 { return s.Training + s.Starting + s.Stalled + s.Stopping }

// Hours returns the total in GPU-hours.
func (s *Seconds) Hours() float64 { return float64(s.Total()) / 3600 }

// Sum returns the GPU time between two times.
func (l *Ledger) Sum(since, until int64) (s Seconds) {
	for _, i := range l.Intervals {
		*s.In(i.Phase) += i.GPUs * max(min(i.End, until)-max(i.Start, since), 0)
	}
	return s
}

// Continue replaces the frozen part of l with that of an earlier ledger of the same TrainJob, and adds the failures that l lacks.
func (l *Ledger) Continue(earlier *Ledger) {
	var intervals []Interval
	for _, i := range earlier.Intervals {
		i.End = min(i.End, earlier.FrozenUntil)
		intervals = append(intervals, i)
	}
	for _, i := range l.Intervals {
		i.Start = max(i.Start, earlier.FrozenUntil)
		intervals = append(intervals, i)
	}

	l.Intervals = combine(intervals)
	l.FrozenUntil = max(l.FrozenUntil, earlier.FrozenUntil)
	l.FrozenAttempt = max(l.FrozenAttempt, earlier.FrozenAttempt)
	l.FrozenUncertain = l.FrozenUncertain || earlier.FrozenUncertain
	l.Uncertain = l.Uncertain || l.FrozenUncertain

	l.Failures = slices.Concat(l.Failures, earlier.Failures)
	slices.SortStableFunc(l.Failures, func(a, b Failure) int { return cmp.Compare(a.Attempt, b.Attempt) })
	l.Failures = slices.CompactFunc(l.Failures, func(a, b Failure) bool { return a.Attempt == b.Attempt })
}

// combine adds up overlapping intervals, so that the number of pods does not matter.
func combine(intervals []Interval) (combined []Interval) {
	for phase := Training; phase <= Stopping; phase++ {
		changes := map[int64]int64{}
		for _, i := range intervals {
			if i.Phase == phase && i.Start < i.End {
				changes[i.Start] += i.GPUs
				changes[i.End] -= i.GPUs
			}
		}
		maps.DeleteFunc(changes, func(_, change int64) bool { return change == 0 })

		var start, gpus int64
		for _, at := range slices.Sorted(maps.Keys(changes)) {
			if gpus > 0 {
				combined = append(combined, Interval{Phase: phase, Start: start, End: at, GPUs: gpus})
			}
			start = at
			gpus += changes[at]
		}
	}

	return combined
}
