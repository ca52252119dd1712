package httpserver

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"time"
)

// Parameters for estimating a connection's worst-case memory usage. The estimate for a progress report is about 100 KiB.
const (
	// baseCost covers the goroutine and the buffers of an open connection.
	baseCost = 32 << 10
	// headerMemoryFactor is the worst-case memory usage per request byte, which occurs with very short headers.
	headerMemoryFactor = 20
	// extraHeaderBytes is the number of bytes that net/http reads beyond MaxHeaderBytes.
	extraHeaderBytes = 4 << 10
	// maxBufferedBytes is the size of the largest TLS handshake message. Handlers must bound larger bodies themselves.
	maxBufferedBytes = 256 << 10
)

// minClientBytes is the amount of memory that a client can use before the server may close its existing connections. If
// the server is overloaded by many clients below this threshold, it rejects new requests so that in-flight requests can
// finish.
const minClientBytes = 256 << 10

// listener bounds the estimated memory usage of its connections. When the limit is exceeded, it closes connections from
// the client with the highest usage. Unlike a listener that stops accepting connections, it never blocks other clients.
type listener struct {
	net.Listener
	limit          int
	maxHeaderBytes int

	mu      sync.Mutex
	used    int
	clients map[string]*client
}

// client holds the open connections from one IP address.
type client struct {
	address string
	used    int
	conns   map[*conn]struct{}
}

// conn is an accepted connection. The listener's mutex guards its mutable fields.
type conn struct {
	net.Conn
	listener *listener
	// client is nil after the connection is released.
	client *client
	// cancel cancels the connection's requests, so that handlers stop waiting when it is closed.
	cancel context.CancelFunc
	// since is the time at which the connection was accepted or last became idle. received is the number of bytes read after that.
	since    time.Time
	received int
	// cost is the connection's estimated memory usage: the largest request received so far (buffers never shrink),
	// plus the response that WriteBody is sending.
	cost int
}

// Accept implements net.Listener. The returned connection may already have been closed to enforce the memory limit.
func (l *listener) Accept() (net.Conn, error) {
	accepted, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	address := hostFromAddress(accepted.RemoteAddr().String())
	l.mu.Lock()
	if l.clients[address] == nil {
		l.clients[address] = &client{address: address, conns: map[*conn]struct{}{}}
	}
	c := &conn{Conn: accepted, listener: l, client: l.clients[address], cancel: func() {}, since: time.Now()}
	c.client.conns[c] = struct{}{}
	l.mu.Unlock()
	l.charge(c, 0)
	return c, nil
}

// charge updates the estimated memory usage of c after it has received n bytes.
func (l *listener) charge(c *conn, n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.received = min(c.received+n, maxBufferedBytes)
	cost := baseCost + headerMemoryFactor*min(c.received, l.maxHeaderBytes+extraHeaderBytes) + 2*c.received
	l.grow(c, max(cost-c.cost, 0))
}

// grow adds n bytes to the memory usage of c, and closes connections until the total is within the limit. The caller
// must hold the mutex.
func (l *listener) grow(c *conn, n int) {
	if c.client == nil {
		return
	}
	c.cost += n
	c.client.used += n
	l.used += n
	for l.used > l.limit {
		victim := l.selectConnToClose(c)
		l.release(victim)
		go victim.Conn.Close() // Close waits for the connection's reader, which may not be scheduled for a while.
	}
}

// selectConnToClose selects a connection to close when the limit is exceeded. It finds the client with the highest
// memory usage, scores its connections by memory usage multiplied by age, and returns the one with the highest score.
// If no client exceeds minClientBytes, it returns current, the connection that caused the limit to be exceeded.
func (l *listener) selectConnToClose(current *conn) *conn {
	largest := &client{}
	for _, candidate := range l.clients {
		if candidate.used > largest.used {
			largest = candidate
		}
	}
	if largest.used <= minClientBytes {
		return current
	}
	now := time.Now()
	var victim *conn
	var highest float64
	for c := range largest.conns {
		if score := float64(c.cost) * now.Sub(c.since).Seconds(); victim == nil || score > highest {
			victim, highest = c, score
		}
	}
	return victim
}

// release stops accounting for c and cancels its requests. The caller must hold the mutex.
func (l *listener) release(c *conn) {
	if c.client == nil {
		return
	}
	l.used -= c.cost
	c.client.used -= c.cost
	delete(c.client.conns, c)
	if len(c.client.conns) == 0 {
		delete(l.clients, c.client.address)
	}
	c.client = nil
	c.cancel()
}

// isNearLimit reports whether memory usage is above 75% of the limit. The remainder is reserved for new connections.
func (l *listener) isNearLimit() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.used > l.limit/4*3
}

// connContext implements http.Server.ConnContext.
func (l *listener) connContext(ctx context.Context, c net.Conn) context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	ctx, unwrap(c).cancel = context.WithCancel(ctx)
	return context.WithValue(ctx, connKey{}, unwrap(c))
}

type connKey struct{}

// WriteBody writes the response body for request r. Until the client has read it, the body counts toward
// Options.ConnectionMemory. Use it for responses that can be large.
func WriteBody(w http.ResponseWriter, r *http.Request, body []byte) {
	if c, ok := r.Context().Value(connKey{}).(*conn); ok {
		grow := func(n int) {
			c.listener.mu.Lock()
			defer c.listener.mu.Unlock()
			c.listener.grow(c, n)
		}
		grow(len(body))
		defer grow(-len(body))
	}
	_, _ = w.Write(body) // fails only if the connection is closed
}

// connState implements http.Server.ConnState.
func (l *listener) connState(c net.Conn, state http.ConnState) {
	if state == http.StateIdle {
		l.mu.Lock()
		defer l.mu.Unlock()
		idle := unwrap(c)
		idle.since, idle.received = time.Now(), 0
	}
}

func unwrap(c net.Conn) *conn {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	return c.(*conn)
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.listener.charge(c, n)
	return n, err
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.listener.mu.Lock()
	c.listener.release(c)
	c.listener.mu.Unlock()
	return c.Conn.Close()
}

// CloseWrite lets net/http deliver an error response before it closes a connection with unread data.
func (c *conn) CloseWrite() error { return c.Conn.(*net.TCPConn).CloseWrite() }
