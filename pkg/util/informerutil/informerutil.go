// Package informerutil contains helpers for shared informers of any kind.
package informerutil

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/trainjob/controller/pkg/util/panics"
)

// CountErrors returns a watch error handler that calls count if a list or watch request has failed,
// and then logs the error like the default handler. The informer retries with backoff, and serves
// outdated objects in the meantime.
func CountErrors(count func()) cache.WatchErrorHandlerWithContext {
	return func(ctx context.Context, r *cache.Reflector, err error) {
		if ctx.Err() == nil && !apierrors.IsResourceExpired(err) {
			count()
		}
		cache.DefaultWatchErrorHandler(ctx, r, err)
	}
}

// Get returns an object from the cache of an informer that has no lister for its type, or nil.
func Get[T any](informer cache.SharedIndexInformer, key cache.ObjectName) *T {
	obj, _, _ := informer.GetStore().GetByKey(key.String()) // An in-memory store returns no errors.
	typed, _ := obj.(*T)
	return typed
}

// OnChange calls handle for each cached object, and then for each added, updated and deleted
// object. For a deleted object, handle receives the last known state.
//
// Controllers register their handlers when they start running, so that the work queues of a
// standby replica stay empty.
func OnChange[T cache.Object](ctx context.Context, informer cache.SharedIndexInformer, handle func(T)) {
	AddHandler(ctx, informer, cache.TypedResourceEventHandlerFuncs[T]{
		AddFunc:    handle,
		UpdateFunc: func(_, obj T) { handle(obj) },
		DeleteFunc: func(deleted cache.DeletedObject[T]) {
			var unknown T
			if deleted.OptionalObj != unknown {
				handle(deleted.OptionalObj)
			}
		},
	})
}

// AddHandler registers an event handler. If the handler panics, it misses that event, but the
// process continues. Registration fails only if the informer has been stopped at shutdown, so the
// error is just logged.
func AddHandler[T cache.Object](ctx context.Context, informer cache.SharedIndexInformer, handler cache.TypedResourceEventHandler[T]) {
	logger := klog.FromContext(ctx)
	guarded := cache.TypedResourceEventHandlerDetailedFuncs[T]{
		AddFunc: func(obj T, isInInitialList bool) {
			_ = panics.Catch(logger, func() { handler.OnAdd(obj, isInInitialList) })
		},
		UpdateFunc: func(old, obj T) { _ = panics.Catch(logger, func() { handler.OnUpdate(old, obj) }) },
		DeleteFunc: func(deleted cache.DeletedObject[T]) { _ = panics.Catch(logger, func() { handler.OnDelete(deleted) }) },
	}

	if _, err := cache.NewTypedSharedIndexInformer[T](informer).AddTypedEventHandler(guarded); err != nil {
		logger.Error(err, "Failed to add event handler")
	}
}
