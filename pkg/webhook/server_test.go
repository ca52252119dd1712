package webhook

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	certutil "k8s.io/client-go/util/cert"
)

type staticCertificate struct{ cert *tls.Certificate }

func (s staticCertificate) GetCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	return s.cert, nil
}
func (staticCertificate) Check(*http.Request) error { return nil }

// startServer starts a server on a free port and returns a client that trusts it.
func startServer(t *testing.T, handler http.Handler) (*Server, *http.Client, *tls.Config) {
	t.Helper()
	certPEM, keyPEM, err := certutil.GenerateSelfSignedCertKey("127.0.0.1", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		t.Fatal(err)
	}
	server, err := Serve(t.Context(), "127.0.0.1:0", staticCertificate{&pair}, nil, handler)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Stop(context.Background(), 0) })
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(certPEM)
	config := &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true}, Timeout: 20 * time.Second}
	t.Cleanup(client.CloseIdleConnections)
	return server, client, config
}

func helloHandler(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "hello") }

func TestProtocols(t *testing.T) {
	server, client, config := startServer(t, http.HandlerFunc(helloHandler))
	response, err := client.Get("https://" + server.Address())
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.Proto != "HTTP/1.1" {
		t.Errorf("got %s, want HTTP/1.1", response.Proto)
	}
	config = config.Clone()
	config.MaxVersion = tls.VersionTLS12
	if connection, err := tls.Dial("tcp", server.Address(), config); err == nil {
		connection.Close()
		t.Error("expected a TLS 1.2 handshake to fail")
	}
}

func TestShutdownDelay(t *testing.T) {
	server, client, _ := startServer(t, http.HandlerFunc(helloHandler))
	closesConnection := func() bool {
		response, err := client.Get("https://" + server.Address())
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		_, _ = io.Copy(io.Discard, response.Body)
		return response.Close
	}
	if err := server.Check(nil); err != nil || closesConnection() {
		t.Fatalf("Check() = %v, want a ready server that keeps connections open", err)
	}
	const delay = 300 * time.Millisecond
	start := server.drain()
	if err := server.Check(nil); err == nil || !closesConnection() {
		t.Errorf("Check() = %v, want an unready server that closes connections", err)
	}
	server.Stop(t.Context(), delay)
	if took := time.Since(start); took < delay {
		t.Errorf("Stop() returned after %v, want at least %v", took, delay)
	}
}

func TestGracefulStop(t *testing.T) {
	arrived, proceed := make(chan struct{}), make(chan struct{})
	server, client, _ := startServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		close(arrived)
		<-proceed
		helloHandler(w, r)
	}))
	result := make(chan string)
	go func() {
		response, err := client.Get("https://" + server.Address())
		if err != nil {
			result <- err.Error()
			return
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		result <- string(body)
	}()
	<-arrived
	stopped := make(chan struct{})
	go func() { defer close(stopped); server.Stop(context.Background(), 0) }()
	close(proceed)
	if got := <-result; got != "hello" {
		t.Errorf("response body = %q, want hello", got)
	}
	<-stopped
	if response, err := client.Get("https://" + server.Address()); err == nil {
		response.Body.Close()
		t.Error("expected a request after Stop to fail")
	}
}

func TestAddressInUse(t *testing.T) {
	server, _, _ := startServer(t, http.HandlerFunc(helloHandler))
	if _, err := Serve(t.Context(), server.Address(), staticCertificate{}, nil,
		http.HandlerFunc(helloHandler)); err == nil || !strings.Contains(err.Error(), server.Address()) {
		t.Errorf("got %v, want an error containing the address", err)
	}
}

func TestBodyTooLarge(t *testing.T) {
	server, client, _ := startServer(t, clusterState{}.start(t).handler)
	response, err := client.Post("https://"+server.Address()+PathValidateTrainJob, "application/json", bytes.NewReader(make([]byte, maxBodyBytes+1)))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusRequestEntityTooLarge {
		t.Errorf("got status %s, want 413", response.Status)
	}
}

// openStalledRequests opens n connections that each send an incomplete request.
func openStalledRequests(t *testing.T, n int, server *Server, config *tls.Config, path string, length int, sent string) {
	t.Helper()
	for range n {
		connection, err := tls.Dial("tcp", server.Address(), config)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = connection.Close() })
		if _, err := fmt.Fprintf(connection, "POST %s HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s",
			path, length, sent); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSlowClients(t *testing.T) {
	cases := map[string]struct {
		clients, length int
		sent            string
	}{
		"small requests": {maxConcurrentReviews, 1000, "{"},
		"large requests": {4 * maxLargeBodies, maxBodyBytes, strings.Repeat(" ", 2*maxSmallBodyBytes)},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			webhookHandler := newTestHandler(allowAll)
			webhookHandler.limits = newLimits(maxConcurrentReviews, maxLargeBodies)
			server, client, config := startServer(t, webhookHandler)
			openStalledRequests(t, tc.clients, server, config, "/x", tc.length, tc.sent)
			for range 20 { // Repeat so that some requests arrive after all slow requests have been accepted.
				if n := webhookHandler.reviewSem.Len(); n != 0 {
					t.Errorf("got %d semaphore slots held by incomplete requests, want 0", n)
				}
				response, err := client.Post("https://"+server.Address()+"/x", "application/json", strings.NewReader(minimalReview))
				if err != nil {
					t.Fatal(err)
				}
				if response.StatusCode != http.StatusOK {
					t.Errorf("got status %s, want 200", response.Status)
				}
				_, _ = io.Copy(io.Discard, response.Body)
				response.Body.Close()
			}
		})
	}
}

// However many clients stall in large requests, they must not block a slow one from the API server.
func TestLargeBodyPerClientLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestHandler(allowAll)
		h.limits = newLimits(maxConcurrentReviews, maxLargeBodies)
		large := strings.Repeat(" ", 2*maxSmallBodyBytes) + minimalReview
		send := func(from string, body io.Reader) int {
			request, recorder := httptest.NewRequest(http.MethodPost, "/x", body), httptest.NewRecorder()
			request.RemoteAddr = from
			request.Header.Set("Content-Type", "application/json")
			h.ServeHTTP(recorder, request)
			return recorder.Code
		}
		stalled, unblock := io.Pipe()
		defer unblock.Close()
		const clients = 8
		for i := range 600 {
			go send(fmt.Sprintf("10.0.1.%d:1", i%clients), io.MultiReader(strings.NewReader(large), stalled))
		}
		synctest.Wait()
		if got, want := h.largeBodySem.Len(), clients*maxLargeBodies; got != want {
			t.Errorf("got %d large bodies in memory, want %d", got, want)
		}

		paused, resume := io.Pipe()
		time.AfterFunc(20*time.Second, func() { _ = resume.Close() })
		if code := send("10.0.0.1:1", io.MultiReader(strings.NewReader(large), paused)); code != http.StatusOK {
			t.Errorf("got status %d, want 200", code)
		}
	})
}
