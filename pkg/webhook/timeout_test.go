package webhook

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// dialInMemory serves h with the webhook server's timeouts, on a network that works with a fake clock.
func dialInMemory(t *testing.T, h http.Handler) net.Conn {
	t.Helper()
	server := httptest.NewTestServer(t, nil)
	server.Config = new(Server).newHTTPServer(h)
	connection, err := server.Client().Transport.(*http.Transport).DialContext(t.Context(), "tcp", "example.com:80")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = connection.Close() })
	return connection
}

func reviewHeader(timeout time.Duration, length int) string {
	return fmt.Sprintf("POST /x?timeout=%s HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n",
		timeout, length)
}

func TestSlowRequestIsServed(t *testing.T) {
	const apiServerIdleTimeout = 90 * time.Second
	large := strings.Repeat(" ", 2*maxSmallBodyBytes) + minimalReview
	cases := map[string]struct {
		body string
		// timeout is the timeoutSeconds of the webhook configuration.
		timeout time.Duration
		// unused is the time from the connection to its first request.
		unused time.Duration
		// pause is the time before the last byte of the body.
		pause time.Duration
		// busy is the time for which another request holds the only review slot.
		busy time.Duration
	}{
		"spare connection is used soon": {body: minimalReview, timeout: 5 * time.Second, unused: 2990 * time.Millisecond, pause: time.Second},
		"spare connection is used late": {body: minimalReview, timeout: 5 * time.Second, unused: apiServerIdleTimeout, pause: time.Second},
		"slow small body":               {body: minimalReview, timeout: 5 * time.Second, pause: 4 * time.Second},
		"slow large body":               {body: large, timeout: 5 * time.Second, pause: 4 * time.Second},
		"slow body with a long timeout": {body: large, timeout: 30 * time.Second, unused: 29 * time.Second, pause: 29 * time.Second},
		"long wait for a review slot":   {body: minimalReview, timeout: 30 * time.Second, busy: 29 * time.Second},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newTestHandler(allowAll)
				release, _ := h.reviewSem.Acquire(t.Context(), "other client")
				time.AfterFunc(tc.busy, release)
				connection := dialInMemory(t, h)

				// If a write fails, so does reading the response.
				last := len(tc.body) - 1
				time.Sleep(tc.unused)
				_, _ = io.WriteString(connection, reviewHeader(tc.timeout, len(tc.body))+tc.body[:last])
				time.Sleep(tc.pause)
				_, _ = io.WriteString(connection, tc.body[last:])

				response, err := http.ReadResponse(bufio.NewReader(connection), nil)
				if err != nil {
					t.Fatal(err)
				}
				defer response.Body.Close()
				if body, _ := io.ReadAll(response.Body); !strings.Contains(string(body), `"allowed":true`) {
					t.Errorf("got status %s and %q, want the request to be allowed", response.Status, body)
				}
			})
		})
	}
}

func TestStalledConnectionIsClosed(t *testing.T) {
	cases := map[string]struct {
		sent string
		want time.Duration
	}{
		"no request":       {want: 3 * time.Minute},
		"small body":       {sent: reviewHeader(5*time.Second, 1000) + "{", want: 5 * time.Second},
		"large body":       {sent: reviewHeader(5*time.Second, maxBodyBytes) + strings.Repeat(" ", 2*maxSmallBodyBytes), want: 5 * time.Second},
		"timeout too long": {sent: reviewHeader(time.Hour, 1000) + "{", want: 30 * time.Second},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newTestHandler(allowAll)
				connection := dialInMemory(t, h)
				start := time.Now()
				if _, err := io.WriteString(connection, tc.sent); err != nil {
					t.Fatal(err)
				}
				_, _ = io.Copy(io.Discard, connection)
				if got := time.Since(start).Truncate(time.Second); got != tc.want {
					t.Errorf("the connection was closed after %v, want %v", got, tc.want)
				}
				if n := h.largeBodySem.Len(); n != 0 {
					t.Errorf("got %d large body slots in use, want 0", n)
				}
			})
		})
	}
}
