package metrics

import (
	"time"

	"k8s.io/component-base/metrics"
)

const labelPath = "path"

// ReviewResult is the outcome of an admission review.
type ReviewResult string

// Values of the "result" label for admission reviews.
const (
	ReviewAllowed   ReviewResult = "allowed"
	ReviewDenied    ReviewResult = "denied"
	ReviewError     ReviewResult = "error"     // a read from the API server failed, or the webhook is overloaded
	ReviewPanic     ReviewResult = "panic"     // the handler panicked
	ReviewMalformed ReviewResult = "malformed" // the request is not a valid AdmissionReview
)

// ReviewResults returns all admission review results.
func ReviewResults() []ReviewResult {
	return []ReviewResult{ReviewAllowed, ReviewDenied, ReviewError, ReviewPanic, ReviewMalformed}
}

// Webhook holds the webhook server's metrics. Its methods are no-ops until Register is called. It is safe
// for concurrent use.
type Webhook struct {
	paths   []string
	reviews *metrics.HistogramVec
	expiry  *metrics.GaugeVec // has no labels; a plain gauge would report 0 until it is set
}

// NewWebhook returns unregistered metrics for a webhook server with the given paths.
func NewWebhook(paths ...string) *Webhook {
	return &Webhook{
		paths: paths,
		reviews: metrics.NewHistogramVec(histogramOpts("webhook_request_duration_seconds",
			"Duration in seconds of admission requests, by path and result.",
			// The buckets range from 0.5ms (served from the cache) to 16s (longer than the webhook timeout).
			metrics.ExponentialBuckets(0.0005, 2, 16),
		), []string{labelPath, labelResult}),
		expiry: metrics.NewGaugeVec(gaugeOpts("webhook_certificate_expiration_timestamp_seconds",
			"Expiration time of the webhook's serving certificate, as a Unix timestamp. Absent until a certificate is loaded.",
		), nil),
	}
}

// Register registers all metrics with the given function.
func (m *Webhook) Register(register func(metrics.Registerable) error) error {
	return registerAll(register, m.reviews, m.expiry)
}

// ObserveReview records the duration and result of an admission review.
func (m *Webhook) ObserveReview(path string, result ReviewResult, duration time.Duration) {
	m.reviews.WithLabelValues(boundedLabelValue(m.paths, path), boundedLabelValue(ReviewResults(), result)).Observe(duration.Seconds())
}

// SetCertificateExpiration records the expiration time of the serving certificate.
func (m *Webhook) SetCertificateExpiration(notAfter time.Time) {
	m.expiry.WithLabelValues().Set(float64(notAfter.Unix()))
}
