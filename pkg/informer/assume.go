package informer

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"
)

// AssumeTTL is how long an object is assumed to exist without an event that confirms it.
const AssumeTTL = 30 * time.Second

// AssumeCache holds, per owner, the child that was just created or read live until the
// informer shows it, so that the next sync does not create it again. A sync prefers it to
// the informer and requeues after Recheck, because the child's events may all have been
// handled before Put.
type AssumeCache[T metav1.Object] struct {
	clock   clock.PassiveClock
	assumed Memory[assumption[T]]
	existed Memory[struct{}]
}

type assumption[T metav1.Object] struct {
	object T
	put    time.Time
}

// NewAssumeCache returns an empty cache.
func NewAssumeCache[T metav1.Object](clock clock.PassiveClock) *AssumeCache[T] {
	return &AssumeCache[T]{clock: clock}
}

// Put assumes the child of an owner, as the API server returned it.
func (c *AssumeCache[T]) Put(owner metav1.Object, child T) {
	c.assumed.Put(owner, assumption[T]{object: child, put: c.clock.Now()})
	c.MarkExisted(owner)
}

// MarkExisted records that the owner has a child which the informer shows.
func (c *AssumeCache[T]) MarkExisted(owner metav1.Object) { c.existed.Put(owner, struct{}{}) }

// Existed says whether this very owner has had a child, which its cached status may not say
// yet. If that child is gone, the owner may be too.
func (c *AssumeCache[T]) Existed(owner metav1.Object) bool {
	_, found := c.existed.Get(owner)
	return found
}

// Get returns the assumed child of this very owner, unless it has expired. The child is
// shared and must not be written to.
func (c *AssumeCache[T]) Get(owner metav1.Object) (child T, found bool) {
	now := c.clock.Now()
	c.assumed.dropIf(cache.MetaObjectToName(owner), func(old assumption[T]) bool { return now.Sub(old.put) >= AssumeTTL })
	held, found := c.assumed.Get(owner)
	return held.object, found
}

// Recheck is the requeue delay of a sync that used an assumed child or left one, else zero.
func (c *AssumeCache[T]) Recheck(owner metav1.Object, used bool) time.Duration {
	if _, found := c.Get(owner); found || used {
		return AssumeTTL
	}
	return 0
}

// Observe must be called by event handlers before they enqueue the owner. An event with the
// assumed child's UID, or a tombstone without an object, ends the assumption.
func (c *AssumeCache[T]) Observe(owner cache.ObjectName, obj any) {
	object := Object(obj)
	c.assumed.dropIf(owner, func(old assumption[T]) bool { return object == nil || object.GetUID() == old.object.GetUID() })
}

// Drop forgets the child of an owner that is gone.
func (c *AssumeCache[T]) Drop(owner cache.ObjectName) {
	c.assumed.Drop(owner)
	c.existed.Drop(owner)
}
