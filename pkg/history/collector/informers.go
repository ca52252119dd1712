package collector

import (
	"errors"
	"fmt"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller/informers"
)

// setupInformers creates the informers. ConfigMaps, Jobs and pods are filtered by label on the server.
func (c *Collector) setupInformers(config *Config) error {
	const all = metav1.NamespaceAll
	core, batch, api, sets := config.Core.CoreV1(), config.Core.BatchV1(), config.Trainer.TrainerV1alpha1(), config.JobSet.JobsetV1alpha2()
	c.namespaces = informers.NewInformer(core.Namespaces(),
		informers.Source{Group: core, Resource: "namespaces", Example: &corev1.Namespace{}}, c.trim)
	c.trainJobs = informers.NewInformer(api.TrainJobs(all),
		informers.Source{Group: api, Resource: "trainjobs", Example: &trainer.TrainJob{}}, c.trim)
	c.snapshots = informers.NewInformer(core.ConfigMaps(all),
		informers.Source{Group: core, Resource: "configmaps", Example: &corev1.ConfigMap{}, LabelSelector: trainer.LabelTrainJobName}, c.trim)
	jobSets := informers.NewInformer(sets.JobSets(all),
		informers.Source{Group: sets, Resource: "jobsets", Example: &jobset.JobSet{}}, c.trim)
	jobs := informers.NewInformer(batch.Jobs(all),
		informers.Source{Group: batch, Resource: "jobs", Example: &batchv1.Job{}, LabelSelector: jobset.JobSetNameKey}, c.trim)
	pods := informers.NewInformer(core.Pods(all),
		informers.Source{Group: core, Resource: "pods", Example: &corev1.Pod{}, LabelSelector: jobset.JobSetNameKey}, c.trim)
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
