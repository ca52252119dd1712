package deadline

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/trainjob"
)

// syncTTL deletes a finished TrainJob whose TTL has expired (KEP-2899). Until then, it returns the remaining time, after which
// the work queue calls it again.
func (c *Controller) syncTTL(ctx context.Context, key cache.ObjectName) (time.Duration, error) {
	job := c.Informers.ManagedTrainJob(key)
	if job == nil || trainjob.IsBeingDeleted(job) {
		return 0, nil
	}

	expiry, ok := trainjob.TTLExpiry(job)
	if !ok {
		return 0, nil
	}
	if remaining := expiry.Sub(c.Clock.Now()); remaining > 0 {
		return remaining, nil
	}

	// The cache can be stale. The preconditions protect a TrainJob that a user has since recreated with the same name.
	err := c.TrainerClient.TrainerV1alpha1().TrainJobs(job.Namespace).Delete(ctx, job.Name, deleteOptions(job))
	if apierrors.IsNotFound(err) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("failed to delete TrainJob: %w", controller.WrapConflict(err))
	}

	klog.FromContext(ctx).Info("Deleted TrainJob", "reason", controller.EventTTLExpired)
	c.Metrics.TTLEnforced(c.Clock.Since(expiry))
	c.Eventf(job, corev1.EventTypeNormal, controller.EventTTLExpired,
		"Deleted the TrainJob %d seconds (ttlSecondsAfterFinished) after it finished", *trainjob.Limits(job).TTLSecondsAfterFinished)

	return 0, nil
}

// deleteOptions returns options for a background deletion with UID and resourceVersion preconditions.
func deleteOptions(obj metav1.Object) metav1.DeleteOptions {
	return metav1.DeleteOptions{
		Preconditions:     &metav1.Preconditions{UID: new(obj.GetUID()), ResourceVersion: new(obj.GetResourceVersion())},
		PropagationPolicy: new(metav1.DeletePropagationBackground),
	}
}
