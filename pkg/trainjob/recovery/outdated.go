package recovery

import (
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// stillAffectsTrainJob reports whether a failure is still evidence, because the TrainJob has not recovered from it.
func (a *attempt) stillAffectsTrainJob(f *trainer.Failure) bool {
	if f.Attempt > a.number || f.Time.Time.Before(a.resumedAt) {
		return false
	}
	if isEvent(f) && a.removedByScaleDown(ptr.Deref(f.Index, -1)) {
		return false // The pod will never have a replacement.
	}

	return !trainjob.IsFailureOutdated(f, a.status, a.JobSet) || a.cannotBeReplaced(f) || a.mayHaveFailedJob(f)
}

// mayHaveFailedJob reports whether a pod's error directly preceded the failure of a Job. The TrainJob has not recovered from
// such an error, even if its timestamp is no later than that of a pod that has been replaced.
func (a *attempt) mayHaveFailedJob(f *trainer.Failure) bool {
	if a.firstFailedJob == nil || isEvent(f) || a.findPod(f.Pod) == nil {
		return false
	}

	return a.firstFailedJob.FailedAt.Sub(f.Time.Time) <= podinfo.MaxClockSkew
}

// cannotBeReplaced reports whether a Job does not see a pod's failure, because the pod succeeded after the kubelet stopped it,
// or because another container keeps it running. The Job keeps such a pod until a resume, even if it replaces pods that
// failed later.
func (a *attempt) cannotBeReplaced(f *trainer.Failure) bool {
	pod := a.findPod(f.Pod)
	if pod == nil || pod.DeletionTimestamp != nil {
		return false
	}

	return exitedWithZero(f) || pod.Lingering != nil
}

// findResumeTime returns when a resume replaced the pods, or zero. Only the Jobs show that: a brief suspension may not reach
// them, and a Job that is already failing ignores it.
func (a *attempt) findResumeTime() time.Time {
	if a.status.ResumeTime == nil || len(a.jobs) == 0 {
		return time.Time{}
	}

	resumed := a.status.ResumeTime.Time
	for _, job := range a.jobs {
		finishedStep := job.SuccessCriteriaMet && !a.training[job.ReplicatedJob] && !trainjob.JobSetCompleted(a.JobSet)
		restarting := job.FailedAt.IsZero() && !job.SuccessCriteriaMet && job.IsStopped()
		if !finishedStep && !restarting && job.StartedAt.Before(resumed) {
			resumed = job.StartedAt
		}
	}

	return resumed
}

// forgetFailuresBeforeResume marks status.lastFailure as outdated if a resume has replaced its pod.
func (a *attempt) forgetFailuresBeforeResume() {
	if f := trainjob.CurrentFailure(a.status, a.JobSet); f != nil && f.Time.Time.Before(a.resumedAt) {
		a.forgetFailuresBefore(a.resumedAt)
	}
}

// position identifies a pod and its replacements. The pods of a replicated job that have no index share a position.
type position struct {
	replicatedJob string
	index         int32
}

func positionOf(f *trainer.Failure) position {
	return position{replicatedJob: f.ReplicatedJob, index: ptr.Deref(f.Index, -1)}
}

// forgetReplacedPods marks the failures whose pods have a working replacement as outdated.
func (a *attempt) forgetReplacedPods(failures []*trainer.Failure) {
	failures = filter(failures, func(f *trainer.Failure) bool { return f.Attempt == a.number })
	if len(failures) == 0 {
		return
	}

	isReplaced := a.replacements()
	replaced := filter(failures, isReplaced)
	if len(replaced) == 0 {
		return
	}

	// The errors of the other pods are consequences of the same incident, but a stopped pod needs a replacement of its own.
	a.forgetFailuresBefore(slices.MaxFunc(replaced, compareTimes).Time.Add(time.Second))
	a.setOtherFailures(filter(failures, func(f *trainer.Failure) bool { return wasStopped(f) && !isReplaced(f) }))
}

// replacements returns a function that reports whether a failed pod has a replacement that is ready or has succeeded.
func (a *attempt) replacements() func(*trainer.Failure) bool {
	newest := map[position]*podinfo.Pod{}
	for _, pod := range a.pods {
		key := position{replicatedJob: pod.ReplicatedJob, index: pod.Index}
		works := pod.Ready || pod.Succeeded
		isNewest := newest[key] == nil || newest[key].CreationTimestamp.Before(&pod.CreationTimestamp)
		if works && isNewest && pod.Failure == nil {
			newest[key] = pod
		}
	}

	hasOnePod := sets.New[string]()
	for i := range a.JobSet.Spec.ReplicatedJobs {
		if rjob := &a.JobSet.Spec.ReplicatedJobs[i]; trainjob.PodCount(rjob) == 1 {
			hasOnePod.Insert(rjob.Name)
		}
	}

	return func(f *trainer.Failure) bool {
		pod := newest[positionOf(f)]
		if pod == nil || pod.Name == f.Pod {
			return false
		}

		// If several pods share a position, only the creation time distinguishes a replacement from a sibling.
		return f.Index != nil || hasOnePod.Has(f.ReplicatedJob) || pod.CreationTimestamp.After(f.Time.Time)
	}
}

func (a *attempt) forgetFailuresBefore(t time.Time) {
	a.status.Recovery = a.recoveryStatus()
	previous := ptr.Deref(a.status.Recovery.PodReplacedTime, metav1.Time{})
	a.status.Recovery.PodReplacedTime = new(metav1.NewTime(trainjob.LatestTime(previous.Time, t)))
}

func compareTimes(x, y *trainer.Failure) int { return x.Time.Compare(y.Time.Time) }
