package history

import (
	"cmp"
	"maps"
	"math"
	"strconv"
	"time"
)

// Key returns the time that identifies the report.
func (p *ProgressPoint) Key() time.Time { return cmp.Or(p.ReportedTime, p.Time) }

// Merge adds the values of a later report with the same Key, such as a summary that follows an
// evaluation within one second. It does not modify the map that p.Metrics refers to.
func (p *ProgressPoint) Merge(later *ProgressPoint) {
	p.Percentage = cmp.Or(later.Percentage, p.Percentage)
	if len(later.Metrics) > 0 {
		merged := make(map[string]string, len(later.Metrics))
		maps.Copy(merged, p.Metrics)
		maps.Copy(merged, later.Metrics)
		p.Metrics = merged
	}
}

// MetricValue is the last reported value of a metric.
type MetricValue struct {
	// Value is the text that was reported, such as "0.25" or "nan".
	Value string
	Time  time.Time
	// DivergedTime is the time since which every value has been NaN or infinite. It is zero if Value is neither.
	DivergedTime time.Time
}

// LastMetrics returns the last value of each metric by name, even if later reports omit the metric.
func (r *Record) LastMetrics() map[string]MetricValue {
	last := map[string]MetricValue{}
	for _, point := range r.ProgressHistory {
		for name, text := range point.Metrics {
			value := MetricValue{Value: text, Time: point.Time}
			if IsNonFinite(text) {
				value.DivergedTime = last[name].DivergedTime
				if value.DivergedTime.IsZero() {
					value.DivergedTime = point.Time
				}
			}
			last[name] = value
		}
	}

	return last
}

// IsNonFinite reports whether the value of a metric is NaN or infinite.
func IsNonFinite(text string) bool {
	value, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return text == "-nan" // C's printf writes the sign of a NaN.
	}
	return math.IsNaN(value) || math.IsInf(value, 0)
}
