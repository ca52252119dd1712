package jobset

import (
	"slices"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

const (
	// maxFailedPodsPerKind limits jobState.failedPods for each kind of failure, so that the errors of thousands of ranks
	// cannot displace the disruption that caused them.
	maxFailedPodsPerKind = 20
	// maxFailedPods limits the total, because a tenant can create pods that name any JobSet.
	maxFailedPods = 200
)

// failureKind groups the failed pods that are interchangeable as evidence.
type failureKind struct {
	jobSet     types.UID
	category   trainer.FailureCategory
	reason     string
	firstIndex bool
	notStarted bool
	ownError   bool
}

func kindOfFailure(pod *podinfo.Pod) failureKind {
	return failureKind{
		jobSet:     pod.JobSetUID,
		category:   pod.Failure.Category,
		reason:     pod.Failure.Reason,
		firstIndex: pod.Index == 0,
		notStarted: pod.NotStarted,
		ownError:   pod.OwnError != nil || trainjob.IsOwnError(pod.Failure),
	}
}

// retainFailedPod keeps a version of a pod that has a failure until the status has taken it into account. The pod's JobSet
// may not be cached yet, so it is the sync that checks whether the TrainJob controls the pod.
func (c *Controller) retainFailedPod(pod *podinfo.Pod) {
	if pod.Failure == nil {
		return
	}

	job := c.Informers.TrainJob(cache.NewObjectName(pod.Namespace, pod.JobSetName))
	if job == nil || trainjob.IsFinished(job) || trainjob.UsesExternalRuntime(job) {
		return
	}

	kind := kindOfFailure(pod)
	c.state.Update(job, func(s *jobState) {
		similar := 0
		for _, other := range s.failedPods {
			if kindOfFailure(other) == kind {
				similar++
			}
		}

		if similar < maxFailedPodsPerKind && len(s.failedPods) < maxFailedPods {
			s.failedPods = append(s.failedPods, pod)
		}
	})
}

// forgetFailedPods drops the retained pods that a sync has evaluated. The status must be up to date.
func (c *Controller) forgetFailedPods(o *observation) {
	if len(o.state.failedPods) == 0 {
		return
	}

	c.state.Update(o.job, func(s *jobState) {
		var kept []*podinfo.Pod
		for _, pod := range s.failedPods {
			if !slices.Contains(o.state.failedPods, pod) || isAheadOfJobSetCache(o, pod) {
				kept = append(kept, pod)
			}
		}
		s.failedPods = kept
	})
}

// isAheadOfJobSetCache reports whether a pod may belong to a JobSet, or to a restart of it, that the sync has not observed.
func isAheadOfJobSetCache(o *observation, pod *podinfo.Pod) bool {
	js := o.jobSet
	switch {
	case trainjob.IsFinished(o.job), pod.Attempt <= o.job.Status.Restarts:
		return false
	case js == nil:
		return true
	case js.UID == pod.JobSetUID:
		return pod.Attempt > trainjob.JobSetAttempt(js)
	}

	return !pod.CreationTimestamp.Before(&js.CreationTimestamp)
}
