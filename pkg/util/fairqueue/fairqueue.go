// Package fairqueue provides a work queue that is fair to namespaces.
package fairqueue

import (
	"slices"
	"sync"
	"time"

	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/utils/clock"
)

// MinBackoff is the delay before the first retry of a key.
const MinBackoff = 100 * time.Millisecond

// Queue is a rate-limited work queue that serves namespaces round-robin, and prevents a single
// namespace from using all workers.
type Queue struct {
	workqueue.TypedRateLimitingInterface[cache.ObjectName]
	namespaces *roundRobin
}

// New returns a queue that retries each key with exponential backoff, up to maxDelay. It
// returns no keys until SetWorkers is called.
func New(name string, clock clock.WithTicker, maxDelay time.Duration) *Queue {
	namespaces := &roundRobin{
		keys:   map[string][]cache.ObjectName{},
		active: map[string]int{},
	}

	keys := workqueue.NewTypedWithConfig(workqueue.TypedQueueConfig[cache.ObjectName]{
		Name:  name,
		Clock: clock,
		Queue: namespaces,
	})

	delaying := workqueue.NewTypedDelayingQueueWithConfig(workqueue.TypedDelayingQueueConfig[cache.ObjectName]{
		Name:  name,
		Clock: clock,
		Queue: keys,
	})

	// The default rate limiter adds a token bucket shared by all keys, so one tenant's
	// failing TrainJobs would delay retries for all other tenants.
	backoff := workqueue.NewTypedItemExponentialFailureRateLimiter[cache.ObjectName](MinBackoff, maxDelay)
	config := workqueue.TypedRateLimitingQueueConfig[cache.ObjectName]{DelayingQueue: delaying}
	return &Queue{
		TypedRateLimitingInterface: workqueue.NewTypedRateLimitingQueueWithConfig(backoff, config),
		namespaces:                 namespaces,
	}
}

// SetWorkers specifies the number of workers. Call it before they start.
func (q *Queue) SetWorkers(workers int) { q.SetNamespaceLimit(max(1, workers-1)) }

// SetNamespaceLimit specifies how many workers one namespace can use. SetWorkers allows all but one.
func (q *Queue) SetNamespaceLimit(limit int) {
	q.namespaces.mu.Lock()
	defer q.namespaces.mu.Unlock()
	q.namespaces.limit = limit
}

// Done marks a key as processed.
func (q *Queue) Done(key cache.ObjectName) {
	q.namespaces.done(key)
	q.TypedRateLimitingInterface.Done(key)
}

// roundRobin is a workqueue.Queue that alternates between namespaces and is FIFO within each namespace,
// so that a burst in one namespace does not delay the others. It skips any namespace that has reached its
// concurrency limit. Workers do not need to be signaled when the namespace drops below the limit,
// because the worker that just finished calls Get again.
type roundRobin struct {
	mu sync.Mutex
	// order lists the namespaces that have queued keys, in the order they will be served.
	order []string
	keys  map[string][]cache.ObjectName
	// active counts the keys being processed in each namespace, up to limit.
	active map[string]int
	limit  int
}

func (r *roundRobin) belowLimit(namespace string) bool { return r.active[namespace] < r.limit }

func (r *roundRobin) Touch(cache.ObjectName) {}

// Len returns 1 if Pop can return a key, and 0 otherwise. The work queue only compares it with zero.
func (r *roundRobin) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.ContainsFunc(r.order, r.belowLimit) {
		return 1
	}
	return 0
}

func (r *roundRobin) Push(key cache.ObjectName) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.keys[key.Namespace]) == 0 {
		r.order = append(r.order, key.Namespace)
	}
	r.keys[key.Namespace] = append(r.keys[key.Namespace], key)
}

func (r *roundRobin) Pop() cache.ObjectName {
	r.mu.Lock()
	defer r.mu.Unlock()

	i := slices.IndexFunc(r.order, r.belowLimit)
	namespace := r.order[i]
	r.order = slices.Delete(r.order, i, i+1)

	keys := r.keys[namespace]
	if len(keys) > 1 {
		r.keys[namespace] = keys[1:]
		r.order = append(r.order, namespace)
	} else {
		delete(r.keys, namespace)
	}

	r.active[namespace]++
	return keys[0]
}

// done records that a key returned by Pop has been processed.
func (r *roundRobin) done(key cache.ObjectName) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.active[key.Namespace]--; r.active[key.Namespace] == 0 {
		delete(r.active, key.Namespace)
	}
}
