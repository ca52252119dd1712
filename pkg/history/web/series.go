package web

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/trainjob/controller/pkg/history"
)

// sample is one reported value of a metric.
type sample struct {
	at    time.Time
	value float64
}

func (s sample) isFinite() bool { return !math.IsNaN(s.value) && !math.IsInf(s.value, 0) }

// isPlottable reports whether the sample is finite, and small enough not to overflow an axis.
func (s sample) isPlottable() bool { return math.Abs(s.value) < 1e300 }

// series holds the values that one TrainJob has reported for one metric.
type series struct {
	// last is the last value as it was reported, which need not be a number.
	last string
	// samples holds the numbers, including NaN and infinity, sorted by time.
	samples []sample
}

// collectSeries returns the series of each metric by name. A report can omit any metric, so the
// series can end at different times.
func collectSeries(points []history.ProgressPoint) map[string]series {
	all := map[string]series{}
	for _, p := range points {
		for name, text := range p.Metrics {
			s := all[name]
			s.last = text
			if value, ok := parseMetric(text); ok {
				s.samples = append(s.samples, sample{at: p.Time, value: value})
			}
			all[name] = s
		}
	}
	return all
}

// parseMetric parses a number. Unlike strconv.ParseFloat, it accepts "-nan", which C's printf writes.
func parseMetric(text string) (value float64, ok bool) {
	if strings.EqualFold(text, "-nan") {
		return math.NaN(), true
	}
	value, err := strconv.ParseFloat(text, 64)
	return value, err == nil
}

// progressSeries returns the series of the progress percentage.
func progressSeries(points []history.ProgressPoint) series {
	var s series
	for _, p := range points {
		if p.Percentage != nil {
			s.samples = append(s.samples, sample{at: p.Time, value: float64(*p.Percentage)})
		}
	}
	return s
}

func isLoss(name string) bool { return strings.Contains(strings.ToLower(name), "loss") }

// metricNames returns the names of the metrics of all runs: "loss", then the other losses, and then
// the rest, each sorted by name.
func metricNames(runs ...map[string]series) []string {
	rank := map[string]int{}
	for _, run := range runs {
		for name := range run {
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
	// Value is "NaN", "+Inf" or "-Inf".
	Value string
	Since time.Time
	// LastFinite is the value before Since, or "" if there is none.
	LastFinite string
}

// findDivergence returns the first loss that has diverged, or nil. It ignores other metrics, because
// a healthy run can have an infinite gradient norm or an undefined precision.
func findDivergence(all map[string]series) *divergence {
	for _, name := range metricNames(all) {
		samples := all[name].samples
		first := len(samples)
		for first > 0 && !samples[first-1].isFinite() {
			first--
		}
		if !isLoss(name) || first == len(samples) {
			continue
		}

		d := &divergence{Name: name, Value: formatNumber(samples[len(samples)-1].value, 4), Since: samples[first].at}
		if first > 0 {
			d.LastFinite = formatNumber(samples[first-1].value, 4)
		}
		return d
	}
	return nil
}
