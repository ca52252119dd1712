package web

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/trainjob/results"
)

// sample is one reported value of a metric.
type sample struct {
	at    time.Time
	value float64
}

func (s sample) isFinite() bool { return !math.IsNaN(s.value) && !math.IsInf(s.value, 0) }

// isPlottable reports whether the sample is finite, and small enough not to overflow an axis.
func (s sample) isPlottable() bool { return math.Abs(s.value) < 1e300 }

// collectSeries returns the numeric values of each metric by name, including NaN and infinity.
func collectSeries(points []history.ProgressPoint) map[string][]sample {
	all := map[string][]sample{}
	for _, p := range points {
		for name, text := range p.Metrics {
			if value, isNumber := results.Number(text); isNumber {
				all[name] = append(all[name], sample{at: p.Time, value: value})
			}
		}
	}
	return all
}

// progressSeries returns the values of the progress percentage.
func progressSeries(points []history.ProgressPoint) []sample {
	var samples []sample
	for _, p := range points {
		if p.Percentage != nil {
			samples = append(samples, sample{at: p.Time, value: float64(*p.Percentage)})
		}
	}
	return samples
}

// plottedRun is a TrainJob whose metrics are drawn.
type plottedRun struct {
	letter   string
	last     map[string]history.MetricValue
	series   map[string][]sample
	progress []sample
	// record provides the marks and the gaps.
	record *history.Record
	// timeline maps times to the x-axis. The timelines of the runs in a chart have the same duration.
	timeline *timeline.Timeline
}

func newPlottedRun(letter string, record *history.Record, tl *timeline.Timeline) plottedRun {
	return plottedRun{
		letter:   letter,
		last:     record.LastMetrics(),
		series:   collectSeries(record.ProgressHistory),
		progress: progressSeries(record.ProgressHistory),
		record:   record,
		timeline: tl,
	}
}

func isLoss(name string) bool { return strings.Contains(strings.ToLower(name), "loss") }

// metricNames returns the names of the metrics of all runs: "loss", then the other losses, and then
// the rest, each sorted by name.
func metricNames(runs ...plottedRun) []string {
	rank := map[string]int{}
	for _, run := range runs {
		for name := range run.last {
			switch {
			case name == "loss":
				rank[name] = 0
			case isLoss(name):
				rank[name] = 1
			default:
				rank[name] = 2
			}
		}
	}
	return slices.SortedFunc(maps.Keys(rank), func(a, b string) int { return cmp.Or(rank[a]-rank[b], cmp.Compare(a, b)) })
}

// divergence describes a loss that became NaN or infinite, and has stayed so.
type divergence struct {
	Name string
	history.MetricValue
	// LastFinite is the value before DivergedTime, or "" if there is none.
	LastFinite string
	// ObservedMark precedes DivergedTime and LastFinite.
	ObservedMark string
}

// findDivergence returns the first loss that has diverged, or nil. It ignores other metrics, because
// a healthy run can have an infinite gradient norm or an undefined precision.
func findDivergence(run plottedRun) *divergence {
	for _, name := range metricNames(run) {
		if !isLoss(name) || run.last[name].DivergedTime.IsZero() {
			continue
		}

		d := &divergence{Name: name, MetricValue: run.last[name], ObservedMark: run.record.ObservedMark()}
		for _, s := range run.series[name] {
			if s.isFinite() {
				d.LastFinite = formatValue(s.value)
			}
		}
		return d
	}
	return nil
}
