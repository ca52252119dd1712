package progress

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"k8s.io/klog/v2"

	"github.com/trainjob/controller/pkg/util/httpserver"
)

const (
	// maxConnections bounds the memory of all connections to about 128 MiB.
	maxConnections = 512
	// readTimeout is the timeout for completing the TLS handshake and reading the request.
	readTimeout = 5 * time.Second
	// idleTimeout exceeds the 5s reporting interval of known clients, so that they can reuse connections.
	idleTimeout     = 15 * time.Second
	shutdownTimeout = 3 * time.Second
)

// Listen serves reports over TLS on address until the returned server is stopped.
func (s *Server) Listen(ctx context.Context, address string, getCertificate httpserver.GetCertificate) (*httpserver.Server, error) {
	var open atomic.Int64
	server, err := httpserver.Start(ctx, &http.Server{
		Addr:    address,
		Handler: s,
		// Training images may use older TLS libraries.
		TLSConfig:    &tls.Config{GetCertificate: getCertificate, MinVersion: tls.VersionTLS12},
		ReadTimeout:  readTimeout,
		WriteTimeout: 2 * httpserver.ReviewTimeout,
		IdleTimeout:  idleTimeout,
		ConnState: func(_ net.Conn, state http.ConnState) {
			switch state {
			case http.StateNew:
				s.metrics.SetConnections(int(open.Add(1)))
			case http.StateClosed:
				s.metrics.SetConnections(int(open.Add(-1)))
			}
		},
	}, httpserver.Options{ShutdownTimeout: shutdownTimeout, MaxConnections: maxConnections})
	if err != nil {
		return nil, err
	}

	klog.FromContext(ctx).Info("Serving progress reports", "address", server.Address())
	return server, nil
}
