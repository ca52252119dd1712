package history

import (
	"cmp"
	"slices"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history/ledger"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/trainjob/results"
)

// This file decides which values get UncertainMark, for the pages, the API and the plugin. A record
// with a gap marks every value, except for those that the TrainJob's latest status provides.

const (
	// UncertainMark precedes a value that can be wrong, because the history server did not observe everything.
	UncertainMark = "~"
	// MarkExplanation accompanies output that has a marked value.
	MarkExplanation = UncertainMark + " marks a value of a run that the history server did not fully observe. " +
		"Times, restarts and GPU-hours can be too low. Metrics, progress and sizes can be too low or too high."
)

// MarkIf returns UncertainMark or "".
func MarkIf(isUncertain bool) string {
	if isUncertain {
		return UncertainMark
	}
	return ""
}

// Mark returns the prefix of the values that the status provides, which include all numbers of the
// summary: UncertainMark or "".
func (s Summary) Mark() string { return MarkIf(s.Uncertain) }

// ObservedMark returns the prefix of the values that only the server's observations provide, such as
// the time in a phase, or the minimum of a metric. It requires AdvanceTo.
func (r *Record) ObservedMark() string { return MarkIf(r.Uncertain || r.Incomplete) }

// DeletionPrefix returns "by " if the deletion was not observed, so that Deleted is only when it was noticed.
func (s Summary) DeletionPrefix() string {
	if s.Uncertain || s.DeletionReason == DeletionReasonUnknown {
		return "by "
	}
	return ""
}

// GPUHoursMark returns the prefix of GPUHours. It requires AdvanceTo.
func (r *Record) GPUHoursMark() string { return MarkIf(r.GPUHoursUncertain) }

// MetricMark returns the prefix of the last value of a metric. It requires AdvanceTo.
func (r *Record) MetricMark(name string) string {
	hasName := func(metric trainer.Metric) bool { return metric.Name == name }
	if r.TrainJob != nil && slices.ContainsFunc(results.Metrics(r.TrainJob.Status.TrainerStatus), hasName) {
		return r.Mark()
	}
	return r.ObservedMark()
}

// setMarks sets Incomplete and GPUHoursUncertain.
func (r *Record) setMarks(t *timeline.Timeline, l *ledger.Ledger) {
	// Anything can come and go during a gap, as when an elastic TrainJob scales up and down again.
	r.Incomplete = r.Uncertain || len(r.Gaps) > 0 || t.IsIncomplete() || slices.Contains(r.Pruned, "metrics")
	r.GPUHoursUncertain = l.UsesGPUs && (l.Uncertain || len(r.Gaps) > 0)
}

// MarkStale is like Summary.MarkStale. If the TrainJob has ended since that time, it adds a gap instead.
func (r *Record) MarkStale(since time.Time) {
	r.Summary.MarkStale(since)

	// The watch of TrainJobs can deliver the end while that of pods is still broken.
	if end := cmp.Or(r.Finished, r.Deleted); !since.IsZero() && end.After(since) {
		r.Gaps = append(r.Gaps, timeline.Gap{Start: since, End: end})
	}
}
