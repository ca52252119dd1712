package jobset

import (
	"context"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/trainjob/controller/pkg/readiness"
	"github.com/trainjob/controller/pkg/trainjob"
)

// What JobSet and Kubernetes' Job controller may not create, and what the kubelet cannot
// mount, they tell in events alone.
const (
	// jobSetRefused ends the reasons of JobSet's events about a Job, a Service or a volume
	// claim that it could not create.
	jobSetRefused = "CreationFailed"
	// podRefused is the reason of the Job controller's events about pods.
	podRefused = "FailedCreate"
	// notMounted is that of the kubelet's events about volumes.
	notMounted = "FailedMount"
)

const (
	// eventsTTL is how long what was read of a namespace serves all its jobs.
	eventsTTL = 10 * time.Second
	// A namespace may hold any number of events: so many are read, a page at a time.
	eventsPerPage, maxEventPages = 500, 10
	// readTimeout is how long a worker may be held up by an API server that is slow.
	readTimeout = 5 * time.Second
)

// refusal is what the newest event about an object says.
type refusal struct {
	uid             types.UID
	reason, message string
	at              time.Time
}

// refusals are those of one namespace.
type refusals struct {
	// jobSets by UID.
	jobSets map[types.UID]refusal
	// jobs by their name without the index at its end, which is that of the JobSet and of
	// the replicatedJob, and by UID.
	jobs map[string]map[types.UID]refusal
	// mounts are those of volumes, by the UID of the pod.
	mounts map[types.UID]refusal
}

// refusalReader reads the events of a namespace that tell of refusals. The API server finds
// the events of one object by going through those of the whole namespace, so they are read
// once for all jobs in it that wait.
type refusalReader struct {
	events corev1client.EventsGetter
	clock  clock.PassiveClock
	ttl    time.Duration

	mu   sync.Mutex
	read map[string]*cachedEvents
}

// cachedEvents is what was read of a namespace, and when.
type cachedEvents struct {
	busy  chan struct{} // full while somebody reads, so that everybody waits for one answer
	at    time.Time
	found refusals
}

// of are the refusals of a namespace. What cannot be read now is read later: nothing
// depends on it but a message.
func (r *refusalReader) of(ctx context.Context, namespace string) refusals {
	known := r.cachedEvents(namespace)
	select {
	case known.busy <- struct{}{}:
	case <-ctx.Done():
		return refusals{}
	}
	defer func() { <-known.busy }()
	now := r.clock.Now()
	if age := now.Sub(known.at); !known.at.IsZero() && age >= 0 && age < r.ttl {
		return known.found
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	known.at, known.found = now, refusals{jobSets: map[types.UID]refusal{}, jobs: map[string]map[types.UID]refusal{}, mounts: map[types.UID]refusal{}}
	for _, selector := range []fields.Set{
		{"involvedObject.kind": "JobSet", "type": corev1.EventTypeWarning},
		{"involvedObject.kind": "Job", "reason": podRefused},
		{"involvedObject.kind": "Pod", "reason": notMounted},
	} {
		if err := r.list(ctx, namespace, selector.AsSelector().String(), &known.found); err != nil {
			klog.FromContext(ctx).V(2).Info("Cannot read the events of the namespace", "err", err)
		}
	}
	return known.found
}

// cachedEvents is the entry of a namespace. Those that are no longer of use go.
func (r *refusalReader) cachedEvents(namespace string) *cachedEvents {
	r.mu.Lock()
	defer r.mu.Unlock()
	if known, found := r.read[namespace]; found {
		return known
	}
	for other, known := range r.read {
		select {
		case known.busy <- struct{}{}:
			if r.clock.Since(known.at) > r.ttl {
				delete(r.read, other)
			}
			<-known.busy
		default: // it is in use
		}
	}
	if r.read == nil {
		r.read = map[string]*cachedEvents{}
	}
	known := &cachedEvents{busy: make(chan struct{}, 1)}
	r.read[namespace] = known
	return known
}

func (r *refusalReader) list(ctx context.Context, namespace, selector string, into *refusals) error {
	options := metav1.ListOptions{FieldSelector: selector, Limit: eventsPerPage}
	for range maxEventPages {
		page, err := r.events.Events(namespace).List(ctx, options)
		if err != nil {
			return err
		}
		for i := range page.Items {
			into.add(&page.Items[i])
		}
		if options.Continue = page.Continue; options.Continue == "" {
			break
		}
	}
	return nil
}

// add keeps what an event says if it is a refusal, and the newest of its object.
func (r *refusals) add(event *corev1.Event) {
	object := event.InvolvedObject
	refused := refusal{uid: object.UID, reason: event.Reason, message: event.Message, at: readiness.EventTime(event).Time}
	switch {
	case object.Kind == "JobSet" && strings.HasSuffix(event.Reason, jobSetRefused):
		newest(r.jobSets, refused)
	case object.Kind == "Job" && event.Reason == podRefused:
		stem := withoutIndex(object.Name)
		if r.jobs[stem] == nil {
			r.jobs[stem] = map[types.UID]refusal{}
		}
		newest(r.jobs[stem], refused)
	case object.Kind == "Pod" && event.Reason == notMounted:
		newest(r.mounts, refused)
	}
}

// newest keeps the latest refusal of each object.
func newest(all map[types.UID]refusal, refused refusal) {
	if refused.at.After(all[refused.uid].at) {
		refused.message = trainjob.Abridged(refused.message)
		all[refused.uid] = refused
	}
}

// withoutIndex is the name of a child Job without its number at the end.
func withoutIndex(job string) string {
	if at := strings.LastIndexByte(job, '-'); at >= 0 {
		return job[:at]
	}
	return job
}
