package httpserver

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"k8s.io/klog/v2"
)

const (
	// defaultMaxConnections is enough for probes and metrics scrapes.
	defaultMaxConnections = 128
	// defaultBodyBytesPerConnection is about twice the memory of a connection.
	defaultBodyBytesPerConnection = 512 << 10
	// defaultMaxHeaderBytes is enough for a ServiceAccount token. net/http allows another 4 KiB.
	defaultMaxHeaderBytes = 4 << 10

	// Per-client rate limit for TLS handshakes, in handshakes per second. It is high enough for an
	// API server or a proxy that opens a connection for each request.
	handshakeRate  = 500
	handshakeBurst = 2000
)

// GetCertificate is the type of tls.Config.GetCertificate.
type GetCertificate func(*tls.ClientHelloInfo) (*tls.Certificate, error)

// Options holds settings that http.Server does not provide.
type Options struct {
	// ShutdownTimeout is how long Stop waits for in-flight requests.
	ShutdownTimeout time.Duration
	// MaxConnections limits the number of open connections. Zero means 128. In the worst case, a
	// connection uses 30 times the size of its request headers, which is about 250 KiB with the
	// default http.Server.MaxHeaderBytes.
	MaxConnections int
	// BodyBytesPerConnection is the part of a body that ReadBody and WriteBody count as one more
	// connection. Zero means 512 KiB.
	BodyBytesPerConnection int
}

// Server is a running server.
type Server struct {
	http    *http.Server
	options Options
	address string
	done    chan struct{}
}

// Start listens on server.Addr and serves until Stop is called. Requests inherit the values of
// ctx, such as its logger, but not its cancellation.
//
// When the number of connections exceeds options.MaxConnections, the server closes a connection of
// the client that has the most, and cancels its requests. Keep-alive is disabled near the limit.
// server.MaxHeaderBytes defaults to 4 KiB.
//
// If server.TLSConfig is set, Start serves HTTP/1.1 over TLS. HTTP/2 is disabled because its
// streams would bypass the connection limit. Connection errors are logged at -v=2, because any
// client can cause them.
func Start(ctx context.Context, server *http.Server, options Options) (*Server, error) {
	ctx = context.WithoutCancel(ctx)
	socket, err := new(net.ListenConfig).Listen(ctx, "tcp", server.Addr)
	if err != nil {
		return nil, err
	}

	l := &listener{
		Listener:     socket,
		limit:        cmp.Or(options.MaxConnections, defaultMaxConnections),
		bytesPerSlot: cmp.Or(options.BodyBytesPerConnection, defaultBodyBytesPerConnection),
		clients:      map[string]*client{},
	}
	s := &Server{http: server, options: options, address: l.Addr().String(), done: make(chan struct{})}
	logger := klog.FromContext(ctx).WithValues("address", s.address)

	server.BaseContext = func(net.Listener) context.Context { return ctx }
	server.ConnContext = l.connContext
	server.MaxHeaderBytes = cmp.Or(server.MaxHeaderBytes, defaultMaxHeaderBytes)

	handler := server.Handler
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if keepAlive := l.startRequest(r); !keepAlive {
			w.Header().Set("Connection", "close")
		}
		handler.ServeHTTP(w, r)
	})

	serve := server.Serve
	if server.TLSConfig != nil {
		handshakes := NewRateLimiter(handshakeRate, handshakeBurst)
		// This hook runs before any cryptographic operations.
		server.TLSConfig.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if handshakes.Reserve(hostFromAddress(hello.Conn.RemoteAddr().String()), time.Now(), 1) > 0 {
				return nil, errors.New("too many handshakes from this address")
			}
			return nil, nil
		}

		server.Protocols = &http.Protocols{}
		server.Protocols.SetHTTP1(true)
		server.ErrorLog = log.New(logWriter{logger: logger}, "", 0)

		serve = func(l net.Listener) error { return server.ServeTLS(l, "", "") }
	}

	go func() {
		defer close(s.done)
		if err := serve(l); !errors.Is(err, http.ErrServerClosed) {
			logger.Error(err, "HTTP server failed")
		}
	}()

	return s, nil
}

// Address returns the address that the server listens on.
func (s *Server) Address() string { return s.address }

// Stop closes the listener and waits for in-flight requests, even if ctx is canceled.
func (s *Server) Stop(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.options.ShutdownTimeout)
	defer cancel()

	if err := s.http.Shutdown(ctx); err != nil {
		_ = s.http.Close()
	}
	<-s.done
}

type logWriter struct{ logger klog.Logger }

func (w logWriter) Write(line []byte) (int, error) {
	logger := w.logger
	message := strings.TrimSpace(string(line))
	if strings.HasPrefix(message, "http: panic serving") { // net/http reports panics only as text
		logger.Error(nil, "HTTP handler panicked", "message", message)
	} else {
		logger.V(2).Info("Connection failed", "message", message)
	}
	return len(line), nil
}

// ClientIP returns the IP address that identifies the sender of r. It ignores headers such as
// X-Forwarded-For, which the sender controls.
func ClientIP(r *http.Request) string { return hostFromAddress(r.RemoteAddr) }

func hostFromAddress(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}

// IsAddress reports whether address is host:port, with an optional host and a numeric port.
func IsAddress(address string) bool {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	_, err = strconv.ParseUint(port, 10, 16)
	return err == nil
}
