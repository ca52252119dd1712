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
	pod  *podinfo.Pod
	seen time.Time
}

// watchEarlyFailures collects the versions of pods that leave the cache. The controller's handler
// receives the others.
func watchEarlyFailures(pods cache.TypedSharedIndexInformer[*podinfo.Pod], clock clock.PassiveClock) *earlyFailures {
	e := &earlyFailures{clock: clock}
	_, err := pods.AddTypedEventHandler(cache.TypedResourceEventHandlerDetailedFuncs[*podinfo.Pod]{
		UpdateFunc: func(old, _ *podinfo.Pod) { e.add(old) },
		DeleteFunc: func(deleted cache.DeletedObject[*podinfo.Pod]) { e.add(deleted.OptionalObj) },
	})
	utilruntime.HandleError(err) // This fails only during shutdown.

	return e
}

func (e *earlyFailures) add(pod *podinfo.Pod) {
	if pod == nil || pod.Failure == nil {
		return
	}

	e.mu.Lock()
	defer e.mu.Unlock()

	if !e.drained {
		e.entries = append(e.entries, earlyFailure{pod: pod, seen: e.clock.Now()})
		e.entries = slices.Delete(e.entries, 0, max(len(e.entries)-maxEarlyFailures, 0))
	}
}

// drain returns the recent pods, and stops collecting.
func (e *earlyFailures) drain() []*podinfo.Pod {
	e.mu.Lock()
	defer e.mu.Unlock()

	var pods []*podinfo.Pod
	for _, entry := range e.entries {
		if e.clock.Since(entry.seen) < maxEarlyFailureAge {
			pods = append(pods, entry.pod)
		}
	}
	e.entries = nil
	e.drained = true

	return pods
}
