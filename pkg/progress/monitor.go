package progress

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"
)

const (
	healthPath = "/healthz"
	// probeInterval is the interval between probes. It is also the timeout for each probe.
	probeInterval = 3 * time.Second
	// unhealthyPeriod is how long a replica stays unhealthy after a report is lost or delayed. It spans
	// several probe intervals, because each probe is routed to a random replica.
	unhealthyPeriod = 15 * time.Second
	// startupFailureThreshold is how many probes must fail at startup before an error is logged. Earlier failures are
	// expected, because the Service initially has no endpoints.
	startupFailureThreshold = 10
)

// healthTracker tracks whether this replica has recently failed to verify a token or write a report.
type healthTracker struct {
	clock       clock.PassiveClock
	lastFailure atomic.Pointer[time.Time]
}

func (h *healthTracker) recordFailure() { h.lastFailure.Store(new(h.clock.Now())) }

func (h *healthTracker) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	if last := h.lastFailure.Load(); last != nil && h.clock.Since(*last) < unhealthyPeriod {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}

// Monitor tracks how long the progress server has been continuously available. It probes
// the server at the URL that training pods use, so it also detects problems with the Service.
type Monitor struct {
	// URL is the server's base URL.
	URL string
	// CABundle returns the PEM bundle that pods trust.
	CABundle func() string
	Clock    clock.PassiveClock
	// Transport is optional. By default, each probe opens a new connection and verifies it with CABundle.
	Transport http.RoundTripper
	// OnProbe, if set, is called with the result of each probe.
	OnProbe func(success bool)

	mu sync.Mutex
	// first and last are the timestamps of the first and latest successful probes since the last failure. last is zero if
	// the latest probe failed.
	first, last time.Time
	probes      int
}

// Run probes the server until ctx is canceled.
func (m *Monitor) Run(ctx context.Context) {
	wait.UntilWithContext(ctx, m.update, probeInterval)
}

// AvailableSince returns the time when the server last became available, or the current time if the latest probe failed.
func (m *Monitor) AvailableSince() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	// A gap between probes means that this process, including the progress server, was paused.
	if now := m.Clock.Now().Round(0); now.Sub(m.last) > 3*probeInterval {
		return now
	}
	return m.first
}

func (m *Monitor) update(ctx context.Context) {
	err := m.probe(ctx)
	if ctx.Err() != nil {
		return
	}
	if m.OnProbe != nil {
		m.OnProbe(err == nil)
	}
	since, logger := m.AvailableSince(), klog.FromContext(ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.probes++; err != nil {
		if !m.last.IsZero() || (m.first.IsZero() && m.probes == startupFailureThreshold) {
			logger.Error(err, "Progress server is unavailable, ignoring missing progress reports until it recovers", "url", m.URL)
		}
		m.last = time.Time{}
		return
	}
	if m.last.IsZero() {
		logger.Info("Progress server is available", "url", m.URL)
	}
	m.first, m.last = since, m.Clock.Now().Round(0)
}

func (m *Monitor) probe(ctx context.Context) error {
	client := &http.Client{Timeout: probeInterval, Transport: m.Transport}
	if m.Transport == nil {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(m.CABundle()))
		client.Transport = &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots}}
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.URL+healthPath, nil)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("unexpected status %s", response.Status)
	}
	return nil
}
