package progress

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
)

const (
	healthPath = "/healthz"
	// unhealthyPeriod is how long a replica stays unhealthy after it has failed to verify a token. It
	// spans several probe intervals, because each probe is routed to a random replica.
	unhealthyPeriod = 15 * time.Second
)

// healthResponse is a healthy replica's response to a probe.
type healthResponse struct {
	// Replica distinguishes this process from the others behind the Service.
	Replica string `json:"replica"`
	// Overdue holds the publicID of each TrainJob whose report the replica should have written by now.
	// That is no outage, because a tenant can make the writes of its own TrainJobs fail.
	Overdue []string `json:"overdue,omitempty"`
}

// publicID identifies a TrainJob to unauthenticated clients, which must not learn its name or UID.
func publicID(uid types.UID) string {
	sum := sha256.Sum256([]byte(uid))
	return hex.EncodeToString(sum[:8])
}

// healthTracker tracks whether this replica has recently failed to verify a token. Any TrainJob
// may have sent that report.
type healthTracker struct {
	clock       clock.PassiveClock
	lastFailure atomic.Pointer[time.Time]
}

func (h *healthTracker) recordFailure() { h.lastFailure.Store(new(h.clock.Now())) }

func (h *healthTracker) isHealthy() bool {
	last := h.lastFailure.Load()
	return last == nil || h.clock.Since(*last) >= unhealthyPeriod
}

// serveHealth answers a probe of the Monitor.
func (s *Server) serveHealth(w http.ResponseWriter, _ *http.Request) {
	if !s.health.isHealthy() {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}

	response := healthResponse{Replica: s.replica}
	for _, uid := range s.writer.listOverdue() {
		response.Overdue = append(response.Overdue, publicID(uid))
	}

	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(response) // Encoding fails only if the client has disconnected.
}
