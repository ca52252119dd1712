package progress

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"k8s.io/utils/clock"
)

func TestMonitorProbeResults(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	var got []bool
	m := &Monitor{
		URL: server.URL,
		CABundle: func() string {
			return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
		},
		Clock:   clock.RealClock{},
		OnProbe: func(success bool) { got = append(got, success) },
	}
	m.update(t.Context())
	server.Close()
	m.update(t.Context())
	if want := []bool{true, false}; !slices.Equal(got, want) {
		t.Errorf("got results %v, want %v", got, want)
	}
}
