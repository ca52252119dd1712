// Package ttl deletes finished TrainJobs after ttlSecondsAfterFinished (KEP-2899).
package ttl

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerclientset "github.com/trainjob/controller/generated/clientset/versioned"
	trainerlisters "github.com/trainjob/controller/generated/listers/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/metrics"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/util/informerutil"
)

// Controller watches TrainJobs, and enqueues those that have finished and have a TTL. A worker
// deletes the TrainJob if the TTL has expired, and otherwise requeues it for the remaining time.
// The garbage collector then deletes the objects that the TrainJob owned.
type Controller struct {
	trainerClient trainerclientset.Interface

	trainJobInformer cache.SharedIndexInformer
	trainJobLister   trainerlisters.TrainJobLister

	// queue is not shared, so that a backlog of deletions cannot delay a deadline.
	queue    *controller.Queue
	recorder controller.EventRecorder
	clock    clock.PassiveClock
	metrics  *metrics.Metrics
}

// NewController returns a TTL controller.
func NewController(config controller.Config) *Controller {
	config.Clock = controller.WallClock{WithTicker: config.Clock}
	c := &Controller{
		trainerClient:    config.TrainerClient,
		trainJobInformer: config.Informers.TrainJobs.Informer(),
		trainJobLister:   config.Informers.TrainJobs.Lister(),
		recorder:         config.Recorder,
		clock:            config.Clock,
		metrics:          config.Metrics,
	}
	c.queue = controller.NewQueue(metrics.QueueTTL, config, c.syncHandler)

	return c
}

// Run starts the given number of workers and blocks until ctx is done. The informer's cache must
// have synced.
func (c *Controller) Run(ctx context.Context, workers int) {
	// Only the leader calls Run, so the queue of a standby replica stays empty.
	informerutil.OnChange(ctx, c.trainJobInformer, c.enqueueTrainJob)

	c.queue.Run(ctx, workers)
}

// enqueueTrainJob enqueues a TrainJob that has finished and has a TTL.
func (c *Controller) enqueueTrainJob(job *trainer.TrainJob) {
	if _, ok := trainjob.TTLExpiry(job); ok {
		c.queue.Add(cache.MetaObjectToName(job))
	}
}

// syncHandler deletes a finished TrainJob whose TTL has expired. Until then, it returns the
// remaining time, after which the work queue calls it again.
func (c *Controller) syncHandler(ctx context.Context, key cache.ObjectName) (time.Duration, error) {
	job, err := c.trainJobLister.TrainJobs(key.Namespace).Get(key.Name)
	if apierrors.IsNotFound(err) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}

	// spec.managedBy can assign the TrainJob to another controller, such as MultiKueue.
	if !trainjob.IsManaged(job) || trainjob.IsBeingDeleted(job) {
		return 0, nil
	}

	// A TrainJob that cannot be decoded is cached without a status, so it never expires.
	expiry, ok := trainjob.TTLExpiry(job)
	if !ok {
		return 0, nil
	}
	if remaining := expiry.Sub(c.clock.Now()); remaining > 0 {
		return remaining, nil
	}

	// The cache can be stale. The preconditions protect a TrainJob that a user has since recreated
	// with the same name.
	options := controller.DeleteOptions(job)
	err = c.trainerClient.TrainerV1alpha1().TrainJobs(job.Namespace).Delete(ctx, job.Name, options)
	if apierrors.IsNotFound(err) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("failed to delete TrainJob: %w", controller.WrapConflict(err))
	}

	klog.FromContext(ctx).Info("Deleted TrainJob", "reason", trainjob.EventTTLExpired)
	c.metrics.TTLEnforced(c.clock.Since(expiry))
	c.recorder.Eventf(job, corev1.EventTypeNormal, trainjob.EventTTLExpired,
		"Deleted the TrainJob %d seconds (ttlSecondsAfterFinished) after it finished",
		*trainjob.Limits(job).TTLSecondsAfterFinished)

	return 0, nil
}
