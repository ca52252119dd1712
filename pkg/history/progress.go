package history

import (
	"math"
	"strconv"
	"time"
)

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
