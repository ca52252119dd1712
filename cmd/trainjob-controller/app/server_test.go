package app

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestHealthServer(t *testing.T) {
	pass := func(*http.Request) error { return nil }
	fail := func(*http.Request) error { return errors.New("not yet") }
	for name, tc := range map[string]struct {
		path      string
		profiling bool
		wantCode  int
		wantBody  string
	}{
		"healthy":                {path: "/healthz", wantCode: http.StatusOK, wantBody: "ok\n"},
		"multiple failed checks": {path: "/readyz", wantCode: http.StatusServiceUnavailable, wantBody: "a: not yet\nc: not yet\n"},
		"metrics":                {path: "/metrics", wantCode: http.StatusOK, wantBody: "# HELP"},
		"profiling is enabled":   {path: "/debug/pprof/heap", profiling: true, wantCode: http.StatusOK},
		"profiling is disabled":  {path: "/debug/pprof/heap", wantCode: http.StatusNotFound},
	} {
		t.Run(name, func(t *testing.T) {
			s := &servers{Options: &Options{BindAddress: "127.0.0.1:0", Profiling: tc.profiling}}
			if err := s.startHealth(t.Context(), healthChecks{"a": pass}, healthChecks{"a": fail, "b": pass, "c": fail}); err != nil {
				t.Fatal(err)
			}
			defer s.stop(t.Context())
			response, err := http.Get("http://" + s.health.Address() + tc.path)
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			if err != nil || response.StatusCode != tc.wantCode || !strings.HasPrefix(string(body), tc.wantBody) {
				t.Errorf("got status %d, body %.100q and error %v, want status %d and body prefix %q",
					response.StatusCode, body, err, tc.wantCode, tc.wantBody)
			}
		})
	}
}

func TestAddressInUse(t *testing.T) {
	first := &servers{Options: &Options{BindAddress: "127.0.0.1:0"}}
	if err := first.startHealth(t.Context(), nil, nil); err != nil {
		t.Fatal(err)
	}
	defer first.stop(t.Context())
	second := &servers{Options: &Options{BindAddress: first.health.Address()}}
	if err := second.startHealth(t.Context(), nil, nil); err == nil || !strings.Contains(err.Error(), "--bind-address: listen tcp "+second.BindAddress) {
		t.Errorf("got %v, want an error that mentions the flag and the address", err)
	}
}
