package harness

import (
	"io"
	"net/http"
	"path"
	"sync"
	"testing"

	"k8s.io/client-go/rest"
)

// WatchHolder stands between a client and the API server and can hold back what watches of
// a resource tell, while everything else goes through: a cache that lags behind.
type WatchHolder struct {
	*APIProxy

	mu   sync.Mutex
	held map[string]chan struct{} // by resource, closed when it is let go
}

// NewWatchHolder listens at a free loopback address until the test ends.
func NewWatchHolder(t *testing.T, api *rest.Config) *WatchHolder {
	t.Helper()
	h := &WatchHolder{held: map[string]chan struct{}{}}
	h.APIProxy = NewAPIProxy(t, api, h.wrap)
	t.Cleanup(h.releaseAll)
	return h
}

// Hold keeps back what watches of a resource, such as "jobsets", tell from now on.
func (h *WatchHolder) Hold(resource string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.held[resource] == nil {
		h.held[resource] = make(chan struct{})
	}
}

// Release lets them tell what was kept back, and all that follows.
func (h *WatchHolder) Release(resource string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if gate := h.held[resource]; gate != nil {
		close(gate)
		delete(h.held, resource)
	}
}

func (h *WatchHolder) releaseAll() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for resource, gate := range h.held {
		close(gate)
		delete(h.held, resource)
	}
}

// wait returns when nothing of the resource is kept back.
func (h *WatchHolder) wait(resource string) {
	h.mu.Lock()
	gate := h.held[resource]
	h.mu.Unlock()
	if gate != nil {
		<-gate
	}
}

// wrap makes the answer to a watch wait while its resource is held.
func (h *WatchHolder) wrap(next http.RoundTripper) http.RoundTripper {
	return RoundTripperFunc(func(request *http.Request) (*http.Response, error) {
		response, err := next.RoundTrip(request)
		if err != nil || request.URL.Query().Get("watch") == "" {
			return response, err
		}
		resource := path.Base(request.URL.Path)
		response.Body = &gatedBody{ReadCloser: response.Body, wait: func() { h.wait(resource) }}
		return response, nil
	})
}

// gatedBody passes on what it has read when it may.
type gatedBody struct {
	io.ReadCloser
	wait func()
}

func (b *gatedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.wait()
	return n, err
}
