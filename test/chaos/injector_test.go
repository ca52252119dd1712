package chaos

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/test/harness"
)

// call is a kind of request: "patch trainjobs/status".
type call struct {
	verb, resource, namespace string
}

func (c call) String() string { return c.verb + " " + c.resource }

func (c call) writes() bool { return c.verb != "get" && c.verb != "list" && c.verb != "watch" }

var verbs = map[string]string{
	http.MethodPost: "create", http.MethodPut: "update", http.MethodPatch: "patch", http.MethodDelete: "delete", http.MethodGet: "get",
}

// callOf reads a request's method and path: …/namespaces/NAMESPACE/RESOURCE/NAME/SUBRESOURCE,
// or for all namespaces …/VERSION/RESOURCE.
func callOf(request *http.Request) call {
	c := call{verb: verbs[request.Method]}
	parts := strings.Split(strings.Trim(request.URL.Path, "/"), "/")
	for i, part := range parts {
		if part == "namespaces" && i+2 < len(parts) {
			c.namespace, parts = parts[i+1], parts[i+2:]
			break
		}
	}
	if c.namespace == "" {
		c.resource = parts[len(parts)-1]
	} else {
		c.resource = parts[0]
		if len(parts) > 2 {
			c.resource += "/" + parts[2]
		}
	}
	switch {
	case request.URL.Query().Get("watch") != "":
		c.verb = "watch"
	case c.verb == "get" && (len(parts) == 1 || c.namespace == ""):
		c.verb = "list"
	}
	return c
}

// fault is a way in which a call can fail.
type fault struct {
	name string
	// ofReads too, or only of writes.
	ofReads bool
	// answer is what becomes of the request. An error cuts the connection.
	answer func(i *injector, request *http.Request, next http.RoundTripper) (*http.Response, error)
}

var errCut = errors.New("cut off by the test")

var faults = []fault{
	{"409 Conflict", false, refused(http.StatusConflict, metav1.StatusReasonConflict)},
	{"429 with Retry-After", true, refused(http.StatusTooManyRequests, metav1.StatusReasonTooManyRequests)},
	{"500", true, refused(http.StatusInternalServerError, metav1.StatusReasonInternalError)},
	{"503", true, refused(http.StatusServiceUnavailable, metav1.StatusReasonServiceUnavailable)},
	{"cut off before it is done", true, func(*injector, *http.Request, http.RoundTripper) (*http.Response, error) { return nil, errCut }},
	{"cut off after it was done", false, func(_ *injector, request *http.Request, next http.RoundTripper) (*http.Response, error) {
		return nil, errors.Join(done(request, next), errCut)
	}},
	{"timeout after it was done", false, func(i *injector, request *http.Request, next http.RoundTripper) (*http.Response, error) {
		if err := done(request, next); err != nil {
			return nil, err
		}
		return refused(http.StatusGatewayTimeout, metav1.StatusReasonTimeout)(i, request, next)
	}},
	{"slow", true, func(_ *injector, request *http.Request, next http.RoundTripper) (*http.Response, error) {
		select {
		case <-request.Context().Done():
		case <-time.After(2 * time.Second):
		}
		return next.RoundTrip(request)
	}},
}

var deaths = []fault{
	{"the controller dies before it is done", false, func(i *injector, _ *http.Request, _ http.RoundTripper) (*http.Response, error) {
		i.kill()
		return nil, errCut
	}},
	{"the controller dies after it was done", false, func(i *injector, request *http.Request, next http.RoundTripper) (*http.Response, error) {
		err := done(request, next)
		i.kill()
		return nil, errors.Join(err, errCut)
	}},
}

// done has a request carried out, and keeps the answer from the client.
func done(request *http.Request, next http.RoundTripper) error {
	response, err := next.RoundTrip(request)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, response.Body)
	return errors.Join(err, response.Body.Close())
}

// refused answers in the API server's stead.
func refused(code int, reason metav1.StatusReason) func(*injector, *http.Request, http.RoundTripper) (*http.Response, error) {
	return func(_ *injector, request *http.Request, _ http.RoundTripper) (*http.Response, error) {
		status := metav1.Status{
			TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Status"}, Status: metav1.StatusFailure,
			Code: int32(code), Reason: reason, Message: "injected by the test",
		}
		body, err := json.Marshal(status)
		if err != nil {
			return nil, err
		}
		response := &http.Response{
			StatusCode: code, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Request: request,
			Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(bytes.NewReader(body)), ContentLength: int64(len(body)),
		}
		if code == http.StatusTooManyRequests {
			response.Header.Set("Retry-After", "1")
		}
		return response, nil
	}
}

// plan is a fault of the nth call of a kind in a namespace, counted from one.
type plan struct {
	call  call
	nth   int
	fault fault
}

func (p plan) String() string {
	return fmt.Sprintf("%s, the %d. time: %s", p.call, p.nth, p.fault.name)
}

// injector stands between the controller and the API server. In each namespace it counts
// the calls, and lets that of a plan fail.
type injector struct {
	// kill ends the controller.
	kill    func()
	watches atomic.Int64

	mu      sync.Mutex
	plans   map[string]plan
	reached map[string]bool
	seen    map[string]map[call]int
	// stale: watches that continue from somewhere are told that it is too long ago.
	stale bool
	told  int
}

func newInjector() *injector {
	return &injector{plans: map[string]plan{}, reached: map[string]bool{}, seen: map[string]map[call]int{}}
}

func (i *injector) proxy(t *testing.T) *harness.APIProxy {
	t.Helper()
	return harness.NewAPIProxy(t, env.Config, func(next http.RoundTripper) http.RoundTripper {
		return harness.RoundTripperFunc(func(request *http.Request) (*http.Response, error) {
			if fault, planned := i.note(request); planned {
				// A done call stays done whatever the client does meanwhile.
				return fault.answer(i, request.WithContext(context.WithoutCancel(request.Context())), next)
			}
			response, err := next.RoundTrip(request)
			if err == nil && request.URL.Query().Get("watch") != "" {
				i.watches.Add(1)
				response.Body = &counted{ReadCloser: response.Body, closed: func() { i.watches.Add(-1) }}
			}
			return response, err
		})
	})
}

// counted is a body that tells when it is closed.
type counted struct {
	io.ReadCloser
	once   sync.Once
	closed func()
}

func (c *counted) Close() error {
	c.once.Do(c.closed)
	return c.ReadCloser.Close()
}

// openWatches is how many there are now.
func (i *injector) openWatches() int64 { return i.watches.Load() }

// forget what was counted of a namespace.
func (i *injector) forget(namespace string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	delete(i.seen, namespace)
}

var tooOld = fault{"410 too old", true, refused(http.StatusGone, metav1.StatusReasonExpired)}

// note counts a request, and says what it is to come to if that is planned.
func (i *injector) note(request *http.Request) (fault, bool) {
	c := callOf(request)
	i.mu.Lock()
	defer i.mu.Unlock()
	if c.verb == "watch" && i.stale && request.URL.Query().Get("resourceVersion") != "" {
		i.told++
		return tooOld, true
	}
	if c.namespace == "" || c.verb == "watch" {
		return fault{}, false
	}
	if i.seen[c.namespace] == nil {
		i.seen[c.namespace] = map[call]int{}
	}
	i.seen[c.namespace][c]++
	p, planned := i.plans[c.namespace]
	if planned && p.call.String() == c.String() && p.nth == i.seen[c.namespace][c] {
		i.reached[c.namespace] = true
		return p.fault, true
	}
	return fault{}, false
}

// plan has a fault happen in a namespace.
func (i *injector) plan(namespace string, p plan) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.plans[namespace] = p
}

// calls of a namespace so far.
func (i *injector) calls(namespace string) map[call]int {
	i.mu.Lock()
	defer i.mu.Unlock()
	counts := map[call]int{}
	for c, n := range i.seen[namespace] {
		counts[call{verb: c.verb, resource: c.resource}] = n
	}
	return counts
}

func (i *injector) happened(namespace string) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.reached[namespace]
}

// setStale has watches refused as too old, or no longer.
func (i *injector) setStale(stale bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.stale, i.told = stale, 0
}

// refusedWatches counts those refused since.
func (i *injector) refusedWatches() int {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.told
}
