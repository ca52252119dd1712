package metrics

import (
	"time"

	"k8s.io/component-base/metrics"
)

// Timer names one of the times that end something in the life of a TrainJob.
type Timer string

// The timers of this program.
const (
	TimerDeadline Timer = "deadline"
	TimerTTL      Timer = "ttl"
)

// Timers lists every timer.
func Timers() []Timer {
	return []Timer{TimerDeadline, TimerTTL}
}

// newLateness makes a histogram of how late a timer's effect came. A healthy
// controller stays under two seconds, and a thousand timers that are due in the same
// second under ten, which is where the buckets are narrow; the long end shows time
// spent without a controller.
func newLateness(name, help string) *metrics.Histogram {
	return metrics.NewHistogram(&metrics.HistogramOpts{
		Namespace: namespace, Subsystem: subsystem, Name: name, Help: help,
		Buckets: []float64{
			0.05, 0.1, 0.25, 0.5, 0.75, 1, 1.5, 2, 3, 5, 7.5, 10, 20, 30, 60, 120, 300, 600, 1800, 3600, 21600, 86400,
		},
		StabilityLevel: metrics.ALPHA,
	})
}

// DeadlineEnforced records how long after its deadline a TrainJob failed.
func (m *Metrics) DeadlineEnforced(late time.Duration) { m.deadlineLateness.Observe(notNegative(late)) }

// TTLEnforced records how long after its time to live a TrainJob was deleted.
func (m *Metrics) TTLEnforced(late time.Duration) { m.ttlLateness.Observe(notNegative(late)) }

// notNegative keeps two clocks that disagree (ours and the API server's, whose
// times are whole seconds) from lowering a histogram's sum.
func notNegative(d time.Duration) float64 {
	return max(d, 0).Seconds()
}
