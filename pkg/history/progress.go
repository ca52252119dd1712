package history

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob/results"
)

// Key returns the time that identifies the report.
func (p *ProgressPoint) Key() time.Time { return cmp.Or(p.ReportedTime, p.Time) }

// Merge adds the values of a later report with the same Key, such as a summary that follows an
// evaluation within one second. It does not modify the map that p.Metrics refers to.
func (p *ProgressPoint) Merge(later *ProgressPoint) {
	p.Percentage = cmp.Or(later.Percentage, p.Percentage)
	p.Attempt = cmp.Or(later.Attempt, p.Attempt)
	if len(later.Metrics) > 0 {
		merged := make(map[string]string, len(later.Metrics))
		maps.Copy(merged, p.Metrics)
		maps.Copy(merged, later.Metrics)
		p.Metrics = merged
	}
}

// AddPoint appends a point, or merges it into the one with the same Key.
func AddPoint(points []ProgressPoint, point ProgressPoint) []ProgressPoint {
	for i := range slices.Backward(points) {
		if points[i].Key().Equal(point.Key()) {
			points[i].Merge(&point)
			return points
		}
	}

	return append(points, point)
}

// Metrics returns the metrics of the TrainJob's status, and the last value of each one that the status
// no longer has. They are sorted by name.
func (r *Record) Metrics() []trainer.Metric {
	last := map[string]trainer.Metric{}
	for _, point := range r.ProgressHistory {
		for name, text := range point.Metrics {
			last[name] = trainer.Metric{Name: name, Value: text, Attempt: point.Attempt, ProgressPercentage: point.Percentage}
		}
	}
	if r.TrainJob != nil {
		for _, metric := range results.Metrics(r.TrainJob.Status.TrainerStatus) {
			last[metric.Name] = metric
		}
	}

	return slices.SortedFunc(maps.Values(last), func(a, b trainer.Metric) int { return cmp.Compare(a.Name, b.Name) })
}

// MetricValue is the last reported value of a metric.
type MetricValue struct {
	// Value is the text that was reported, such as "0.25" or "nan".
	Value string
	Time  time.Time
	// Mark is the result of Record.MetricMark.
	Mark string
	// Caveat is the result of results.Caveat. A marked value has none, because a later report can be missing.
	Caveat string
	// IsResult is true if the value is from the result of training, and not from a progress report.
	IsResult bool
	// DivergedTime is the time since which every value has been NaN or infinite. It is zero if Value is neither.
	DivergedTime time.Time
}

// String returns the value with its mark or caveat, as in "~0.25" or "0.25 (in attempt 1)".
func (v MetricValue) String() string {
	if v.Caveat != "" {
		return v.Value + " (" + v.Caveat + ")"
	}
	return v.Mark + v.Value
}

// LastMetrics returns the last value of each metric by name, even if later reports omit the metric.
func (r *Record) LastMetrics() map[string]MetricValue {
	last := map[string]MetricValue{}
	add := func(name, text string, at time.Time) {
		value := MetricValue{Value: text, Time: at}
		if IsNonFinite(text) {
			value.DivergedTime = cmp.Or(last[name].DivergedTime, at)
		}
		last[name] = value
	}

	for _, point := range r.ProgressHistory {
		for name, text := range point.Metrics {
			add(name, text, point.Time)
		}
	}

	for _, metric := range r.Metrics() {
		if last[metric.Name].Value != metric.Value { // A result has no point until the TrainJob has finished.
			add(metric.Name, metric.Value, metric.ReportTime.Time)
		}

		value := last[metric.Name]
		value.Mark = r.MetricMark(metric.Name)
		value.IsResult = results.IsResult(metric)
		if value.Mark == "" {
			value.Caveat = results.Caveat(metric, r.State, r.Restarts)
		}
		last[metric.Name] = value
	}

	return last
}

// IsNonFinite reports whether the value of a metric is NaN or infinite.
func IsNonFinite(text string) bool {
	value, isNumber := results.Number(text)

	return isNumber && (math.IsNaN(value) || math.IsInf(value, 0))
}
