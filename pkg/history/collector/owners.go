package collector

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/trainjob/controller/pkg/history/metrics"
)

// objectKey identifies an object. UIDs in labels, owner references and events are user-controlled,
// so references are never resolved across namespaces.
type objectKey struct {
	namespace string
	uid       types.UID
}

func keyForObject(object metav1.Object) objectKey {
	return objectKey{namespace: object.GetNamespace(), uid: object.GetUID()}
}

// ownerIndex maps a TrainJob or one of its descendants to the UID of the TrainJob. Entries are kept
// for ownerGracePeriod after the object is deleted, because final pod updates and events can arrive
// late. A lookup for an unknown object is deferred until that object is added to the index.
type ownerIndex struct {
	jobs map[objectKey]*ownerEntry
	// waiting holds the deferred lookups, keyed by the object that has not been observed yet.
	waiting map[objectKey]*deferredLookups
	counts  map[lookupGroup]int // number of deferred lookups
}

// requester identifies the object or container log that triggered an owner lookup.
type requester struct {
	id    string
	event bool
}

// lookupGroup is a set of deferred lookups that share a limit. Lookups for events have a separate
// limit, so that they cannot starve lookups for other objects.
type lookupGroup struct {
	namespace string
	events    bool
}

type ownerEntry struct {
	job       types.UID
	deletedAt time.Time // zero while the object exists
	// commands is set only for a TrainJob.
	commands commandEnds
	// wasStopped is true for a pod that was terminating before it exited.
	wasStopped bool
}

type deferredLookups struct {
	since time.Time
	// callbacks holds only the most recent callback for each requester, to avoid retaining old
	// versions of an object.
	callbacks map[requester]func(job types.UID)
}

const (
	// ownerGracePeriod is how long deleted entries and deferred lookups are retained.
	ownerGracePeriod = 5 * time.Minute
	// maxDeferredLookups limits the number of deferred lookups per namespace, excluding event lookups.
	maxDeferredLookups = 10_000
	// maxDeferredEvents limits the number of deferred event lookups per namespace. Most of these
	// events are warnings for unrelated pods, and each uses up to about 4.5 KiB.
	maxDeferredEvents = 1000
)

func newOwnerIndex() *ownerIndex {
	return &ownerIndex{
		jobs:    map[objectKey]*ownerEntry{},
		waiting: map[objectKey]*deferredLookups{},
		counts:  map[lookupGroup]int{},
	}
}

// add records that object belongs to job and runs the lookups that were waiting for object.
func (idx *ownerIndex) add(object objectKey, job types.UID) {
	if m := idx.jobs[object]; m != nil {
		m.deletedAt = time.Time{}
		return
	}

	idx.jobs[object] = &ownerEntry{job: job}
	if o := idx.waiting[object]; o != nil {
		idx.forget(object)
		for _, notify := range o.callbacks {
			notify(job)
		}
	}
}

// resolve calls notify with the TrainJob that object belongs to, either immediately or once it is known. A
// deferred lookup replaces any previous lookup from the same requester.
func (idx *ownerIndex) resolve(object objectKey, from requester, now time.Time, notify func(job types.UID)) {
	if m := idx.jobs[object]; m != nil {
		notify(m.job)
		return
	}

	o := idx.waiting[object]
	if o == nil {
		o = &deferredLookups{since: now, callbacks: map[requester]func(types.UID){}}
	}

	if o.callbacks[from] == nil {
		group := lookupGroup{namespace: object.namespace, events: from.event}
		limit := maxDeferredLookups
		if from.event {
			limit = maxDeferredEvents
		}

		if idx.counts[group] >= limit {
			metrics.Dropped.WithLabelValues(object.namespace, metrics.ReasonMemoryLimit).Inc()
			return
		}

		idx.counts[group]++
	}

	o.callbacks[from] = notify
	idx.waiting[object] = o
}

// forget removes the lookups that are waiting for object.
func (idx *ownerIndex) forget(object objectKey) {
	lookups := idx.waiting[object]
	if lookups == nil {
		return
	}

	for from := range lookups.callbacks {
		group := lookupGroup{namespace: object.namespace, events: from.event}
		idx.counts[group]--
		if idx.counts[group] == 0 {
			delete(idx.counts, group)
		}
	}
	delete(idx.waiting, object)
}

func (idx *ownerIndex) markDeleted(object objectKey, now time.Time) {
	if m := idx.jobs[object]; m != nil {
		m.deletedAt = now
	}
}

// expire removes deleted entries and deferred lookups that are older than ownerGracePeriod.
func (idx *ownerIndex) expire(now time.Time) {
	for object, m := range idx.jobs {
		if !m.deletedAt.IsZero() && now.Sub(m.deletedAt) > ownerGracePeriod {
			delete(idx.jobs, object)
		}
	}

	for object, o := range idx.waiting {
		if now.Sub(o.since) > ownerGracePeriod {
			idx.forget(object)
		}
	}
}
