package app

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	"k8s.io/klog/v2"

	"github.com/trainjob/controller/pkg/util/httpserver"
)

// serveHealth adds the liveness and readiness endpoints to mux, and serves it.
func serveHealth(ctx context.Context, address string, mux *http.ServeMux, ready func() error) (stop func(), err error) {
	if address == "0" {
		return func() {}, nil
	}

	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := ready(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})

	return serve(ctx, "bind-address", &http.Server{Addr: address, Handler: mux}, 0)
}

// These limits bound the memory of web connections to about 128 MiB. The headers can hold a session
// cookie and a token.
const (
	maxWebConnections = 160
	maxWebHeaderBytes = 28 << 10
)

func serveWeb(ctx context.Context, o *Options, handler http.Handler) (stop func(), err error) {
	server := &http.Server{Addr: o.WebBindAddress, Handler: handler, MaxHeaderBytes: maxWebHeaderBytes}
	if o.WebCertDir != "" {
		pair := &keyPair{dir: o.WebCertDir}
		if _, err := pair.get(nil); err != nil {
			return nil, fmt.Errorf("failed to load the serving certificate from --web-cert-dir: %w", err)
		}
		// Client certificates are optional. They are verified later, by delegated authentication.
		server.TLSConfig = &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: pair.get, ClientAuth: tls.RequestClientCert}
	}

	return serve(ctx, "web-bind-address", server, maxWebConnections)
}

// serve runs s until stop is called. flag is the name of the address flag and is used in error messages.
func serve(ctx context.Context, flag string, s *http.Server, maxConnections int) (stop func(), err error) {
	s.ReadTimeout = 10 * time.Second
	s.WriteTimeout = time.Minute
	s.IdleTimeout = 2 * time.Minute

	server, err := httpserver.Start(ctx, s, httpserver.Options{ShutdownTimeout: 5 * time.Second, MaxConnections: maxConnections})
	if err != nil {
		return nil, fmt.Errorf("failed to listen on --%s: %w", flag, err)
	}
	klog.FromContext(ctx).Info("Serving", "address", server.Address())

	return func() { server.Stop(ctx) }, nil
}

// certReloadInterval is how long a loaded certificate is served before it is reloaded.
const certReloadInterval = time.Minute

// keyPair is a serving certificate whose files are rotated externally.
type keyPair struct {
	dir      string
	mu       sync.Mutex
	loadedAt time.Time
	pair     *tls.Certificate
}

// get returns the certificate, reloading it at most once per certReloadInterval. If the reload
// fails, for example in the middle of a rotation, it returns the previous certificate.
func (k *keyPair) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	k.mu.Lock()
	defer k.mu.Unlock()

	if k.pair != nil && time.Since(k.loadedAt) < certReloadInterval {
		return k.pair, nil
	}

	pair, err := tls.LoadX509KeyPair(filepath.Join(k.dir, "tls.crt"), filepath.Join(k.dir, "tls.key"))
	if err != nil && k.pair == nil {
		return nil, err
	}

	if err == nil {
		k.pair = &pair
	}

	k.loadedAt = time.Now()
	return k.pair, nil
}
