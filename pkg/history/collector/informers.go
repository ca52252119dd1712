package collector

import (
	"context"
	"errors"
	"fmt"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// listPageSize is the number of objects per list request. It is small because a tenant can create objects of 1.5 MiB.
const listPageSize = 20

// setupInformers creates the informers. ConfigMaps, Jobs and pods are filtered by label on the server.
func (c *Collector) setupInformers(config *Config) error {
	const all = metav1.NamespaceAll
	c.namespaces = newInformer(config.Core.CoreV1().Namespaces(), &corev1.Namespace{}, "", c.trim)
	c.trainJobs = newInformer(config.Trainer.TrainerV1alpha1().TrainJobs(all), &trainer.TrainJob{}, "", c.trim)
	c.snapshots = newInformer(config.Core.CoreV1().ConfigMaps(all), &corev1.ConfigMap{}, trainer.LabelTrainJobName, c.trim)
	jobSets := newInformer(config.JobSet.JobsetV1alpha2().JobSets(all), &jobset.JobSet{}, "", c.trim)
	jobs := newInformer(config.Core.BatchV1().Jobs(all), &batchv1.Job{}, jobset.JobSetNameKey, c.trim)
	pods := newInformer(config.Core.CoreV1().Pods(all), &corev1.Pod{}, jobset.JobSetNameKey, c.trim)
	err := errors.Join(
		c.watch(c.trainJobs, c.onTrainJob),
		c.watch(jobSets, c.onJobSet),
		c.watch(c.snapshots, c.onSnapshot),
		c.watch(jobs, c.onJob),
		c.watch(pods, c.onPod),
	)
	if err != nil {
		return fmt.Errorf("failed to set up informers: %w", err)
	}
	return nil
}

// listWatcher is a client for a resource whose list type is L.
type listWatcher[L any] interface {
	List(context.Context, metav1.ListOptions) (L, error)
	Watch(context.Context, metav1.ListOptions) (watch.Interface, error)
}

// newInformer returns an informer for the objects that match a label selector. If the API server does not stream lists,
// a generated informer transforms objects only after it has loaded all of them. This informer transforms each page.
func newInformer[L interface {
	runtime.Object
	metav1.ListInterface
}](client listWatcher[L], example runtime.Object, selector string, transform cache.TransformFunc) cache.SharedIndexInformer {
	informer := cache.NewSharedIndexInformer(&cache.ListWatch{
		// Ignore the reflector's options. The API server can ignore the limit if a resourceVersion is set.
		ListWithContextFunc: func(ctx context.Context, _ metav1.ListOptions) (runtime.Object, error) {
			list, options := &internalversion.List{}, metav1.ListOptions{LabelSelector: selector, Limit: listPageSize}
			for {
				page, err := client.List(ctx, options)
				if err != nil {
					return nil, err
				}
				list.ResourceVersion, options.Continue = page.GetResourceVersion(), page.GetContinue()
				err = meta.EachListItemWithAlloc(page, func(object runtime.Object) error {
					transformed, err := transform(object)
					if err == nil {
						list.Items = append(list.Items, transformed.(runtime.Object))
					}
					return err
				})
				if err != nil || options.Continue == "" {
					return list, err
				}
			}
		},
		WatchFuncWithContext: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
			options.LabelSelector = selector
			return client.Watch(ctx, options)
		},
	}, example, 0, cache.Indexers{})
	_ = informer.SetTransform(transform) // SetTransform fails only if the informer has already started.
	return informer
}

// watch registers handle for all add, update and delete notifications of an informer.
func (c *Collector) watch(i cache.SharedIndexInformer, handle func(obj any, deleted bool)) error {
	c.informers = append(c.informers, informerWithHandler{i, handle})
	onDelete := func(obj any) {
		if object := objectFromEvent(obj); object != nil {
			c.budget.markDeleted(object.GetUID(), c.clock.Now())
			c.unownedBudget.markDeleted(object.GetUID(), c.clock.Now())
		}
		handle(obj, true)
	}
	_, err := i.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc: func(obj any) { handle(obj, false) },
		UpdateFunc: func(before, after any) {
			// After a relist, an object that was deleted and recreated appears as an update.
			if a, b := objectFromEvent(before), objectFromEvent(after); a != nil && b != nil && a.GetUID() != b.GetUID() {
				onDelete(cache.DeletedFinalStateUnknown{Obj: before})
			}
			handle(after, false)
		},
		DeleteFunc: onDelete,
	})
	return err
}

// objectFromEvent returns the object from an informer event, unwrapping a tombstone if needed. The result may be nil.
func objectFromEvent(obj any) metav1.Object {
	if tombstone, ok := obj.(cache.DeletedFinalStateUnknown); ok {
		obj = tombstone.Obj
	}
	object, _ := obj.(metav1.Object)
	return object
}

// getCached returns an object from the cache of an informer, or nil if it is not there.
func getCached[T any](i cache.SharedIndexInformer, namespace, name string) *T {
	obj, _, _ := i.GetStore().GetByKey(cache.NewObjectName(namespace, name).String()) // an informer's store returns no errors
	object, _ := obj.(*T)
	return object
}

type informerWithHandler struct {
	cache.SharedIndexInformer
	handle func(obj any, deleted bool)
}
