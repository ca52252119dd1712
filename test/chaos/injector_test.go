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

// faults are in the order of how long they hold up the Events behind one that they strike.
var faults = []fault{
	{"409 Conflict", false, refused(http.StatusConflict, metav1.StatusReasonConflict)},
	{"500", true, refused(http.StatusInternalServerError, metav1.StatusReasonInternalError)},
	{"503", true, refused(http.StatusServiceUnavailable, metav1.StatusReasonServiceUnavailable)},
	{"timeout after it was done", false, func(i *injector, request *http.Request, next http.RoundTripper) (*http.Response, error) {
		if err := done(request, next); err != nil {
			return nil, err
		}
		return refused(http.StatusGatewayTimeout, metav1.StatusReasonTimeout)(i, request, next)
	}},
	{"watch cut", true, func(i *injector, request *http.Request, next http.RoundTripper) (*http.Response, error) {
		for end := time.Now().Add(patience); !i.cutWatch(callOf(request)) && time.Now().Before(end); {
			time.Sleep(50 * time.Millisecond)
		}
		return next.RoundTrip(request)
	}},
	{"429 with Retry-After", true, refused(http.StatusTooManyRequests, metav1.StatusReasonTooManyRequests)},
	{"slow answer", true, func(_ *injector, request *http.Request, next http.RoundTripper) (*http.Response, error) {
		defer time.Sleep(2 * time.Second) // the watch tells of a write before its answer does
		return next.RoundTrip(request)
	}},
	{"cut off before it is done", true, func(*injector, *http.Request, http.RoundTripper) (*http.Response, error) { return nil, errCut }},
	{"cut off after it was done", false, func(_ *injector, request *http.Request, next http.RoundTripper) (*http.Response, error) {
		return nil, errors.Join(done(request, next), errCut)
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
	kill func()
	// gate holds all calls back while it is locked.
	gate sync.RWMutex

	mu sync.Mutex
	// plans that are still to happen, by namespace. Their nth counts down.
	plans   map[string]*plan
	watches map[*stream]bool
	// lastEvent is when the controller last sent one.
	lastEvent time.Time
	// stale: watches that continue from somewhere are told that it is too long ago.
	stale       bool
	expirations int
}

func newInjector(kill func()) *injector {
	return &injector{kill: kill, plans: map[string]*plan{}, watches: map[*stream]bool{}}
}

// wrap puts the injector in front of the API server.
func (i *injector) wrap(next http.RoundTripper) http.RoundTripper {
	return harness.RoundTripperFunc(func(request *http.Request) (*http.Response, error) {
		i.gate.RLock()
		c := callOf(request)
		i.gate.RUnlock()
		if c.writes() {
			// Of a write whose client has left, the audit log would not say whether it was done.
			request = request.WithContext(context.WithoutCancel(request.Context()))
		}
		if fault, planned := i.note(request); planned {
			return fault.answer(i, request, next)
		}
		response, err := next.RoundTrip(request)
		if err == nil && c.verb == "watch" {
			s := &stream{ReadCloser: response.Body, of: i, resource: c.resource, opened: time.Now()}
			i.mu.Lock()
			defer i.mu.Unlock()
			i.watches[s], response.Body = true, s
		}
		return response, err
	})
}

// stream is the body of an open watch.
type stream struct {
	io.ReadCloser
	of       *injector
	resource string
	opened   time.Time
	cut      atomic.Bool
}

func (s *stream) Read(p []byte) (int, error) {
	n, err := s.ReadCloser.Read(p)
	if s.cut.Load() {
		return 0, io.EOF
	}
	return n, err
}

func (s *stream) Close() error {
	s.of.mu.Lock()
	defer s.of.mu.Unlock()
	delete(s.of.watches, s)
	return s.ReadCloser.Close()
}

// cutWatch ends the watch that would tell of a call, or else that of TrainJobs. It leaves one
// that is only a second old, after which client-go backs off for up to a minute.
func (i *injector) cutWatch(c call) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	var found *stream
	for s := range i.watches {
		if s.resource == c.resource || found == nil && s.resource == trainJobs.Resource {
			found = s
		}
	}
	if found == nil || time.Since(found.opened) < 1100*time.Millisecond || found.cut.Swap(true) {
		return false
	}
	_ = found.ReadCloser.Close() // only to wake its reader
	return true
}

// openWatches is how many there are now.
func (i *injector) openWatches() int {
	i.mu.Lock()
	defer i.mu.Unlock()
	return len(i.watches)
}

// hold keeps all calls waiting until release is called.
func (i *injector) hold() (release func()) {
	i.gate.Lock()
	return sync.OnceFunc(i.gate.Unlock)
}

var tooOld = fault{"410 too old", true, refused(http.StatusGone, metav1.StatusReasonExpired)}

// note counts a request, and says what it is to come to if that is planned.
func (i *injector) note(request *http.Request) (fault, bool) {
	c := callOf(request)
	i.mu.Lock()
	defer i.mu.Unlock()
	if c.verb == "watch" && i.stale && request.URL.Query().Get("resourceVersion") != "" {
		i.expirations++
		return tooOld, true
	}
	if c.resource == "events" && c.writes() {
		i.lastEvent = time.Now()
	}
	p := i.plans[c.namespace]
	if p == nil || p.call.String() != c.String() {
		return fault{}, false
	}
	if p.nth--; p.nth > 0 {
		return fault{}, false
	}
	delete(i.plans, c.namespace)
	return p.fault, true
}

// plan has a fault happen in a namespace.
func (i *injector) plan(namespace string, p plan) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.plans[namespace] = &p
}

// cancel drops the plan of a namespace, and says whether it had happened.
func (i *injector) cancel(namespace string) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	defer delete(i.plans, namespace)
	return i.plans[namespace] == nil
}

// awaitsEvent says whether an Event may still come for which a fault is planned. Events are
// sent one by one, with a pause of up to ten seconds after a broken connection.
func (i *injector) awaitsEvent() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, p := range i.plans {
		if p.call.resource == "events" {
			return time.Since(i.lastEvent) < 11*time.Second
		}
	}
	return false
}

// setStale has watches refused as too old, or no longer.
func (i *injector) setStale(stale bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.stale, i.expirations = stale, 0
}

// refusedWatches counts those refused since.
func (i *injector) refusedWatches() int {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.expirations
}
