package metrics

import (
	"strconv"
	"time"

	"k8s.io/component-base/metrics"
)

// Outcome is the terminal state of a TrainJob.
type Outcome string

// Values of the "result" label for finished TrainJobs.
const (
	OutcomeComplete Outcome = "Complete"
	OutcomeFailed   Outcome = "Failed"
)

// Outcomes returns all outcomes.
func Outcomes() []Outcome { return []Outcome{OutcomeComplete, OutcomeFailed} }

// lifecycleMetrics holds the histograms of the time from a TrainJob's creation to each stage of its
// lifecycle. API timestamps have a resolution of one second.
type lifecycleMetrics struct {
	timeToStart   *metrics.HistogramVec
	timeToRunning *metrics.HistogramVec
	timeToFinish  *metrics.HistogramVec
}

func newLifecycleMetrics() lifecycleMetrics {
	return lifecycleMetrics{
		timeToStart: newLifecycleHistogram("trainjob_time_to_start_seconds",
			"Time in seconds from TrainJob creation until its JobSet was first unsuspended, by whether it was ever suspended.",
			"suspended"),
		timeToRunning: newLifecycleHistogram("trainjob_time_to_running_seconds",
			"Time in seconds from TrainJob creation until training was first Running, by whether it was ever suspended.", "suspended"),
		timeToFinish: newLifecycleHistogram("trainjob_time_to_finish_seconds",
			"Time in seconds from a TrainJob's creation until it finished, by result.", labelResult),
	}
}

func newLifecycleHistogram(name, help, label string) *metrics.HistogramVec {
	return metrics.NewHistogramVec(histogramOpts(name, help,
		// The buckets range from 1s (the resolution of API timestamps) to 30 days.
		[]float64{1, 2, 5, 10, 30, 60, 300, 900, 3600, 4 * 3600, 86400, 3 * 86400, 7 * 86400, 30 * 86400},
	), []string{label})
}

func (p lifecycleMetrics) collectors() []metrics.Registerable {
	return []metrics.Registerable{p.timeToStart, p.timeToRunning, p.timeToFinish}
}

// TrainJobStarted records the time from a TrainJob's creation until its JobSet first started. The
// suspended argument specifies whether the TrainJob was previously suspended.
func (m *Metrics) TrainJobStarted(suspended bool, elapsed time.Duration) {
	m.lifecycle.timeToStart.WithLabelValues(strconv.FormatBool(suspended)).Observe(nonNegativeSeconds(elapsed))
}

// TrainJobRunning records the time from a TrainJob's creation until it first reached the Running state.
func (m *Metrics) TrainJobRunning(suspended bool, elapsed time.Duration) {
	m.lifecycle.timeToRunning.WithLabelValues(strconv.FormatBool(suspended)).Observe(nonNegativeSeconds(elapsed))
}

// TrainJobFinished records the time from a TrainJob's creation until it finished.
func (m *Metrics) TrainJobFinished(outcome Outcome, elapsed time.Duration) {
	m.lifecycle.timeToFinish.WithLabelValues(boundedLabelValue(Outcomes(), outcome)).Observe(nonNegativeSeconds(elapsed))
}
