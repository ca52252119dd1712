package model

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/watch"
)

// controller is who writes, to the server. A call is late if the API server has told the
// client to repeat it later: what has become known meanwhile cannot stop it.
const (
	controller = "controller"
	late       = "controller, late"
)

// link is the network between one life of the controller and the server.
type link struct {
	server *server
	seed   uint64
	// failing is the share of calls that fail, in percent, as long as it does.
	failing func() int
	dead    atomic.Bool
	died    chan struct{}
	// delivered is called when a watch has delivered an object.
	delivered func(resource string, c change)

	mu    sync.Mutex
	times map[string]int       // how often each call was made
	again map[string]time.Time // when a call was asked to come again later
	// faults that happened, by kind.
	faults map[string]int
}

// draw is a number that depends on the seed, on what is drawn for, and on how often it was.
func (l *link) draw(what string) uint64 {
	l.mu.Lock()
	l.times[what]++
	n := l.times[what]
	l.mu.Unlock()
	h := fnv.New64a()
	fmt.Fprint(h, l.seed, what, n)
	x := h.Sum64()
	x ^= x >> 33 // mix, for the low bits are used
	x *= 0xff51afd7ed558ccd
	return x ^ x>>33
}

func (l *link) fault(kind string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.faults[kind]++
}

// callOf tells calls apart that two controllers make at the same moment.
func callOf(request *http.Request) string {
	return request.UserAgent() + " " + request.Method + " " + request.URL.Path
}

// failures of calls: the first five before the call is done.
var failures = []string{"409", "500", "503", "429", "cut before", "cut after the write", "timeout after the write"}

var errCut = errors.New("connection cut")

// RoundTrip carries a request to the server, late, and fails as it is drawn.
func (l *link) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Body != nil {
		defer request.Body.Close()
	}
	chance := l.draw(callOf(request))
	// A moment of its own for each call, so that a seed is a sequence.
	l.sleep(request.Context(), time.Millisecond+time.Duration(chance%20_000_003)*time.Nanosecond)
	fails := int(chance/7%100) < l.failing()
	kind := int(chance / 1009 % 8)
	if fails && kind < 5 {
		return l.before(request, kind)
	}
	if l.dead.Load() {
		return nil, errCut
	}
	if request.URL.Query().Get("watch") != "" {
		return l.watch(request, chance)
	}
	response, err := l.serve(request)
	if fails && request.Method != http.MethodGet && kind < 7 {
		l.fault(failures[kind])
		if kind == 5 {
			return nil, errCut
		}
		return status(request, http.StatusGatewayTimeout, metav1.StatusReasonTimeout, "injected"), nil
	}
	if fails {
		l.fault("slow")
		l.sleep(request.Context(), time.Duration(chance/13%1000)*time.Millisecond)
	}
	l.sleep(request.Context(), time.Millisecond+time.Duration(chance/11%10_000_019)*time.Nanosecond)
	if l.dead.Load() {
		return nil, errCut
	}
	return response, err
}

// before is a failure of a call that is not done.
func (l *link) before(request *http.Request, kind int) (*http.Response, error) {
	if kind == 0 && request.Method == http.MethodGet {
		kind = 4 // a read has no conflict
	}
	l.fault(failures[kind])
	switch kind {
	case 0:
		return status(request, http.StatusConflict, metav1.StatusReasonConflict, "injected"), nil
	case 1:
		return status(request, http.StatusInternalServerError, metav1.StatusReasonInternalError, "injected"), nil
	case 2:
		return status(request, http.StatusServiceUnavailable, metav1.StatusReasonServiceUnavailable, "injected"), nil
	case 3:
		response := status(request, http.StatusTooManyRequests, metav1.StatusReasonTooManyRequests, "injected")
		response.Header.Set("Retry-After", "1")
		l.mu.Lock()
		l.again[callOf(request)] = time.Now()
		l.mu.Unlock()
		return response, nil
	}
	return nil, errCut
}

func (l *link) sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-l.died:
	case <-time.After(d):
	}
}

// address reads a path: …/namespaces/NAMESPACE/RESOURCE/NAME/SUBRESOURCE or …/VERSION/RESOURCE/NAME.
func address(urlPath string) (k key, subresource string) {
	parts := strings.Split(strings.Trim(urlPath, "/"), "/")
	if parts[0] == "api" {
		parts = parts[2:]
	} else {
		parts = parts[3:]
	}
	if parts[0] == "namespaces" && len(parts) > 2 {
		k.namespace, parts = parts[1], parts[2:]
	}
	k.resource = parts[0]
	if len(parts) > 1 {
		k.name = parts[1]
	}
	if len(parts) > 2 {
		subresource = parts[2]
	}
	return k, subresource
}

// serve does what a request asks for.
func (l *link) serve(request *http.Request) (*http.Response, error) {
	k, subresource := address(request.URL.Path)
	known, found := kinds[k.resource]
	if !found {
		return status(request, http.StatusNotFound, metav1.StatusReasonNotFound, "no such resource"), nil
	}
	var body []byte
	if request.Body != nil {
		var err error
		if body, err = io.ReadAll(request.Body); err != nil {
			return nil, err
		}
	}
	sent := &unstructured.Unstructured{}
	by := controller
	l.mu.Lock()
	if at, ok := l.again[callOf(request)]; ok && time.Since(at) < 1200*time.Millisecond {
		by = late
	}
	l.mu.Unlock()
	var answer any
	var err error
	switch request.Method {
	case http.MethodGet:
		if k.name == "" {
			return l.list(request, k)
		}
		answer, err = l.server.get(k)
	case http.MethodPost:
		if err = utiljson.Unmarshal(body, &sent.Object); err == nil {
			k.name = sent.GetName()
			sent.SetAPIVersion(known.apiVersion)
			sent.SetKind(known.kind)
			answer, err = l.server.create(by, k, sent)
		}
	case http.MethodPut:
		if err = utiljson.Unmarshal(body, &sent.Object); err == nil {
			answer, err = l.server.update(by, k, subresource, func(*unstructured.Unstructured) (*unstructured.Unstructured, error) { return sent, nil })
		}
	case http.MethodPatch:
		answer, err = l.server.patch(by, k, subresource, types.PatchType(request.Header.Get("Content-Type")), body)
	case http.MethodDelete:
		var options metav1.DeleteOptions
		if err = json.Unmarshal(body, &options); err == nil {
			answer, err = metav1.Status{Status: metav1.StatusSuccess}, l.server.delete(by, k, options)
		}
	}
	var refused *refusal
	if errors.As(err, &refused) {
		return status(request, refused.code, refused.reason, refused.text), nil
	}
	if err != nil {
		return nil, err
	}
	if o, ok := answer.(*unstructured.Unstructured); ok {
		answer = o.Object
	}
	return respond(request, http.StatusOK, answer), nil
}

func (l *link) list(request *http.Request, k key) (*http.Response, error) {
	selector, err := labels.Parse(request.URL.Query().Get("labelSelector"))
	if err != nil {
		return nil, err
	}
	objects, version := l.server.list(k.resource, k.namespace, selector)
	items := []any{}
	for _, o := range objects {
		items = append(items, o.Object)
	}
	return respond(request, http.StatusOK, map[string]any{
		"apiVersion": kinds[k.resource].apiVersion, "kind": kinds[k.resource].kind + "List",
		"metadata": map[string]any{"resourceVersion": fmt.Sprint(version)}, "items": items,
	}), nil
}

func respond(request *http.Request, code int, value any) *http.Response {
	body := text(value)
	return &http.Response{
		StatusCode: code, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Request: request,
		Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(strings.NewReader(body)), ContentLength: int64(len(body)),
	}
}

func status(request *http.Request, code int, reason metav1.StatusReason, message string) *http.Response {
	k, _ := address(request.URL.Path)
	return respond(request, code, metav1.Status{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Status"}, Status: metav1.StatusFailure, Code: int32(code), Reason: reason, Message: message,
		Details: &metav1.StatusDetails{Name: k.name, Kind: k.resource},
	})
}

// watch tells what has changed since a version, each change late by a time of its own, until
// it is cut. What it tells of one resource is in order, of several it is not.
func (l *link) watch(request *http.Request, chance uint64) (*http.Response, error) {
	query := request.URL.Query()
	k, _ := address(request.URL.Path)
	selector, err := labels.Parse(query.Get("labelSelector"))
	if err != nil {
		return nil, err
	}
	version, _ := strconv.ParseInt(query.Get("resourceVersion"), 10, 64) // empty is from now on
	if version > 0 && l.failing() > 0 && chance/17%3 == 0 {
		l.fault("watch too old")
		return status(request, http.StatusGone, metav1.StatusReasonExpired, "injected"), nil
	}
	reader, writer := io.Pipe()
	out := json.NewEncoder(writer)
	go func() {
		defer writer.Close()
		if query.Get("sendInitialEvents") == "true" {
			objects, now := l.server.list(k.resource, k.namespace, selector)
			for _, o := range objects {
				if out.Encode(event(watch.Added, o)) != nil {
					return
				}
				l.delivered(k.resource, change{kind: watch.Added, now: o})
			}
			if out.Encode(l.initialEnd(k.resource, now)) != nil {
				return
			}
			version = now
		}
		l.tell(request, k.resource, selector, version, out)
	}()
	return &http.Response{
		StatusCode: http.StatusOK, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Request: request,
		Header: http.Header{"Content-Type": {"application/json"}}, Body: reader, ContentLength: -1,
	}, nil
}

func event(kind watch.EventType, o *unstructured.Unstructured) any {
	return map[string]any{"type": string(kind), "object": o.Object}
}

// initialEnd is the bookmark after the objects that a watch begins with.
func (l *link) initialEnd(resource string, version int64) any {
	o := &unstructured.Unstructured{Object: map[string]any{}}
	o.SetAPIVersion(kinds[resource].apiVersion)
	o.SetKind(kinds[resource].kind)
	o.SetResourceVersion(fmt.Sprint(version))
	o.SetAnnotations(map[string]string{metav1.InitialEventsAnnotationKey: "true"})
	return event(watch.Bookmark, o)
}

func (l *link) tell(request *http.Request, resource string, selector labels.Selector, version int64, out *json.Encoder) {
	for {
		changes, news := l.server.since(resource, version)
		for _, c := range changes {
			chance := l.draw("watch " + resource)
			late := time.Duration(chance % 30_000_001) // to 30 ms
			if l.failing() > 0 && chance/31%10 == 0 {
				l.fault("event delayed")
				late += time.Duration(chance/37%15000) * time.Millisecond
			}
			l.sleep(request.Context(), late)
			if l.dead.Load() || request.Context().Err() != nil {
				return
			}
			if l.failing() > 0 && chance/41%25 == 0 {
				l.fault("watch cut")
				return
			}
			version = c.version
			kind, ok := seen(c, selector)
			if !ok {
				continue
			}
			if out.Encode(event(kind, c.now)) != nil {
				return
			}
			l.delivered(resource, c)
		}
		if len(changes) > 0 {
			continue
		}
		select {
		case <-request.Context().Done():
			return
		case <-l.died:
			return
		case <-news:
		}
	}
}

// seen is what a watch with a selector sees of a change.
func seen(c change, selector labels.Selector) (watch.EventType, bool) {
	now := c.kind != watch.Deleted && selector.Matches(labels.Set(c.now.GetLabels()))
	was := c.was != nil && selector.Matches(labels.Set(c.was.GetLabels()))
	switch {
	case now && was:
		return watch.Modified, true
	case now:
		return watch.Added, true
	case was:
		return watch.Deleted, true
	}
	return "", false
}
