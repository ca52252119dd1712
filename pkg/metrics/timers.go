package metrics

import (
	"time"

	"k8s.io/component-base/metrics"
)

// Timer identifies a lifecycle timer of a TrainJob (KEP-2899).
type Timer string

// Values of the "timer" label.
const (
	TimerDeadline Timer = "deadline"
	TimerTTL      Timer = "ttl"
)

// Timers returns all timers.
func Timers() []Timer {
	return []Timer{TimerDeadline, TimerTTL}
}

// newDelayHistogram returns a histogram of how long the controller takes to act on an expired
// timer. The delay is normally under 2s, or under 10s if 1,000 timers expire simultaneously, so the
// buckets are narrow in that range. The large buckets capture controller outages.
func newDelayHistogram(name, help string) *metrics.Histogram {
	return metrics.NewHistogram(histogramOpts(name, help, []float64{
		0.05, 0.1, 0.25, 0.5, 0.75, 1, 1.5, 2, 3, 5, 7.5, 10, 20, 30, 60, 120, 300, 600, 1800, 3600, 21600, 86400,
	}))
}

// DeadlineEnforced records the time from a TrainJob's deadline until it was marked as failed.
func (m *Metrics) DeadlineEnforced(delay time.Duration) {
	m.deadlineDelay.Observe(nonNegativeSeconds(delay))
}

// TTLEnforced records the delay between TTL expiration and TrainJob deletion.
func (m *Metrics) TTLEnforced(delay time.Duration) { m.ttlDelay.Observe(nonNegativeSeconds(delay)) }

// nonNegativeSeconds returns d in seconds, or zero if d is negative. Clock skew and the one-second resolution
// of API timestamps can produce negative durations, which would decrease a histogram's sum.
func nonNegativeSeconds(d time.Duration) float64 {
	return max(d, 0).Seconds()
}
