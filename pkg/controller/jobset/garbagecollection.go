package jobset

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// warnOfSlowGarbageCollection records one event if pods keep running although their Job or JobSet
// has been deleted. Only the garbage collector stops such pods, and it reports no delay. The result
// is the time until the event is due, or zero.
func (c *Controller) warnOfSlowGarbageCollection(o *observation) time.Duration {
	job := uncollectedJob(o)
	if job == nil {
		if o.state.collection != (slowWait{}) {
			c.state.Update(o.job, func(s *jobState) { s.collection = slowWait{} })
		}
		return 0
	}

	wait := o.state.collection
	remaining, warn := wait.advance(o.now)
	c.state.Update(o.job, func(s *jobState) { s.collection = wait })
	if warn {
		c.recorder.Eventf(o.job, corev1.EventTypeWarning, trainjob.EventGarbageCollectionDelayed,
			"The pods of Job %q should have stopped a minute ago, but the Kubernetes garbage collector has not deleted them. %s",
			job.Name, collectionHint(o.jobSet))
	}

	return remaining
}

// collectionHint returns what to check if pods are not collected. js may be nil.
func collectionHint(js *jobset.JobSet) string {
	if js != nil && !js.DeletionTimestamp.IsZero() {
		for _, finalizer := range js.Finalizers {
			if finalizer != metav1.FinalizerDeleteDependents && finalizer != metav1.FinalizerOrphanDependents {
				return fmt.Sprintf("It waits for another controller to remove the finalizer %q from the JobSet.", finalizer)
			}
		}
	}

	return "Ask your administrator to check kube-controller-manager."
}

// uncollectedJob returns a Job that still runs a pod although it or its JobSet has been deleted, or
// nil. A pod that is using its grace period has been collected.
func uncollectedJob(o *observation) *podinfo.Job {
	deleted := map[podinfo.Member]*podinfo.Job{}
	for _, job := range o.children.OldJobs {
		deleted[job.Member] = job
	}
	// A finished JobSet deletes its other Jobs, such as that of the MPI workers, in the foreground.
	for _, job := range o.children.Jobs {
		if !job.DeletionTimestamp.IsZero() || !o.jobSet.DeletionTimestamp.IsZero() {
			deleted[job.Member] = job
		}
	}

	for _, pod := range o.children.Pods {
		if job := deleted[pod.Member]; job != nil && isRunning(pod) {
			return job
		}
	}

	return nil
}
