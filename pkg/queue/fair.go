package queue

import (
	"slices"
	"sync"

	"k8s.io/client-go/tools/cache"
)

// busyPerIdle is how many workers a namespace may occupy for each idle one: of ten workers
// one namespace gets eight and two get four each, which leaves some for a third.
const busyPerIdle = 4

// fairQueue is a workqueue.Queue that serves namespaces round-robin and the keys of each in
// FIFO order, and lets no namespace occupy all workers, or more than one with large objects. It
// has its own lock, because workers call it outside that of the work queue.
type fairQueue struct {
	isLarge func(cache.ObjectName) bool // may be nil

	mu sync.Mutex
	// namespaces that have keys, in round-robin order.
	namespaces []string
	// waiting keys of each of these namespaces, in the order of their arrival.
	waiting map[string][]waitingKey
	length  int
	// busy workers by namespace, and idle ones.
	busy map[string]int
	idle int
	// busyLarge is the name of the large object that is being synced, by namespace.
	busyLarge map[string]string
}

type waitingKey struct {
	name  string
	large bool
}

func newFairQueue(isLarge func(cache.ObjectName) bool) *fairQueue {
	return &fairQueue{isLarge: isLarge, waiting: map[string][]waitingKey{}, busy: map[string]int{}, busyLarge: map[string]string{}}
}

// setWorkers must be called before the first Pop.
func (r *fairQueue) setWorkers(workers int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.idle = workers
}

// Touch leaves a key that is added again in its place.
func (r *fairQueue) Touch(cache.ObjectName) {}

// Push adds a key that is not waiting.
func (r *fairQueue) Push(key cache.ObjectName) {
	large := r.isLarge != nil && r.isLarge(key)
	r.mu.Lock()
	defer r.mu.Unlock()
	keys, known := r.waiting[key.Namespace]
	if !known {
		r.namespaces = append(r.namespaces, key.Namespace)
	}
	r.waiting[key.Namespace] = append(keys, waitingKey{name: key.Name, large: large})
	r.length++
}

// Len is the number of keys that wait, or zero as long as none of them may have a worker:
// the work queue asks it before it lets a worker go on. Nobody has to be woken when that
// changes: the worker whose key is done asks next.
func (r *fairQueue) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next() < 0 {
		return 0
	}
	return r.length
}

// all is the number of keys that wait.
func (r *fairQueue) all() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.length
}

// next is the index of the first namespace that may have a worker, or -1.
func (r *fairQueue) next() int {
	return slices.IndexFunc(r.namespaces, func(namespace string) bool {
		if r.busyLarge[namespace] != "" && r.waiting[namespace][0].large {
			return false
		}
		busy := r.busy[namespace]
		return busy == 0 || busy < busyPerIdle*r.idle
	})
}

// Pop takes the next key for a worker. It is called only if one may have it.
func (r *fairQueue) Pop() cache.ObjectName {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := r.next()
	namespace := r.namespaces[i]
	r.namespaces = slices.Delete(r.namespaces, i, i+1)
	keys := r.waiting[namespace]
	key := keys[0]
	keys[0] = waitingKey{} // the array behind it lives on
	if len(keys) > 1 {
		r.waiting[namespace] = keys[1:]
		r.namespaces = append(r.namespaces, namespace)
	} else {
		delete(r.waiting, namespace)
	}
	r.length--
	r.busy[namespace]++
	r.idle--
	if key.large {
		r.busyLarge[namespace] = key.name
	}
	return cache.NewObjectName(namespace, key.name)
}

// done gives back the worker that a key had.
func (r *fairQueue) done(key cache.ObjectName) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.busy[key.Namespace]--; r.busy[key.Namespace] == 0 {
		delete(r.busy, key.Namespace)
	}
	if r.busyLarge[key.Namespace] == key.Name {
		delete(r.busyLarge, key.Namespace)
	}
	r.idle++
}
