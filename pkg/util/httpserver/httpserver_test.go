package httpserver

import (
	"context"
	"net/http"
	"testing"
	"time"
)

// startWithRequest starts a server, sends a request, and returns once the request has reached the
// handler. The channel receives the client's error.
func startWithRequest(ctx context.Context, t *testing.T, timeout time.Duration, handle func(*http.Request)) (*Server, <-chan error) {
	t.Helper()
	arrived, done := make(chan struct{}), make(chan error, 1)
	server, err := Start(ctx, &http.Server{Addr: "127.0.0.1:0", Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		close(arrived)
		handle(r)
	})}, Options{ShutdownTimeout: timeout})
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		response, err := http.Get("http://" + server.Address())
		if err == nil {
			err = response.Body.Close()
		}
		done <- err
	}()
	select {
	case <-arrived:
	case err := <-done:
		t.Fatalf("the request did not reach the handler: %v", err)
	}
	return server, done
}

func TestDrainOnStop(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	stopping := make(chan struct{})
	server, done := startWithRequest(ctx, t, time.Minute, func(r *http.Request) {
		<-stopping
		if err := r.Context().Err(); err != nil {
			t.Errorf("unexpected request context error: %v", err)
		}
	})
	server.http.RegisterOnShutdown(func() { close(stopping) })
	cancel()
	server.Stop(ctx)
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestStopTimeout(t *testing.T) {
	server, done := startWithRequest(t.Context(), t, time.Millisecond, func(*http.Request) { <-t.Context().Done() })
	server.Stop(t.Context())
	if err := <-done; err == nil {
		t.Error("request succeeded, want a connection error")
	}
}
