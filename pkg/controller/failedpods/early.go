package failedpods

import (
	"slices"
	"sync"
	"time"

	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// maxEarlyFailures and maxEarlyFailureAge limit earlyFailures. The previous leader has recorded the
// older ones.
const (
	maxEarlyFailures   = 1000
	maxEarlyFailureAge = 5 * time.Minute
)

// earlyFailures holds the failed pods that the informer delivers before the controller runs: while
// the other caches sync, or while this replica waits for the Lease. It is safe for concurrent use.
type earlyFailures struct {
	clock clock.PassiveClock

	mu      sync.Mutex
	entries []earlyFailure
	drained bool
}

type earlyFailure struct {
	pod          *podinfo.Pod
	inWatchOrder bool
	seen         time.Time
}

// watchEarlyFailures collects the versions of pods in the order in which they arrive. That order
// shows whether a user deleted a pod before its peers failed.
func watchEarlyFailures(pods cache.TypedSharedIndexInformer[*podinfo.Pod], clock clock.PassiveClock) *earlyFailures {
	e := &earlyFailures{clock: clock}
	_, err := pods.AddTypedEventHandler(cache.TypedResourceEventHandlerDetailedFuncs[*podinfo.Pod]{
		AddFunc: func(pod *podinfo.Pod, isInInitialList bool) {
			e.add(earlyFailure{pod: pod, inWatchOrder: !isInInitialList})
		},
		UpdateFunc: func(old, pod *podinfo.Pod) {
			e.add(earlyFailure{pod: old}) // The limit may have dropped it, and now it leaves the cache.
			e.add(earlyFailure{pod: pod, inWatchOrder: true})
		},
		DeleteFunc: func(deleted cache.DeletedObject[*podinfo.Pod]) { e.add(earlyFailure{pod: deleted.OptionalObj}) },
	})
	utilruntime.HandleError(err) // This fails only during shutdown.

	return e
}

func (e *earlyFailures) add(entry earlyFailure) {
	if entry.pod == nil || entry.pod.Failure == nil {
		return
	}

	e.mu.Lock()
	defer e.mu.Unlock()

	if e.drained {
		return
	}

	// A pod that failed long ago is deleted only now, so its entry must not expire yet.
	entry.seen = e.clock.Now()
	for i, other := range e.entries {
		if other.pod.UID == entry.pod.UID && !FailureHasChanged(other.pod, entry.pod) {
			e.entries[i].seen = entry.seen
			return
		}
	}

	e.entries = append(e.entries, entry)
	e.entries = slices.Delete(e.entries, 0, max(len(e.entries)-maxEarlyFailures, 0))
}

// drain passes the recent pods to keep, and stops collecting. A concurrent call waits until it is done.
func (e *earlyFailures) drain(keep func(pod *podinfo.Pod, inWatchOrder bool)) {
	e.mu.Lock()
	defer e.mu.Unlock()

	for _, entry := range e.entries {
		if e.clock.Since(entry.seen) < maxEarlyFailureAge {
			keep(entry.pod, entry.inWatchOrder)
		}
	}
	e.entries = nil
	e.drained = true
}
