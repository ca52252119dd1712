package jobset

import (
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/klog/v2"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// This file stops the pods that still run after their TrainJob has finished.

// shouldStopJobSet reports whether the JobSet is still active after the controller has failed the
// TrainJob. A finished JobSet is not deleted, because users may need its pod logs.
func shouldStopJobSet(job *trainer.TrainJob, js *jobset.JobSet) bool {
	// The JobSet of an external runtime belongs to that runtime's controller.
	if trainjob.UsesExternalRuntime(job) {
		return false
	}
	if !trainjob.JobSetActive(js) || !trainjob.Controls(job, js) {
		return false
	}
	// The JobSet has been stopped, and stays for its claims.
	if ownsClaims(js) && trainjob.JobSetSuspended(js) {
		return false
	}

	// With a backoffLimit, the last attempt can end while some of its pods still run.
	if trainjob.TerminalState(job) == trainer.TrainJobFailed && trainjob.UsesRecovery(js) {
		return true
	}

	// JobSet knows of neither deadline, and would keep the pods running.
	return trainjob.FailedWithReason(job, trainer.ReasonDeadlineExceeded) ||
		trainjob.FailedWithReason(job, trainer.ReasonProgressDeadlineExceeded)
}

// ownsClaims reports whether the deletion of a JobSet would also delete volume claims.
func ownsClaims(js *jobset.JobSet) bool {
	return slices.ContainsFunc(js.Spec.VolumeClaimPolicies, trainjob.DeletesClaims)
}

// stopJobSet stops the pods of a JobSet. It prefers a deletion, which works while the JobSet
// controller is down, but a claim can hold the only copy of a model.
func (c *Controller) stopJobSet(ctx context.Context, js *jobset.JobSet, reason string) error {
	if ownsClaims(js) {
		return c.setSuspended(ctx, js, true)
	}
	if _, deleted := c.deletedJobSets.Get(js.UID); deleted {
		return nil
	}

	// A JobSet that has changed may have finished, so it is not deleted. The change enqueues the TrainJob again.
	err := c.jobSetClient.JobsetV1alpha2().JobSets(js.Namespace).Delete(ctx, js.Name, controller.DeleteOptions(js))
	switch {
	case err == nil:
		c.deletedJobSets.Add(js.UID, nil)
		klog.FromContext(ctx).Info("Deleted JobSet", "reason", reason)
	case !apierrors.IsNotFound(err):
		return fmt.Errorf("failed to delete JobSet: %w", controller.WrapConflict(err))
	}

	return nil
}

// stopRemainingPods suspends the JobSet of a TrainJob that has completed without it, if other Jobs
// still run pods. JobSet stops them only when it completes, which a lost pod prevents. Without such
// a pod, it leaves the JobSet alone.
func (c *Controller) stopRemainingPods(ctx context.Context, o *observation) error {
	completedEarly := trainjob.TerminalState(o.job) == trainer.TrainJobComplete && trainjob.JobSetActive(o.jobSet)
	if !completedEarly || trainjob.JobSetSuspended(o.jobSet) {
		return nil
	}
	if !slices.ContainsFunc(o.children.Pods, isTerminating) || !slices.ContainsFunc(o.children.Pods, isRunning) {
		return nil
	}
	return c.setSuspended(ctx, o.jobSet, true)
}

// isRunning reports whether a pod has neither terminated nor been deleted.
func isRunning(pod *podinfo.Pod) bool { return !pod.Terminated && pod.DeletionTimestamp.IsZero() }

// isTerminating reports whether a pod has been deleted, but has not terminated.
func isTerminating(pod *podinfo.Pod) bool {
	return !pod.Terminated && !pod.DeletionTimestamp.IsZero()
}
