package httpserver

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	certutil "k8s.io/client-go/util/cert"
)

// testMaxConnections must stay within testMemoryLimit with the default header limit.
const testMaxConnections, testMemoryLimit = 24, 8 << 20

var insecureTLSConfig = &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}}

// startTLS starts a server without timeouts, so that only the connection limit closes connections.
// Requests for /wait block until they are canceled.
func startTLS(t *testing.T) *Server {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := certutil.NewSelfSignedCACert(certutil.Config{CommonName: "test"}, key)
	if err != nil {
		t.Fatal(err)
	}
	pair := tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: key}
	server, err := Start(t.Context(), &http.Server{
		Addr:      "127.0.0.1:0",
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{pair}},
		Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/wait" {
				<-r.Context().Done()
				runtime.KeepAlive(r)
			}
		}),
	}, Options{MaxConnections: testMaxConnections})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Stop(t.Context()) })
	return server
}

// dialFrom opens a connection from the given loopback address.
func dialFrom(t *testing.T, from string, server *Server) net.Conn {
	t.Helper()
	if from != "127.0.0.1" && runtime.GOOS != "linux" {
		t.Skip("requires more than one loopback address")
	}
	c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).Dial("tcp", server.Address())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// expectResponse sends a request on a new connection and expects it to succeed.
func expectResponse(t *testing.T, c net.Conn) {
	t.Helper()
	secure := tls.Client(c, insecureTLSConfig)
	fmt.Fprint(secure, "GET / HTTP/1.0\r\n\r\n")
	if response, err := io.ReadAll(secure); !bytes.Contains(response, []byte("200 OK")) {
		t.Errorf("got response %q (error %v), want 200", response, err)
	}
}

func memoryInUse() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

func TestConnectionFlood(t *testing.T) {
	// Four TLS records that contain an incomplete 64 KiB ClientHello.
	hello := bytes.Repeat(append([]byte{22, 3, 1, 0x3f, 0xf0}, make([]byte, 0x3ff0)...), 4)
	copy(hello[5:], []byte{1, 0, 0xff, 0xff})
	var headers strings.Builder
	for i := int64(0); headers.Len() < 8000; i++ {
		headers.WriteString(strconv.FormatInt(i, 36) + ":\n")
	}
	send := func(request string) func(net.Conn) {
		return func(c net.Conn) { fmt.Fprint(tls.Client(c, insecureTLSConfig), request, headers.String()) }
	}
	for name, tc := range map[string]struct {
		connections int
		attack      func(net.Conn)
	}{
		"idle connections":      {connections: 500, attack: func(net.Conn) {}},
		"incomplete handshakes": {connections: 300, attack: func(c net.Conn) { c.Write(hello) }},
		"incomplete headers":    {connections: 100, attack: send("GET / HTTP/1.1\r\n")},
		"pipelined headers":     {connections: 100, attack: send("GET / HTTP/1.1\r\nHost: x\r\n\r\nGET / HTTP/1.1\r\n")},
		"blocked handlers": {connections: 100, attack: func(c net.Conn) {
			fmt.Fprintf(tls.Client(c, insecureTLSConfig), "GET /wait HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n%s\r\n", &headers)
		}},
	} {
		for source, addresses := range map[string]int{"one address": 1, "ten addresses": 10} {
			t.Run(name+" from "+source, func(t *testing.T) {
				server := startTLS(t)
				before, goroutines := memoryInUse(), runtime.NumGoroutine()
				slowClient := dialFrom(t, "127.0.1.1", server)
				for i := range tc.connections {
					tc.attack(dialFrom(t, fmt.Sprint("127.0.0.", 2+i%addresses), server))
				}
				expectResponse(t, slowClient)
				expectResponse(t, dialFrom(t, "127.0.1.2", server))
				var used, open int
				err := wait.PollUntilContextTimeout(t.Context(), 50*time.Millisecond, 30*time.Second, false, func(context.Context) (bool, error) {
					used, open = memoryInUse()-before, runtime.NumGoroutine()-goroutines
					return used < testMemoryLimit && open <= 2*testMaxConnections, nil
				})
				if err != nil {
					t.Errorf("got %d bytes and %d goroutines, want at most %d and %d", used, open, testMemoryLimit, 2*testMaxConnections)
				}
				t.Logf("memory usage: %d KiB, goroutines: %d", used>>10, open)
			})
		}
	}
}

// Behind a proxy or NAT, legitimate clients can share an IP address with a client that floods the server.
func TestConnectionFloodSharedIP(t *testing.T) {
	server := startTLS(t)
	for range 2 * testMaxConnections {
		dialFrom(t, "127.0.0.1", server)
	}
	expectResponse(t, dialFrom(t, "127.0.0.1", server))
}

// In-flight requests must still complete when the server is overloaded by many clients that each
// have one connection.
func TestOverloadRejectsNewConnections(t *testing.T) {
	server := startTLS(t)
	var conns []net.Conn
	for i := range testMaxConnections + 1 {
		conns = append(conns, dialFrom(t, fmt.Sprintf("127.1.%d.%d", i/200, 1+i%200), server))
	}
	last := conns[len(conns)-1]
	last.SetDeadline(time.Now().Add(30 * time.Second))
	if _, err := last.Read(make([]byte, 1)); err != io.EOF { //nolint:errorlint // Read returns io.EOF unwrapped.
		t.Errorf("Read() error = %v, want EOF for a connection that exceeds the limit", err)
	}
}

// serverSideConn wraps a client's connection so that it reports the remote address that the server sees.
type serverSideConn struct{ net.Conn }

func (c serverSideConn) RemoteAddr() net.Addr { return c.LocalAddr() }

func TestHandshakeRateLimit(t *testing.T) {
	server := startTLS(t)
	handshake := func(c net.Conn) error {
		_, err := server.http.TLSConfig.GetConfigForClient(&tls.ClientHelloInfo{Conn: c})
		return err
	}
	flooder := serverSideConn{dialFrom(t, "127.0.0.2", server)}
	allowed := 0
	for allowed < 100*handshakeBurst && handshake(flooder) == nil {
		allowed++
	}
	if allowed < handshakeBurst || allowed == 100*handshakeBurst {
		t.Errorf("got %d handshakes before the first rejection, want about %d", allowed, handshakeBurst)
	}
	expectResponse(t, dialFrom(t, "127.0.0.1", server))
}

func TestReadBodyCountsTowardLimit(t *testing.T) {
	const slot = 10_000
	l := &listener{limit: 10, bytesPerSlot: slot, clients: map[string]*client{}}
	read := func(address string, slots int) (*http.Request, func()) {
		pipe, _ := net.Pipe()
		c := &conn{Conn: pipe, listener: l, client: &client{address: address}}
		c.client.conns, l.clients[address] = []*conn{c}, c.client

		sent := bytes.Repeat([]byte("0123456789"), slots*slot/10)
		r := httptest.NewRequestWithContext(l.connContext(t.Context(), c), http.MethodPost, "/", bytes.NewReader(sent))
		body, release, err := ReadBody(httptest.NewRecorder(), r, 10*slot)
		if err != nil || !bytes.Equal(body, sent) {
			t.Fatalf("got %d bytes and error %v, want the %d bytes that were sent", len(body), err, len(sent))
		}
		return r, release
	}

	large, releaseLarge := read("a", 8)
	small, releaseSmall := read("b", 3)
	if large.Context().Err() == nil || small.Context().Err() != nil || l.used != 3 {
		t.Errorf("got %d slots in use, want only the larger request to be canceled", l.used)
	}

	releaseLarge()
	releaseSmall()
	if l.used != 0 {
		t.Errorf("got %d slots in use after the release, want 0", l.used)
	}
}
