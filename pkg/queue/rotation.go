package queue

import (
	"slices"
	"sync"

	"k8s.io/client-go/tools/cache"
)

// holdPerFree is how many workers a namespace may hold for each one that is free: of ten
// workers one namespace gets eight, two get four each, and there is always one left for a
// namespace that has none.
const holdPerFree = 4

// rotation is the storage of a work queue in which namespaces take turns: each is served
// one key, in the order in which its keys came, and then goes to the end of the line.
// Somebody with one job waits for no more than one job of everybody else, and does not
// wait for a worker either: no namespace may hold them all, however long its syncs take.
//
// The work queue calls it under its own lock, the workers without.
type rotation struct {
	mu sync.Mutex
	// namespaces that have keys, in the order of their turns.
	namespaces []string
	// waiting keys of each of these namespaces, in the order of their arrival.
	waiting map[string][]cache.ObjectName
	length  int
	// held workers of each namespace, and how many hold no key.
	held map[string]int
	free int
}

func newRotation() *rotation {
	return &rotation{waiting: map[string][]cache.ObjectName{}, held: map[string]int{}}
}

// staff says how many workers there are. It is called before the first of them comes.
func (r *rotation) staff(workers int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.free = workers
}

// Touch is told of a key that is added again while it waits: it keeps its place.
func (r *rotation) Touch(cache.ObjectName) {}

// Push adds a key that is not waiting.
func (r *rotation) Push(key cache.ObjectName) {
	r.mu.Lock()
	defer r.mu.Unlock()
	keys, known := r.waiting[key.Namespace]
	if !known {
		r.namespaces = append(r.namespaces, key.Namespace)
	}
	r.waiting[key.Namespace] = append(keys, key)
	r.length++
}

// Len is the number of keys that wait, or zero as long as none of them may have a worker:
// the work queue asks it before it lets a worker go on. Nobody has to be woken when that
// changes: the worker whose key is done asks next.
func (r *rotation) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next() < 0 {
		return 0
	}
	return r.length
}

// all is the number of keys that wait.
func (r *rotation) all() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.length
}

// next is the place in line of the namespace whose turn it is; below zero is none.
func (r *rotation) next() int {
	return slices.IndexFunc(r.namespaces, func(namespace string) bool {
		held := r.held[namespace]
		return held == 0 || held < holdPerFree*r.free
	})
}

// Pop takes the next key for a worker. It is called only if one may have it.
func (r *rotation) Pop() cache.ObjectName {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := r.next()
	namespace := r.namespaces[i]
	r.namespaces = slices.Delete(r.namespaces, i, i+1)
	keys := r.waiting[namespace]
	key := keys[0]
	keys[0] = cache.ObjectName{} // the array behind it lives on
	if len(keys) > 1 {
		r.waiting[namespace] = keys[1:]
		r.namespaces = append(r.namespaces, namespace)
	} else {
		delete(r.waiting, namespace)
	}
	r.length--
	r.held[namespace]++
	r.free--
	return key
}

// done gives back the worker that a key had.
func (r *rotation) done(key cache.ObjectName) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.held[key.Namespace]--; r.held[key.Namespace] == 0 {
		delete(r.held, key.Namespace)
	}
	r.free++
}
