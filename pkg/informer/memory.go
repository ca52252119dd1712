package informer

import (
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
)

// Memory holds something about each object of a kind that would cost a request, a
// repeated event or a write too many to find out again. It is no state: a restart may
// lose it. What is held belongs to the object's UID, so that another object of the same
// name finds nothing; the controller drops it when the object is gone.
//
// The zero value is empty. It is for several goroutines.
type Memory[T any] struct {
	mu      sync.Mutex
	entries map[cache.ObjectName]entry[T]
}

type entry[T any] struct {
	uid   types.UID
	value T
}

// Get returns what is held about the object, if anything is.
func (m *Memory[T]) Get(object metav1.Object) (value T, found bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if held, ok := m.entries[cache.MetaObjectToName(object)]; ok && held.uid == object.GetUID() {
		return held.value, true
	}
	return value, false
}

// Put holds the value in place of what was held under the object's name.
func (m *Memory[T]) Put(object metav1.Object, value T) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.entries == nil {
		m.entries = map[cache.ObjectName]entry[T]{}
	}
	m.entries[cache.MetaObjectToName(object)] = entry[T]{uid: object.GetUID(), value: value}
}

// Drop forgets what is held under a name.
func (m *Memory[T]) Drop(key cache.ObjectName) {
	m.dropIf(key, func(T) bool { return true })
}

// dropIf forgets what is held under a name if the condition is true of it.
func (m *Memory[T]) dropIf(key cache.ObjectName, condition func(T) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if held, ok := m.entries[key]; ok && condition(held.value) {
		delete(m.entries, key)
	}
}
