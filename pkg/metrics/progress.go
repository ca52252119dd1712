package metrics

import (
	"strconv"
	"time"

	"k8s.io/component-base/metrics"
)

// progressStatusCodes returns the HTTP status codes that the progress server responds with.
func progressStatusCodes() []string {
	return []string{"200", "400", "403", "404", "405", "413", "422", "429", "500", "503"}
}

// ProgressServer holds the progress server's metrics. Its methods are no-ops until Register is called. It
// is safe for concurrent use.
type ProgressServer struct {
	requestDuration *metrics.HistogramVec
	connections     *metrics.Gauge
}

// NewProgressServer returns unregistered metrics for the progress server.
func NewProgressServer() *ProgressServer {
	return &ProgressServer{
		requestDuration: metrics.NewHistogramVec(histogramOpts("progress_request_duration_seconds",
			"Duration in seconds of requests to the progress server, by status code.",
			// The buckets range from 0.1ms (a token cache hit) to 6.5s (longer than the timeout for
			// authenticating a new token).
			metrics.ExponentialBuckets(0.0001, 4, 9),
		), []string{"code"}),
		connections: metrics.NewGauge(gaugeOpts("progress_connections",
			"Number of open connections to the progress server.")),
	}
}

// Register registers all metrics with the given function.
func (m *ProgressServer) Register(register func(metrics.Registerable) error) error {
	return registerAll(register, m.requestDuration, m.connections)
}

// ObserveRequest records the status code and duration of a request.
func (m *ProgressServer) ObserveRequest(code int, duration time.Duration) {
	m.requestDuration.WithLabelValues(boundedLabelValue(progressStatusCodes(), strconv.Itoa(code))).Observe(duration.Seconds())
}

// SetConnections records the number of open connections.
func (m *ProgressServer) SetConnections(open int) { m.connections.Set(float64(open)) }
