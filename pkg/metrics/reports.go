package metrics

import (
	"strconv"
	"time"

	"k8s.io/component-base/metrics"
)

// ReportCodes are the HTTP status codes with which reports of progress are answered.
func ReportCodes() []string {
	return []string{"200", "400", "403", "404", "405", "413", "422", "429", "500", "503"}
}

// Reports records what the progress server is asked. Until Register is called every method
// is a no-op. All methods are safe for concurrent use.
type Reports struct {
	answered    *metrics.HistogramVec
	connections *metrics.Gauge
}

// NewReports makes the metrics without registering them.
func NewReports() *Reports {
	return &Reports{
		answered: metrics.NewHistogramVec(&metrics.HistogramOpts{
			Namespace: namespace, Subsystem: subsystem, Name: "progress_request_duration_seconds",
			Help: "How long it took to answer a report of training code's progress, by status code.",
			// 0.1 ms (a token that is known) to 6.5 s (longer than a new one may take).
			Buckets:        metrics.ExponentialBuckets(0.0001, 4, 9),
			StabilityLevel: metrics.ALPHA,
		}, []string{"code"}),
		connections: metrics.NewGauge(&metrics.GaugeOpts{
			Namespace: namespace, Subsystem: subsystem, Name: "progress_connections",
			Help:           "Number of connections to the progress server that are open.",
			StabilityLevel: metrics.ALPHA,
		}),
	}
}

// Register adds every metric to a registry, given by its Register method.
func (m *Reports) Register(register func(metrics.Registerable) error) error {
	return registerAll(register, m.answered, m.connections)
}

// Answered records one report. Their number is the histogram's count.
func (m *Reports) Answered(code int, took time.Duration) {
	m.answered.WithLabelValues(oneOf(ReportCodes(), strconv.Itoa(code))).Observe(took.Seconds())
}

// Connected records how many connections are open.
func (m *Reports) Connected(open int) { m.connections.Set(float64(open)) }
