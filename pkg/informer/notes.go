package informer

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"
)

// NoteLifetime is how long a note is believed without confirmation by an event.
const NoteLifetime = 30 * time.Second

// Notes holds, per owner, the child that was just created, or read live, until the cache
// shows it. Without them the sync that follows our own CREATE finds an old cache
// and creates again, only to be told that the object exists.
//
// A sync prefers a note to the cache. One that went by a note, or put one, wakes up again
// after Recheck: should the addition and the deletion both have been handled before the
// note was put, or missed, no event is left to correct it.
type Notes[T metav1.Object] struct {
	clock clock.PassiveClock
	notes Memory[note[T]]
}

type note[T metav1.Object] struct {
	object T
	put    time.Time
}

// NewNotes returns an empty set of notes.
func NewNotes[T metav1.Object](clock clock.PassiveClock) *Notes[T] {
	return &Notes[T]{clock: clock}
}

// Put notes the child of an owner, as the API server returned it, in place of an earlier
// note.
func (n *Notes[T]) Put(owner metav1.Object, child T) {
	n.notes.Put(owner, note[T]{object: child, put: n.clock.Now()})
}

// Get returns the child noted of this very owner, if the note is still good. It is
// shared: like an object from a cache it must not be written to.
func (n *Notes[T]) Get(owner metav1.Object) (child T, found bool) {
	now := n.clock.Now()
	n.notes.dropIf(cache.MetaObjectToName(owner), func(old note[T]) bool { return now.Sub(old.put) >= NoteLifetime })
	held, found := n.notes.Get(owner)
	return held.object, found
}

// Recheck is how long a sync may wait for events that used the note of the owner, or at
// whose end there is one; zero is for ever.
func (n *Notes[T]) Recheck(owner metav1.Object, used bool) time.Duration {
	if _, found := n.Get(owner); found || used {
		return NoteLifetime
	}
	return 0
}

// Observe is called by the event handlers, with the owner's key, before they add that to
// a queue. An event about the noted child (the same UID) ends the note, for the cache
// knows better from then on, and so does a tombstone that does not say which
// object it is about. Events about an earlier object of the same name do not.
func (n *Notes[T]) Observe(owner cache.ObjectName, obj any) {
	object := Object(obj)
	n.notes.dropIf(owner, func(old note[T]) bool { return object == nil || object.GetUID() == old.object.GetUID() })
}

// Drop forgets the note of an owner that is gone.
func (n *Notes[T]) Drop(owner cache.ObjectName) { n.notes.Drop(owner) }
