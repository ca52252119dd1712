package httpserver

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
)

// listener limits the number of open connections. When the limit is exceeded, it closes the least
// recently used connection of the client that has the most. Unlike netutil.LimitListener, it never
// blocks other clients.
type listener struct {
	net.Listener
	limit        int
	bytesPerSlot int

	mu      sync.Mutex
	used    int
	clients map[string]*client
}

// client holds the open connections from one IP address, least recently used first.
type client struct {
	address string
	used    int
	conns   []*conn
}

// conn is an accepted connection. The listener's mutex guards its mutable fields.
type conn struct {
	net.Conn
	listener *listener
	// client is nil after the connection is released.
	client *client
	// cancel cancels the connection's requests, so that handlers stop waiting when it is closed.
	cancel context.CancelFunc
	// slots is 1, unless ReadBody or WriteBody holds a large body.
	slots int
}

// Accept implements net.Listener. The returned connection may already have been closed to enforce the limit.
func (l *listener) Accept() (net.Conn, error) {
	accepted, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}

	address := hostFromAddress(accepted.RemoteAddr().String())

	l.mu.Lock()
	if l.clients[address] == nil {
		l.clients[address] = &client{address: address}
	}
	c := &conn{Conn: accepted, listener: l, client: l.clients[address], cancel: func() {}}
	c.client.conns = append(c.client.conns, c)
	l.mu.Unlock()

	l.addSlots(c, 1)
	return c, nil
}

// addSlots adds n slots to c, and closes connections until the total is within the limit. If no
// client uses more slots than the client of c, that client loses a connection, so a new client does
// not interrupt another's only request.
func (l *listener) addSlots(c *conn, n int) {
	l.mu.Lock()
	defer l.mu.Unlock()

	own := c.client
	if own == nil {
		return
	}

	c.slots += n
	own.used += n
	l.used += n

	for l.used > l.limit {
		largest := own
		for _, candidate := range l.clients {
			if candidate.used > largest.used {
				largest = candidate
			}
		}

		victim := largest.conns[0]
		l.release(victim)
		go victim.Conn.Close() // Close waits for the connection's reader, which may not be scheduled for a while.
	}
}

// release frees the slots of c and cancels its requests. The caller must hold the mutex.
func (l *listener) release(c *conn) {
	if c.client == nil {
		return
	}

	l.used -= c.slots
	c.client.used -= c.slots
	c.client.remove(c)

	if len(c.client.conns) == 0 {
		delete(l.clients, c.client.address)
	}

	c.client = nil
	c.cancel()
}

func (c *client) remove(target *conn) {
	c.conns = slices.DeleteFunc(c.conns, func(other *conn) bool { return other == target })
}

// startRequest marks the connection of r as recently used. It reports whether the connection can be
// kept alive after the response. The last quarter of the slots is reserved for new connections.
func (l *listener) startRequest(r *http.Request) (keepAlive bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if c := r.Context().Value(connKey{}).(*conn); c.client != nil {
		c.client.remove(c)
		c.client.conns = append(c.client.conns, c)
	}
	return l.used <= l.limit/4*3
}

type connKey struct{}

// connContext implements http.Server.ConnContext.
func (l *listener) connContext(ctx context.Context, accepted net.Conn) context.Context {
	if secure, ok := accepted.(*tls.Conn); ok {
		accepted = secure.NetConn()
	}
	c := accepted.(*conn)

	l.mu.Lock()
	defer l.mu.Unlock()

	ctx, c.cancel = context.WithCancel(ctx)
	return context.WithValue(ctx, connKey{}, c)
}

// ReadBody reads the body of request r, or returns an *http.MaxBytesError if it exceeds limit bytes.
// The part that has arrived counts toward Options.MaxConnections until release is called, which
// the caller must do even after an error.
func ReadBody(w http.ResponseWriter, r *http.Request, limit int64) (body []byte, release func(), err error) {
	counted := 0
	count := func(size int) {
		if c, ok := r.Context().Value(connKey{}).(*conn); ok {
			slots := size / c.listener.bytesPerSlot
			c.listener.addSlots(c, slots-counted)
			counted = slots
		}
	}
	release = func() { count(0) }

	// A growing buffer would allocate several times the size that is counted.
	const chunkSize = 16 << 10
	var chunks [][]byte
	reader := http.MaxBytesReader(w, r.Body, limit)
	for size := 0; ; {
		if size == len(chunks)*chunkSize {
			chunks = append(chunks, make([]byte, chunkSize))
		}

		n, err := reader.Read(chunks[len(chunks)-1][size%chunkSize:])
		size += n
		count(size)
		if errors.Is(err, io.EOF) {
			return bytes.Join(chunks, nil)[:size], release, nil
		}
		if err != nil {
			return nil, release, err
		}
	}
}

// WriteBody writes the response body for request r. Until the client has read it, the body counts
// toward Options.MaxConnections. Use it for responses that can be large.
func WriteBody(w http.ResponseWriter, r *http.Request, body []byte) {
	if c, ok := r.Context().Value(connKey{}).(*conn); ok {
		slots := len(body) / c.listener.bytesPerSlot
		c.listener.addSlots(c, slots)
		defer c.listener.addSlots(c, -slots)
	}
	_, _ = w.Write(body) // fails only if the connection is closed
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
