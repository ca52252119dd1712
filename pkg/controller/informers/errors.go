package informers

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/trainjob/controller/pkg/util/undecodable"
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

// ReportUndecodable logs each object that cannot be decoded, and passes it to report. It does so
// again only if the error changes.
func ReportUndecodable(ctx context.Context, informer cache.SharedIndexInformer, report func(metav1.Object, error)) {
	logger := klog.FromContext(ctx)
	onAdd := func(obj metav1.Object) {
		if err := undecodable.Err(obj); err != nil {
			logger.Error(err, "Ignoring object that cannot be decoded", "object", klog.KObj(obj))
			report(obj, err)
		}
	}

	AddHandler(ctx, informer, cache.TypedResourceEventHandlerFuncs[metav1.Object]{
		AddFunc: onAdd,
		UpdateFunc: func(old, obj metav1.Object) {
			sameError := old.GetAnnotations()[undecodable.Annotation] == obj.GetAnnotations()[undecodable.Annotation]
			if !sameError || old.GetUID() != obj.GetUID() {
				onAdd(obj)
			}
		},
	})
}
