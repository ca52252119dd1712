package model

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes/scheme"
)

// Faults that can be injected into a request.
const (
	faultConflict          = "409"
	faultInternalError     = "500"
	faultUnavailable       = "503"
	faultTooManyRequests   = "429"
	faultDisconnect        = "disconnect"
	faultDisconnectedWrite = "disconnect after write"
	faultTimedOutWrite     = "timeout after write"
	faultSlowResponse      = "slow response"
)

var requestFaults = []string{
	faultConflict, faultInternalError, faultUnavailable, faultTooManyRequests,
	faultDisconnect, faultDisconnectedWrite, faultTimedOutWrite, faultSlowResponse,
}

const (
	// requestFaultPercent is the percentage of requests that fail while faults are injected.
	requestFaultPercent = 12
	// delayInterval is the minimum time between injected request delays, which last up to a second. This ensures that each
	// sync is delayed at most once and does not exceed maxSyncDuration.
	delayInterval = 3 * time.Second
)

var errDisconnected = errors.New("connection lost")

// network is the http.RoundTripper between one controller process and the server.
type network struct {
	sim  *simulation
	seed uint64
	// crashed is closed when the process crashes.
	crashed <-chan struct{}

	mu        sync.Mutex
	draws     map[string]uint64
	lastDelay time.Time
}

// random returns a random number generator derived from the seed, purpose and a per-purpose call counter, so the result does
// not depend on the order of unrelated calls.
func (n *network) random(purpose string) *rand.Rand {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.draws[purpose]++
	hash := fnv.New64a()
	fmt.Fprint(hash, n.seed, purpose, n.draws[purpose])
	return rand.New(rand.NewPCG(hash.Sum64(), n.seed))
}

// pickFault returns the fault to inject into a request, or "".
func (n *network) pickFault(random *rand.Rand, method string) string {
	if !n.sim.inFaultPeriod() || random.IntN(100) >= requestFaultPercent {
		return ""
	}

	fault := pick(random, requestFaults...)
	switch fault {
	case faultConflict, faultDisconnectedWrite, faultTimedOutWrite:
		if method == http.MethodGet {
			fault = faultDisconnect
		}
	case faultTooManyRequests, faultSlowResponse:
		n.mu.Lock()
		defer n.mu.Unlock()
		if time.Since(n.lastDelay) < delayInterval {
			return ""
		}
		n.lastDelay = time.Now()
	}

	n.sim.count(fault)
	return fault
}

// statusWriteFault returns the fault with which all status writes currently fail, or "".
func (s *simulation) statusWriteFault() string {
	switch {
	case s.inOutage(outageRejected):
		return faultInternalError
	case s.inOutage(outageUnavailable), s.statusOutage && s.elapsed() < faultPeriod:
		return faultUnavailable
	}

	return ""
}

// sleep waits for delay. It returns false if the process crashes or the request is canceled first.
func (n *network) sleep(ctx context.Context, delay time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-n.crashed:
		return false
	case <-time.After(delay):
		return true
	}
}

// RoundTrip delivers a request to the server, with latency and faults.
func (n *network) RoundTrip(request *http.Request) (*http.Response, error) {
	var body []byte
	if request.Body != nil {
		defer request.Body.Close()
		var err error
		if body, err = io.ReadAll(request.Body); err != nil {
			return nil, err
		}
	}

	if request.Header.Get("Content-Type") == runtime.ContentTypeProtobuf && len(body) > 0 {
		decoded, _, err := scheme.Codecs.UniversalDeserializer().Decode(body, nil, nil)
		must(err)
		body = toJSON(decoded)
	}

	ctx := request.Context()
	query := request.URL.Query()
	purpose := strings.Join([]string{request.UserAgent(), request.Method, request.URL.Path, query.Get("fieldSelector")}, " ")

	random := n.random(purpose)
	if !n.sleep(ctx, time.Millisecond+randomDuration(random, 20*time.Millisecond)) {
		return nil, errDisconnected
	}

	if strings.HasSuffix(request.URL.Path, "/tokenreviews") {
		var review authenticationv1.TokenReview
		must(json.Unmarshal(body, &review))
		return respond(http.StatusCreated, reviewToken(&review)), nil
	}

	k, subresource := parsePath(request.URL.Path)
	for subresource == "status" && n.sim.statusWritesStalled.Load() {
		if !n.sleep(ctx, 100*time.Millisecond) {
			return nil, errDisconnected
		}
	}

	fault := n.pickFault(random, request.Method)
	if outage := n.sim.statusWriteFault(); subresource == "status" && outage != "" {
		fault = outage
	}

	switch fault {
	case faultConflict:
		return respondError(apierrors.NewConflict(k.groupResource(), k.name, errors.New("injected"))), nil
	case faultInternalError:
		return respondError(apierrors.NewInternalError(errors.New("injected"))), nil
	case faultUnavailable:
		return respondError(apierrors.NewServiceUnavailable("injected")), nil
	case faultTooManyRequests:
		response := respondError(apierrors.NewTooManyRequests("injected", 1))
		response.Header.Set("Retry-After", "1")
		return response, nil
	case faultDisconnect:
		return nil, errDisconnected
	}

	if query.Get("watch") != "" {
		return n.watch(request, k.resource, purpose, random), nil
	}

	response := n.serve(request, k, subresource, body)
	latency := time.Millisecond + randomDuration(random, 10*time.Millisecond)
	switch fault {
	case faultDisconnectedWrite:
		return nil, errDisconnected
	case faultTimedOutWrite:
		response = respondError(apierrors.NewTimeoutError("injected", 0))
	case faultSlowResponse:
		latency += randomDuration(random, time.Second)
	}

	if !n.sleep(ctx, latency) {
		return nil, errDisconnected
	}

	return response, nil
}

// parsePath parses /api/VERSION or /apis/GROUP/VERSION, followed by
// [/namespaces/NAMESPACE]/RESOURCE[/NAME[/SUBRESOURCE]].
func parsePath(path string) (k key, subresource string) {
	parts := strings.Split(strings.Trim(path, "/"), "/")
	if parts[0] == "api" {
		parts = parts[2:]
	} else {
		parts = parts[3:]
	}

	if parts[0] == "namespaces" {
		parts = parts[2:]
	}

	parts = append(parts, "", "")
	if _, served := kinds[parts[0]]; !served {
		panic("unsupported resource " + path)
	}

	return key{resource: parts[0], name: parts[1]}, parts[2]
}

// serve handles any request other than a watch.
func (n *network) serve(request *http.Request, k key, subresource string, body []byte) *http.Response {
	server := n.sim.server
	sent := &object{}
	if request.Method == http.MethodPost || request.Method == http.MethodPut {
		must(json.Unmarshal(body, &sent.Object))
		k.name = sent.GetName()
	}

	if k.resource == events && request.Method != http.MethodGet {
		// The controller does not read its own Events, so they are not stored. An Event's name starts with that of its TrainJob.
		k.name, _, _ = strings.Cut(k.name, ".")
		n.sim.checker.onRequest(request.Method, k)
		return respond(http.StatusOK, corev1.Event{})
	}

	actor := actorProgress
	if request.UserAgent() != actorProgress {
		actor = actorController
		n.sim.checker.onRequest(request.Method, k)
	}

	var result *object
	var err error
	switch request.Method {
	case http.MethodGet:
		if k.name == "" {
			return n.list(request, k.resource)
		}
		if result = server.get(k); result == nil {
			err = apierrors.NewNotFound(k.groupResource(), k.name)
		} else if subresource == "log" {
			return respondLog(server.pod(result))
		}
	case http.MethodPost:
		result, err = server.create(actor, k, sent)
	case http.MethodPut:
		result, err = server.update(actor, k, subresource, func(o *object) { *o = *sent })
	case http.MethodPatch:
		result, err = server.patch(actor, k, subresource, types.PatchType(request.Header.Get("Content-Type")), body)
	case http.MethodDelete:
		var options metav1.DeleteOptions
		must(json.Unmarshal(body, &options))
		if err = server.delete(actor, k, options); err == nil {
			return respond(http.StatusOK, metav1.Status{Status: metav1.StatusSuccess})
		}
	}
	if err != nil {
		return respondError(err)
	}

	return respond(http.StatusOK, result.Object)
}

func (n *network) list(request *http.Request, resource string) *http.Response {
	objects, version := n.sim.server.list(resource)
	if resource == pods && !strings.Contains(request.URL.Path, "/namespaces/") {
		// An informer lists if its streaming list has failed. That shows no more of the order of changes than initial events do.
		n.sim.checker.onWatchEvent(pods, watch.Bookmark, nil, nil)
	}

	if resource == jobs {
		n.sim.checker.onJobsListed(request.URL.Query().Get("labelSelector"))
	}

	selected := matcherForRequest(request)
	items := []any{}
	for _, o := range objects {
		if selected(o) {
			items = append(items, o.Object)
		}
	}
	return respond(http.StatusOK, map[string]any{
		"apiVersion": kinds[resource].APIVersion,
		"kind":       kinds[resource].Kind + "List",
		"metadata":   map[string]any{"resourceVersion": fmt.Sprint(version)},
		"items":      items,
	})
}

// matcherForRequest returns a function that reports whether an object is not nil and matches the request's
// label and field selectors.
func matcherForRequest(request *http.Request) func(*object) bool {
	labelSelector, err := labels.Parse(request.URL.Query().Get("labelSelector"))
	must(err)

	fieldSelector := fields.ParseSelectorOrDie(request.URL.Query().Get("fieldSelector"))
	return func(o *object) bool {
		if o == nil {
			return false
		}
		values := fields.Set{}
		for _, requirement := range fieldSelector.Requirements() {
			values[requirement.Field], _, _ = unstructured.NestedString(o.Object, strings.Split(requirement.Field, ".")...)
		}
		return fieldSelector.Matches(values) && labelSelector.Matches(labels.Set(o.GetLabels()))
	}
}

func respond(code int, body any) *http.Response {
	return newResponse(code, io.NopCloser(bytes.NewReader(toJSON(body))))
}

// respondLog returns a log that ends with the container's exception, if it had one.
func respondLog(pod *corev1.Pod) *http.Response {
	message := getExit(pod).Message
	lastLine := message[strings.LastIndexByte(message, '\n')+1:]

	return newResponse(http.StatusOK, io.NopCloser(strings.NewReader("step 1\n"+lastLine)))
}

func respondError(err error) *http.Response {
	var apiErr apierrors.APIStatus
	if !errors.As(err, &apiErr) {
		panic(err)
	}
	status := apiErr.Status()
	status.TypeMeta = metav1.TypeMeta{APIVersion: "v1", Kind: "Status"}
	return respond(int(status.Code), status)
}

func newResponse(code int, body io.ReadCloser) *http.Response {
	return &http.Response{StatusCode: code, Header: http.Header{"Content-Type": {"application/json"}}, Body: body}
}

// watch streams a resource's events in order. Each event is delayed separately, so the watches for
// different resources lag independently.
func (n *network) watch(request *http.Request, resource, purpose string, random *rand.Rand) *http.Response {
	ctx := request.Context()
	query := request.URL.Query()
	selected := matcherForRequest(request)
	server := n.sim.server

	version, _ := strconv.ParseInt(query.Get("resourceVersion"), 10, 64) // Zero if the parameter is not set.
	if version > 0 && n.sim.inFaultPeriod() && oneIn(random, 3) {
		n.sim.count("watch expired")
		return respondError(apierrors.NewResourceExpired("injected"))
	}

	reader, writer := io.Pipe()
	send := func(eventType watch.EventType, before, o *object) {
		for n.isStalled(resource) {
			if !n.sleep(ctx, 100*time.Millisecond) {
				return
			}
		}

		// This fails only if the client has stopped the watch, in which case the request also ends.
		if _, err := writer.Write(toJSON(map[string]any{"type": eventType, "object": o.Object})); err == nil {
			n.sim.checker.onWatchEvent(resource, eventType, before, o)
		}
	}

	go func() {
		defer writer.Close()

		isStreamingList := query.Get("sendInitialEvents") == "true"
		if isStreamingList || !query.Has("resourceVersion") {
			var objects []*object
			objects, version = server.list(resource)
			for _, o := range objects {
				if selected(o) {
					send(watch.Added, nil, o)
				}
			}
		}
		if isStreamingList {
			send(watch.Bookmark, nil, newInitialEventsEndBookmark(resource, version))
		}

		for {
			changed := server.nextChange(resource)
			for _, c := range server.changesSince(resource, version) {
				version = c.version
				eventType, visible := getEventType(selected(c.before), selected(c.after))
				if !visible {
					continue
				}
				if !n.delayEvent(ctx, n.random("event "+purpose)) {
					return
				}
				send(eventType, c.before, c.object())
			}

			select {
			case <-ctx.Done():
				return
			case <-n.crashed:
				return
			case <-changed:
			}
		}
	}()

	return newResponse(http.StatusOK, reader)
}

func (n *network) isStalled(resource string) bool {
	_, stalled := n.sim.stalledWatches.Load(resource)
	return stalled
}

// delayEvent waits until a watch event is due. It returns false if the watch ends instead.
func (n *network) delayEvent(ctx context.Context, random *rand.Rand) bool {
	delay := randomDuration(random, 30*time.Millisecond)
	if n.sim.inFaultPeriod() && oneIn(random, 10) {
		n.sim.count("watch delayed")
		delay += randomDuration(random, 15*time.Second)
	}

	if !n.sleep(ctx, delay) {
		return false
	}
	if n.sim.inFaultPeriod() && oneIn(random, 25) {
		n.sim.count("watch disconnected")
		return false
	}

	return true
}

// getEventType returns the watch event type for a change, based on whether the object matches the watch's selectors.
func getEventType(matchedBefore, matchesAfter bool) (eventType watch.EventType, visible bool) {
	switch {
	case matchedBefore && matchesAfter:
		return watch.Modified, true
	case matchesAfter:
		return watch.Added, true
	}
	return watch.Deleted, matchedBefore
}

// newInitialEventsEndBookmark returns the bookmark that follows a watch's initial events.
func newInitialEventsEndBookmark(resource string, version int64) *object {
	o := &object{}
	o.SetAPIVersion(kinds[resource].APIVersion)
	o.SetKind(kinds[resource].Kind)
	o.SetResourceVersion(fmt.Sprint(version))
	o.SetAnnotations(map[string]string{metav1.InitialEventsAnnotationKey: "true"})
	return o
}
