package recovery

import (
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// A pod does not show who deleted it. This file recognizes the deletions by its own Job or JobSet, which are not disruptions.

// expectedDeletions returns a function that reports whether a pod was deleted because of a restart, a suspension or
// the end of training.
func (a *attempt) expectedDeletions() func(*podinfo.Pod) bool {
	jobs := map[podinfo.Member]*podinfo.Job{}
	for _, job := range a.jobs {
		jobs[job.Member] = job
	}
	finished := a.trainingFinished()

	return func(pod *podinfo.Pod) bool {
		if !isDeletion(pod.Failure) {
			return false
		}

		job := jobs[pod.Member]
		deletedAfterTraining := finished && a.training[pod.ReplicatedJob] && !a.isRendezvousHost(pod.Identify(*pod.Failure))

		return pod.Attempt != a.number || a.stoppedOnRequest(pod, job) || deletedAfterTraining
	}
}

// stoppedOnRequest reports whether a deleted pod was stopped by a suspension, or by the deletion of the TrainJob or its JobSet.
// job is the pod's Job, or nil.
func (a *attempt) stoppedOnRequest(pod *podinfo.Pod, job *podinfo.Job) bool {
	switch {
	case job == nil:
		return a.stopping()
	case pod.Failure.Time.Time.Before(job.StartedAt):
		return true
	case job.SuccessCriteriaMet || !job.FailedAt.IsZero():
		return false // The deletion may be the reason for the Job's result.
	}

	return a.stopping() || job.IsStopped()
}

// deletionsByFailedJobs returns a function that reports whether a pod was deleted because a Job had failed. A Job deletes its
// pods before it updates its status, and timestamps have a resolution of one second. failed holds the pods with a failure.
func (a *attempt) deletionsByFailedJobs(failed []*podinfo.Pod) func(*trainer.Failure) bool {
	job := a.firstFailedJob
	trigger := a.firstTrigger(failed)
	seenFirst := a.podsSeenBefore(trigger)

	return func(f *trainer.Failure) bool {
		if !isDeletion(f) || f.Attempt != a.number {
			return false
		}

		deleted := f.Time.Time
		var tolerance time.Duration
		if a.isRecordedCause(f) || seenFirst.Has(f.Pod) {
			tolerance = podinfo.MaxClockSkew // The deletion was seen first, so the node's clock may be behind.
		}
		followsTrigger := trigger != nil && deleted.Sub(trigger.Time.Time) > tolerance

		if job == nil {
			// The Job may tolerate the other failure, and then such a deletion decides the result.
			decisive := a.isRendezvousHost(f) || exitedWithZero(f)
			return followsTrigger && !decisive
		}

		switch lead := job.FailedAt.Sub(deleted); {
		case lead < 0:
			return true
		case lead == 0:
			// The deletion has failed the Job, unless something else can have: another pod, container restarts or a deadline.
			return trigger != nil || !job.KeepsFailedPods || job.FailureReason == batchv1.JobReasonDeadlineExceeded
		default:
			return followsTrigger && lead <= podinfo.MaxClockSkew // The Job controller's clock may be ahead.
		}
	}
}

// podsSeenBefore returns the names of the pods whose failures the controller received before the given one, which may be nil.
func (a *attempt) podsSeenBefore(f *trainer.Failure) sets.Set[string] {
	if f == nil || a.isRecordedCause(f) {
		return nil
	}

	names := sets.New[string]()
	for _, pod := range a.Children.FailedPods {
		if pod.Name == f.Pod {
			return names
		}
		names.Insert(pod.Name)
	}

	return nil
}

// firstTrigger returns the first failure, other than a deletion, that can have failed a Job. It returns nil if
// there is none.
func (a *attempt) firstTrigger(failed []*podinfo.Pod) *trainer.Failure {
	candidates := filter(a.recordedFailures(), func(f *trainer.Failure) bool { return isDisruption(f) || a.isRecordedCause(f) })
	for _, pod := range failed {
		// A Job does not see the error of a pod that is deleted before it has terminated.
		if isDisruption(pod.Failure) || !pod.DeletedWhileRunning {
			candidates = append(candidates, exitOf(pod))
		}
	}

	failedFirst := sets.New[string]()
	for _, job := range a.failedJobs() {
		if job.FailedAt.Equal(a.firstFailedJob.FailedAt) {
			failedFirst.Insert(job.ReplicatedJob)
		}
	}

	triggers := filter(candidates, func(f *trainer.Failure) bool {
		inFailedJob := a.firstFailedJob == nil || failedFirst.Has(f.ReplicatedJob)
		return inFailedJob && !isDeletion(f) && f.Attempt == a.number && a.stillAffectsTrainJob(f)
	})
	if len(triggers) == 0 {
		return nil
	}

	return slices.MinFunc(triggers, compareTimes)
}

// removedByScaleDown reports whether an elastic TrainJob no longer has a pod with the given index.
func (a *attempt) removedByScaleDown(index int32) bool {
	return a.status.Elastic != nil && trainjob.TrainerIndex(a.JobSet) >= 0 && index >= a.elasticNodes()
}

// elasticNodes returns the number of pods that an elastic TrainJob should have, or 0 if it is unknown.
func (a *attempt) elasticNodes() int32 {
	i := trainjob.TrainerIndex(a.JobSet)
	if i < 0 {
		return 0
	}

	nodes := trainjob.PodCount(&a.JobSet.Spec.ReplicatedJobs[i])
	if t := a.Job.Spec.Trainer; t != nil && t.NumNodes != nil {
		nodes = min(nodes, *t.NumNodes) // The cached JobSet may not reflect the scale-down yet.
	}

	return nodes
}
