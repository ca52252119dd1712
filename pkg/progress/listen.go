package progress

import (
	"context"
	"crypto/tls"
	"errors"
	"log"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/net/netutil"
	"k8s.io/klog/v2"
)

const (
	// maxConnections may be open; more wait. One takes about 40 kB, together with the
	// handshake that may be under way.
	maxConnections = 4000
	// maxIdle may stay open between two reports. With more than that, each is ended by the
	// answer to its next report: clients make a new one, which costs them and us a handshake.
	maxIdle = 2000
	// readTimeout is for a whole report, handshake and all.
	readTimeout = 5 * time.Second
	// idleTimeout is longer than the five seconds that the known clients let pass between
	// two reports.
	idleTimeout = 15 * time.Second
	// closeTimeout is for the reports that are being answered at the end.
	closeTimeout = 3 * time.Second
)

// Listener takes reports at an address.
type Listener struct {
	http    *http.Server
	address string
	open    atomic.Int64
	done    chan struct{}
}

// Listen takes reports at an address until Stop. An address in use is an error now.
func (s *Server) Listen(ctx context.Context, address string, settings *tls.Config) (*Listener, error) {
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	logger := klog.FromContext(ctx)
	l := &Listener{address: listener.Addr().String(), done: make(chan struct{})}
	protocols := &http.Protocols{}
	protocols.SetHTTP1(true) // what the known clients speak
	l.http = &http.Server{
		Protocols: protocols, TLSConfig: settings,
		ReadHeaderTimeout: readTimeout, ReadTimeout: readTimeout, WriteTimeout: 2 * checkTimeout, IdleTimeout: idleTimeout,
		MaxHeaderBytes: maxToken + 8<<10,
		ErrorLog:       log.New(connectionLog{logger}, "", 0),
		BaseContext:    func(net.Listener) context.Context { return klog.NewContext(context.Background(), logger) },
		ConnState:      func(_ net.Conn, state http.ConnState) { s.reports.Connected(int(l.count(state))) },
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if l.open.Load() > maxIdle {
				w.Header().Set("Connection", "close")
			}
			s.ServeHTTP(w, r)
		}),
	}
	go func() {
		defer close(l.done)
		if err := l.http.ServeTLS(netutil.LimitListener(listener, maxConnections), "", ""); !errors.Is(err, http.ErrServerClosed) {
			logger.Error(err, "Taking reports of progress has ended")
		}
	}()
	logger.Info("Taking reports of progress", "address", l.address)
	return l, nil
}

// count keeps the number of open connections.
func (l *Listener) count(state http.ConnState) int64 {
	switch state {
	case http.StateNew:
		return l.open.Add(1)
	case http.StateClosed:
		return l.open.Add(-1)
	}
	return l.open.Load()
}

// Address it listens on.
func (l *Listener) Address() string { return l.address }

// Stop takes no more reports and waits for those that are being answered.
func (l *Listener) Stop(ctx context.Context) {
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	if err := l.http.Shutdown(closing); err != nil {
		_ = l.http.Close() // connections that did not end by themselves
	}
	<-l.done
}

// connectionLog takes what net/http says about single connections, mostly failed
// handshakes. Any pod of the cluster can cause them.
type connectionLog struct{ logger klog.Logger }

func (l connectionLog) Write(line []byte) (int, error) {
	logger := l.logger.V(2)
	logger.Info("Connection for a report of progress", "message", strings.TrimSpace(string(line)))
	return len(line), nil
}
