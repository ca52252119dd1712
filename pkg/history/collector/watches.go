package collector

import (
	"io"
	"net/http"
	"path"
	"slices"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"github.com/trainjob/controller/pkg/history/timeline"
)

const (
	// minWatchAge is how long a watch must be open to count. The API server accepts a watch whose
	// resourceVersion has expired, and then closes it.
	minWatchAge = 2 * time.Second
	// maxRenewal is the longest time between two watches that is not a gap. The API server ends a healthy
	// watch every few minutes, and the next one continues from the same resourceVersion.
	maxRenewal = 5 * time.Second
	// maxReplay is how long a watch that continues after a gap can take to deliver the changes of that gap.
	maxReplay = 10 * time.Second

	trainJobsResource = "trainjobs"
)

// watchedResources are the resources from which timelines are drawn.
var watchedResources = []string{trainJobsResource, "jobsets", "pods"}

// Watches tracks whether the informers receive changes. It does so in the transport, because an
// informer reports neither the end of a watch nor its recovery. It is safe for concurrent use.
type Watches struct {
	clock clock.PassiveClock

	mu sync.Mutex
	// opened holds the start of each open watch, by resource.
	opened map[string]time.Time
	// closed is when a watch last ended while all were working.
	closed time.Time
	// gap is the last gap. Its End advances until all watches are open again.
	gap timeline.Gap
	// listed is when the TrainJobs were last listed.
	listed time.Time
	// replayed is the last gap after which the watch of TrainJobs continued without a list.
	replayed timeline.Gap
}

// NewWatches returns a Watches without open watches.
func NewWatches(clock clock.PassiveClock) *Watches {
	return &Watches{clock: clock, opened: map[string]time.Time{}}
}

// Wrap returns a transport that reports its requests to w. Pass it to rest.Config.Wrap.
func (w *Watches) Wrap(next http.RoundTripper) http.RoundTripper {
	return &watchTransport{watches: w, next: next}
}

// period returns the latest time span without a gap. until is not after since if there is none yet.
func (w *Watches) period() (since, until time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.areWorking() {
		return w.gap.End, w.clock.Now()
	}
	return w.gap.End, w.closed
}

// lastGap returns the gap in which an object disappeared, given the time at which a list showed that.
func (w *Watches) lastGap(found time.Time) timeline.Gap {
	w.mu.Lock()
	defer w.mu.Unlock()
	return timeline.Gap{Start: w.gap.Start, End: found}
}

// replayedGap returns the gap from which a change of a TrainJob that arrives now can be, if there is one.
func (w *Watches) replayedGap() (_ timeline.Gap, found bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	now := w.clock.Now()
	return timeline.Gap{Start: w.replayed.Start, End: now}, now.Sub(w.replayed.End) <= maxReplay
}

// recordLoss records that changes until now have been missed.
func (w *Watches) recordLoss() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.gap = timeline.Gap{Start: w.closed, End: w.clock.Now()}
}

func (w *Watches) onList(resource string) {
	w.recordLoss()

	w.mu.Lock()
	defer w.mu.Unlock()
	if resource == trainJobsResource {
		w.listed = w.clock.Now()
	}
}

func (w *Watches) onOpen(resource string) {
	w.mu.Lock()
	defer w.mu.Unlock()

	now := w.clock.Now()
	w.opened[resource] = now
	if now.Sub(w.closed) <= maxRenewal {
		return
	}

	w.gap = timeline.Gap{Start: w.closed, End: now}
	if resource == trainJobsResource && !w.closed.IsZero() && now.Sub(w.listed) > maxRenewal {
		w.replayed = w.gap
	}
}

func (w *Watches) onClose(resource string) {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.areWorking() {
		w.closed = w.clock.Now()
	}
	delete(w.opened, resource)
}

// areWorking reports whether all watches deliver changes. The caller must hold w.mu.
func (w *Watches) areWorking() bool {
	isFirst := w.closed.IsZero() // The first watches follow a list, so they cannot have expired.
	for _, opened := range w.opened {
		if !isFirst && w.clock.Since(opened) < minWatchAge {
			return false
		}
	}
	return len(w.opened) == len(watchedResources)
}

type watchTransport struct {
	watches *Watches
	next    http.RoundTripper
}

func (t *watchTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(request)
	resource := path.Base(request.URL.Path)
	if err != nil || response.StatusCode != http.StatusOK || !slices.Contains(watchedResources, resource) {
		return response, err
	}

	// An informer lists only if it cannot continue its watch, and then misses the changes in between.
	query := request.URL.Query()
	isWatch := query.Get("watch") == "true"
	if !isWatch || query.Get("sendInitialEvents") == "true" {
		t.watches.onList(resource)
	}
	if isWatch {
		t.watches.onOpen(resource)
		response.Body = &watchBody{ReadCloser: response.Body, onClose: sync.OnceFunc(func() { t.watches.onClose(resource) })}
	}

	return response, nil
}

// WrappedRoundTripper implements apimachinery's net.RoundTripperWrapper.
func (t *watchTransport) WrappedRoundTripper() http.RoundTripper { return t.next }

type watchBody struct {
	io.ReadCloser
	onClose func()
}

func (b *watchBody) Close() error {
	b.onClose()
	return b.ReadCloser.Close()
}
