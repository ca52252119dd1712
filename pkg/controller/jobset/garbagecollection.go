package jobset

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// garbageCollectionTimeout is how long pods may run after the deletion of their Job or JobSet
// before an event names the garbage collector.
const garbageCollectionTimeout = time.Minute

// warnOfSlowGarbageCollection records one event if pods keep running although their Job or JobSet
// has been deleted. Only the garbage collector stops such pods, and it reports no delay. The result
// is the time until the event is due, or zero.
func (c *Controller) warnOfSlowGarbageCollection(o *observation) time.Duration {
	job := uncollectedJob(o)
	wait := o.state.collection

	var remaining time.Duration
	switch {
	case job == nil:
		wait = collectionWait{}
	case wait.since.IsZero():
		wait.since = o.now
		remaining = garbageCollectionTimeout
	case o.now.Sub(wait.since) < garbageCollectionTimeout:
		remaining = garbageCollectionTimeout - o.now.Sub(wait.since)
	case !wait.warned:
		wait.warned = true
		c.recorder.Eventf(o.job, corev1.EventTypeWarning, controller.EventGarbageCollectionDelayed,
			"The pods of Job %q should have stopped a minute ago, but the Kubernetes garbage collector has not deleted them. %s",
			job.Name, collectionHint(o.jobSet))
	}

	if wait != o.state.collection {
		c.state.Update(o.job, func(s *jobState) { s.collection = wait })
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

// collectionWait tracks a wait for the garbage collector. The zero value means that there is none.
type collectionWait struct {
	since  time.Time
	warned bool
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
