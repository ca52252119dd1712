package auth

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestAuthenticateLoopbackOnly(t *testing.T) {
	authorizer := Loopback{}
	for name, c := range map[string]struct {
		remoteAddr, host, forwarded string
		wantAllowed                 bool
	}{
		"loopback address":           {remoteAddr: "127.0.0.1:4000", host: "127.0.0.1:8090", wantAllowed: true},
		"localhost":                  {remoteAddr: "[::1]:4000", host: "localhost:8090", wantAllowed: true},
		"remote client":              {remoteAddr: "10.0.0.7:4000", host: "127.0.0.1:8090"},
		"DNS rebinding":              {remoteAddr: "127.0.0.1:4000", host: "evil.example.com:8090"},
		"forwarded by a local proxy": {remoteAddr: "127.0.0.1:4000", host: "127.0.0.1:8090", forwarded: "10.0.0.7"},
	} {
		t.Run(name, func(t *testing.T) {
			r := httptest.NewRequest(http.MethodGet, "http://"+c.host+"/", nil)
			r.RemoteAddr = c.remoteAddr
			if c.forwarded != "" {
				r.Header.Set("X-Forwarded-For", c.forwarded)
			}
			user, err := authorizer.Authenticate(r)
			if !c.wantAllowed {
				if !errors.Is(err, ErrUnauthenticated) {
					t.Errorf("Authenticate() = %+v, %v; want ErrUnauthenticated", user, err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if all, err := authorizer.CanGet(t.Context(), user, TrainJobs, AllNamespaces); !all || err != nil {
				t.Errorf("CanGet() = %t, %v; want true", all, err)
			}
		})
	}
}
