package webhook

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/klog/v2"

	"github.com/trainjob/controller/pkg/util/httpserver"
)

const (
	// idleTimeout exceeds the API server's idle timeout, so that the API server never reuses a
	// connection that is being closed.
	idleTimeout = 3 * time.Minute
	// shutdownTimeout exceeds the timeout in the webhook configurations, so that in-flight requests
	// can finish.
	shutdownTimeout = 10 * time.Second
	// These limits bound the memory of all connections and their bodies to about 128 MiB. A body
	// can take over twice its size, because the garbage collector lags.
	maxConnections         = 512
	bodyBytesPerConnection = 80 << 10
)

// Certificates provides the serving certificate.
type Certificates interface {
	GetCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error)
	// Check returns an error if the API server would not accept the certificate.
	Check(*http.Request) error
}

// Server is a running webhook server.
type Server struct {
	*httpserver.Server
	certificates Certificates
	wasReady     atomic.Bool
	draining     atomic.Bool
	// drain starts draining connections and returns the time when draining started. It is idempotent.
	drain func() time.Time
}

// Serve serves handler on address until Stop is called. When ctx is canceled, the server starts
// to drain: it fails its readiness check, and closes each connection after its next response so
// that clients reconnect to another replica. If clientCAs is not nil, each client must present a certificate
// that one of them has signed.
func Serve(
	ctx context.Context, address string, certificates Certificates, clientCAs *x509.CertPool, handler http.Handler,
) (*Server, error) {
	s := &Server{certificates: certificates}
	s.drain = sync.OnceValue(func() time.Time {
		s.draining.Store(true)
		return time.Now()
	})

	tlsConfig := &tls.Config{GetCertificate: certificates.GetCertificate, MinVersion: tls.VersionTLS13, ClientCAs: clientCAs}
	if clientCAs != nil {
		tlsConfig.ClientAuth = tls.RequireAndVerifyClientCert
	}

	server := s.newHTTPServer(handler)
	server.Addr = address
	server.TLSConfig = tlsConfig

	var err error
	s.Server, err = httpserver.Start(ctx, server, httpserver.Options{
		ShutdownTimeout:        shutdownTimeout,
		MaxConnections:         maxConnections,
		BodyBytesPerConnection: bodyBytesPerConnection,
	})
	if err != nil {
		return nil, err
	}

	context.AfterFunc(ctx, func() { s.drain() })
	klog.FromContext(ctx).Info("Serving webhooks", "address", s.Address())
	return s, nil
}

// newHTTPServer returns a server that waits for a request at least as long as the API server waits
// for the response, because the API server does not retry a failed call.
func (s *Server) newHTTPServer(handler http.Handler) *http.Server {
	return &http.Server{
		// In a burst, the API server opens more connections than it needs, and keeps the spare ones
		// for later requests. They are idle, but net/http would start their ReadTimeout at once.
		ReadHeaderTimeout: idleTimeout,
		WriteTimeout:      maxReviewTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    4 << 10,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			// This fails only if the connection is closed.
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(reviewTimeout(r)))

			// Avoid SetKeepAlivesEnabled(false): it also closes idle connections, which races with
			// new requests.
			if s.draining.Load() {
				w.Header().Set("Connection", "close")
			}
			handler.ServeHTTP(w, r)
		}),
	}
}

// Check returns an error if the server is not ready.
func (s *Server) Check(r *http.Request) error {
	if s.draining.Load() {
		return errors.New("shutting down")
	}
	err := s.certificates.Check(r)
	if err == nil {
		s.wasReady.Store(true)
	}
	return err
}

// Stop shuts down the server. If the server was ever ready, it continues serving until delay has elapsed
// since draining started, so that the endpoint can be removed from the Service.
func (s *Server) Stop(ctx context.Context, delay time.Duration) {
	since := s.drain()
	if s.wasReady.Load() {
		time.Sleep(delay - time.Since(since))
	}
	s.Server.Stop(ctx)
}
