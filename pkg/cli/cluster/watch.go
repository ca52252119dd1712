package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/undecodable"
)

// listWatcher is a client for a resource whose list type is L.
type listWatcher[L runtime.Object] interface {
	List(context.Context, metav1.ListOptions) (L, error)
	Watch(context.Context, metav1.ListOptions) (watch.Interface, error)
}

// getter is a listWatcher that can also get an object of type T.
type getter[T any, L runtime.Object] interface {
	listWatcher[L]
	Get(context.Context, string, metav1.GetOptions) (*T, error)
}

// watchCache caches the result of a list request. It is safe for concurrent use.
type watchCache struct {
	sync.Mutex
	// objects holds the cached objects. It is nil if there is no active watch.
	objects map[types.UID]runtime.Object
	// err caches a Forbidden or NotFound error, so that an optional request is not repeated.
	err error
}

// Follow calls step about once per second, and whenever a watched object changes. It stops when
// step returns true or an error, or when ctx is canceled. While Follow is running, get and list
// requests are served from watch caches. After an error that a Retrier accepts, it prints a warning
// and continues. Any error of the first step is final, unless hasConnected specifies that an earlier
// request has succeeded.
func (c *Client) Follow(ctx context.Context, warnings io.Writer, hasConnected bool, step func(context.Context) (bool, error)) error {
	ctx, stopWatches := context.WithCancel(ctx)
	defer stopWatches()

	c.changed = make(chan struct{}, 1)
	defer func() { c.changed = nil }()

	var retrier Retrier
	if hasConnected {
		retrier.RecordSuccess()
	}

	var warned bool
	for {
		done, err := step(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil && done:
			return nil
		case err == nil:
			hasConnected = true
			retrier.RecordSuccess()
		case hasConnected && retrier.ShouldRetry(err):
			c.forgetErrors()
			if !warned {
				fmt.Fprintf(warnings, "Warning: %v; retrying\n", err)
			}
		default:
			return err
		}

		warned = err != nil

		time.Sleep(100 * time.Millisecond) // Coalesce bursts of changes.
		select {
		case <-ctx.Done():
		case <-c.changed:
		case <-time.After(time.Second):
		}
	}
}

// forgetErrors makes the next reads repeat the requests that were rejected.
func (c *Client) forgetErrors() {
	for _, source := range c.sources.Range {
		s := source.(*watchCache)
		s.Lock()
		s.err = nil
		s.Unlock()
	}
}

// list returns the selected objects, sorted by name. resource is the cache key, so it must uniquely
// identify the client.
func list[T any, L runtime.Object](
	ctx context.Context, c *Client, resource string, client listWatcher[L], opts metav1.ListOptions,
) ([]T, error) {
	s := &watchCache{}
	if c.changed != nil {
		known, _ := c.sources.LoadOrStore([3]string{resource, opts.LabelSelector, opts.FieldSelector}, s)
		s = known.(*watchCache)
	}

	s.Lock()
	defer s.Unlock()

	if s.err != nil {
		return nil, s.err
	}

	if s.objects == nil {
		response, err := client.List(ctx, opts)
		var changes watch.Interface
		if err == nil && c.changed != nil {
			opts.ResourceVersion = any(response).(metav1.ListInterface).GetResourceVersion()
			changes, err = client.Watch(ctx, opts)
		}
		if apierrors.IsForbidden(err) || apierrors.IsNotFound(err) {
			s.err = err
		}
		if err != nil {
			return nil, err
		}

		s.objects = map[types.UID]runtime.Object{}
		if changes != nil {
			byName := opts.FieldSelector != ""
			go s.apply(changes, byName, c.changed)
		}

		err = meta.EachListItem(response, func(object runtime.Object) error {
			s.objects[object.(metav1.Object).GetUID()] = object
			return nil
		})
		if err != nil {
			return nil, err
		}
	}

	compareNames := func(a, b runtime.Object) int {
		return cmp.Compare(a.(metav1.Object).GetName(), b.(metav1.Object).GetName())
	}
	items := make([]T, 0, len(s.objects))
	for _, object := range slices.SortedFunc(maps.Values(s.objects), compareNames) {
		items = append(items, *any(object).(*T))
	}

	return items, nil
}

// apply updates the cache until the watch ends, and then clears the cache so that the next read
// starts a new watch.
func (s *watchCache) apply(changes watch.Interface, byName bool, changed chan<- struct{}) {
	defer changes.Stop()

	for change := range changes.ResultChan() {
		object, ok := change.Object.(metav1.Object)
		if !ok {
			break // The API server sent an error.
		}

		job, isJob := object.(*trainer.TrainJob)
		s.Lock()
		s.objects[object.GetUID()] = change.Object

		// A TrainJob with a short TTL can finish and be deleted between two reads. Retain it so
		// callers can read its status.
		final := change.Type == watch.Deleted && byName && isJob && trainjob.IsFinished(job)
		if change.Type == watch.Deleted && !final {
			delete(s.objects, object.GetUID())
		}
		s.Unlock()

		select {
		case changed <- struct{}{}:
		default:
		}

		if final {
			return
		}
	}

	s.Lock()
	defer s.Unlock()

	s.objects = nil
}

// get is like list but returns a single object. The object is nil on error.
func get[T any, L runtime.Object](ctx context.Context, c *Client, resource string, client getter[T, L], name string) (*T, error) {
	if c.changed == nil {
		object, err := client.Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return nil, err
		}
		return rejectUndecodable(object)
	}

	byName := metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector("metadata.name", name).String()}
	items, err := list[T, L](ctx, c, resource, client, byName)
	switch {
	case err != nil:
		return nil, err
	case len(items) == 0:
		return nil, apierrors.NewNotFound(schema.GroupResource{Resource: resource}, name)
	}

	return rejectUndecodable(&items[0])
}

// rejectUndecodable returns an error instead of the placeholder for an object that cannot be decoded.
func rejectUndecodable[T any](object *T) (*T, error) {
	if err := undecodable.Err(any(object).(metav1.Object)); err != nil {
		return nil, fmt.Errorf("%w: fix the value with kubectl edit", err)
	}
	return object, nil
}
