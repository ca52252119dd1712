package app

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/discovery"
	"k8s.io/client-go/rest"
)

// handlerTransport serves requests without a network, so that they can run in virtual time.
type handlerTransport http.HandlerFunc

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response := httptest.NewRecorder()
	h(response, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return response.Result(), nil
}

// test/integration/deploy.TestJobSetVersions covers the schemas that a real API server publishes.
func TestJobSetVersionWithUnavailableSchema(t *testing.T) {
	const oldSchema = `{"components": {"schemas": {"io.x-k8s.jobset.v1alpha2.JobSet":
		{"properties": {"spec": {"properties": {"replicatedJobs": {"items": {}}}}}}}}}`
	published := false

	for name, tc := range map[string]struct {
		server    handlerTransport
		wantDelay time.Duration
		wantErr   error
	}{
		"continues without a response": {
			server:    func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
			wantDelay: schemaTimeout,
		},
		"continues without permission": {
			server: func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) },
		},
		"continues if the document lacks JobSet": {
			server: func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "{}") },
		},
		"continues if the schema is never published": {
			server:    http.NotFound,
			wantDelay: schemaTimeout,
		},
		"waits for the schema of a new CRD": {
			server: func(w http.ResponseWriter, r *http.Request) {
				if !published {
					published = true
					http.NotFound(w, r)
					return
				}
				io.WriteString(w, oldSchema)
			},
			wantDelay: crdPollInterval,
			wantErr:   errOldJobSet,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client := discovery.NewDiscoveryClientForConfigOrDie(&rest.Config{Transport: tc.server})
				start := time.Now()

				err := checkJobSetVersion(t.Context(), client)
				if delay := time.Since(start); !errors.Is(err, tc.wantErr) || delay != tc.wantDelay {
					t.Errorf("got error %v after %v, want %v after %v", err, delay, tc.wantErr, tc.wantDelay)
				}
			})
		})
	}
}
