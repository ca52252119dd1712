package recovery

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/pkg/util/textutil"
)

const (
	// lingerTimeout is how long the other containers of a pod have to exit after its main container.
	lingerTimeout = 30 * time.Second
	// jobStatusDelay is how long the Job controller may take to update the status after it has deleted the pods of a failing Job.
	jobStatusDelay = 5 * time.Second
	// jobDeletionTimeout is how long a failed JobSet may take to delete the pods of its remaining Jobs.
	jobDeletionTimeout = 30 * time.Second
	// exclusionTimeout is how long pods can stay unschedulable before the excluded nodes are allowed again.
	exclusionTimeout = 10 * time.Minute
)

// ending describes a situation in which an attempt cannot succeed.
type ending struct {
	// cause is set if the situation is its own cause. Otherwise the cause is found among the pods' failures.
	cause *trainer.Failure
	// reason, pod and warning describe what the TrainJob is waiting for if the controller does not restart it. They are empty if
	// Kubernetes handles the situation.
	reason  string
	pod     string
	warning string
}

// findEnding returns the first rule that ends the attempt, or nil.
func (a *attempt) findEnding() *ending {
	if trainjob.JobSetFinishedCondition(a.JobSet) != nil {
		return &ending{}
	}
	if a.stopping() {
		return nil
	}

	if end := a.failingJobWaitsOnlyForLostPods(); end != nil {
		return end
	}
	if a.trainingFinished() {
		return nil
	}

	return firstMatch(a.failedPodKeptRunning, a.rendezvousHostStopped, a.unschedulableWithoutExcludedNodes)
}

// firstMatch returns the result of the first rule that matches, or nil.
func firstMatch(rules ...func() *ending) *ending {
	for _, rule := range rules {
		if end := rule(); end != nil {
			return end
		}
	}

	return nil
}

// isInterruption reports whether a needed pod was stopped, and may have exited with code 0.
func (a *attempt) isInterruption(f *trainer.Failure) bool {
	if f.ExitCode == nil {
		return isDisruption(f) && a.isNeeded(f)
	}
	if *f.ExitCode != 0 {
		return false
	}

	return a.isNeeded(f) || a.belowMinNodes()
}

// belowMinNodes reports whether an elastic TrainJob has too few pods to continue. It then needs all of them, because a Job
// does not replace a pod that has succeeded.
func (a *attempt) belowMinNodes() bool {
	return a.status.Elastic != nil && !a.trainingPodsReady() && !a.trainingFinished() && !a.successCriteriaMet()
}

// interruptedPodCountedAsSucceeded matches if a Job counts more succeeded pods than there are, because a pod exited with code
// 0 after it was told to stop. Training is incomplete in that case, even if the JobSet completes.
func (a *attempt) interruptedPodCountedAsSucceeded() *ending {
	interruptions := filter(a.currentFailures(), a.isInterruption)
	if len(interruptions) == 0 {
		return nil
	}

	interrupted := sets.New[string]()
	for _, f := range interruptions {
		interrupted.Insert(f.Pod)
	}

	excess := map[string]int32{} // by replicated job
	for _, job := range a.jobs {
		if job.DeletionTimestamp.IsZero() {
			excess[job.ReplicatedJob] += job.Succeeded
		}
	}

	for _, pod := range a.pods {
		if pod.Succeeded && pod.Terminated && !interrupted.Has(pod.Name) {
			excess[pod.ReplicatedJob]--
		}
	}

	for _, f := range interruptions {
		// A Job also counts succeeded pods that have been removed since.
		pod := a.findPod(f.Pod)
		stillTerminating := pod != nil && !pod.Terminated
		if excess[f.ReplicatedJob] > 0 && !stillTerminating && a.mayBeCountedAsSucceeded(f) {
			return &ending{
				reason: trainer.ReasonPodInterrupted,
				pod:    f.Pod,
				warning: fmt.Sprintf("%s was stopped (%s), but its Job counts it as succeeded, so training is incomplete. "+
					"Set backoffLimit to restart automatically, or exit with a non-zero code on SIGTERM.", trainjob.DescribePod(f), f.Reason),
			}
		}
	}

	return nil
}

// mayBeCountedAsSucceeded reports whether the failed pod's index is among those that its Job has completed, or may be.
func (a *attempt) mayBeCountedAsSucceeded(f *trainer.Failure) bool {
	return f.Index == nil || slices.ContainsFunc(a.jobs, func(job *podinfo.Job) bool {
		return job.ReplicatedJob == f.ReplicatedJob && job.MayHaveCompleted(*f.Index)
	})
}

// failingJobWaitsOnlyForLostPods matches if a Job cannot reach its Failed condition, because pods that will never terminate
// are all that it waits for.
func (a *attempt) failingJobWaitsOnlyForLostPods() *ending {
	lost := a.lostPodIfNothingElseRuns(a.failedJobs())
	if lost == nil {
		return nil
	}
	return &ending{
		reason: trainer.ReasonPodStuckTerminating,
		pod:    lost.Name,
		warning: fmt.Sprintf("a Job has failed, and is waiting for %s to terminate. If the node is powered off, an administrator can "+
			"taint it with node.kubernetes.io/out-of-service. A TrainJob with a backoffLimit does not wait.", describePod(lost)),
	}
}

// otherJobsMayExplainFailure reports whether a pod of a failed JobSet may still turn out to be disrupted. A Job fails only
// after its pods have terminated, but a JobSet does not wait for the pods of its other Jobs. The next attempt has to wait for
// those pods anyway.
func (a *attempt) otherJobsMayExplainFailure() bool {
	finished := trainjob.JobSetFinishedCondition(a.JobSet)
	if finished == nil || trainjob.JobSetCompleted(a.JobSet) {
		return false
	}

	failed := sets.New[podinfo.Member]()
	for _, job := range a.failedJobs() {
		failed.Insert(job.Member)
	}

	return slices.ContainsFunc(a.pods, func(pod *podinfo.Pod) bool {
		switch {
		case pod.Terminated || failed.Has(pod.Member):
			return false
		case pod.DeletionTimestamp == nil:
			return !a.reached(finished.LastTransitionTime.Add(jobDeletionTimeout))
		}
		return !a.isLost(pod)
	})
}

// failedJobs returns the Jobs that have failed or are about to.
func (a *attempt) failedJobs() []*podinfo.Job {
	return filter(a.jobs, func(job *podinfo.Job) bool { return !job.FailedAt.IsZero() })
}

// lostPodIfNothingElseRuns returns a lost pod of the given Jobs if all of their other pods are lost or have terminated.
func (a *attempt) lostPodIfNothingElseRuns(jobs []*podinfo.Job) *podinfo.Pod {
	members := sets.New[podinfo.Member]()
	for _, job := range jobs {
		members.Insert(job.Member)
	}

	remaining := filter(a.pods, func(pod *podinfo.Pod) bool { return !pod.Terminated && members.Has(pod.Member) })
	if len(remaining) == 0 || len(filter(remaining, a.isLost)) < len(remaining) {
		return nil
	}

	return remaining[0]
}

// failedPodKeptRunning matches if another container hides the failure of a training container from the Job. An elastic
// TrainJob continues without any pod but index 0.
func (a *attempt) failedPodKeptRunning() *ending {
	pod := a.findLingeringPod(func(pod *podinfo.Pod) bool {
		dispensable := a.status.Elastic != nil && pod.Index != 0
		return pod.Lingering.ExitCode != 0 && !dispensable
	})
	if pod == nil {
		return nil
	}
	return &ending{reason: trainer.ReasonSidecarRunning, pod: pod.Name, warning: lingeringWarning(pod)}
}

// finishedPodKeptRunning matches if another container hides the success of training from the Job. This does not end the attempt.
func (a *attempt) finishedPodKeptRunning() *ending {
	pod := a.findLingeringPod(func(pod *podinfo.Pod) bool { return pod.Lingering.ExitCode == 0 })
	if pod == nil {
		return nil
	}
	return &ending{reason: trainer.ReasonSidecarRunning, pod: pod.Name, warning: lingeringWarning(pod)}
}

func (a *attempt) findLingeringPod(matches func(*podinfo.Pod) bool) *podinfo.Pod {
	for _, pod := range a.pods {
		if pod.Lingering == nil || pod.DeletionTimestamp != nil || !a.training[pod.ReplicatedJob] {
			continue
		}
		if matches(pod) && a.reached(pod.Lingering.ExitTime.Add(lingerTimeout)) {
			return pod
		}
	}
	return nil
}

func lingeringWarning(pod *podinfo.Pod) string {
	return fmt.Sprintf("the training container of %s exited with code %d, and the TrainJob is waiting for container %q to exit. "+
		"To stop that container automatically, make it an init container with restartPolicy: Always.",
		describePod(pod), pod.Lingering.ExitCode, pod.Lingering.Container)
}

// rendezvousHostStopped matches if index 0 of an elastic TrainJob has failed or is being deleted. The other ranks cannot
// continue without it.
func (a *attempt) rendezvousHostStopped() *ending {
	// Index 0 can exit because of a hang that is attributed to another pod.
	hangs := filter(a.exits, func(f *trainer.Failure) bool {
		return f.Attempt == a.number && f.Category == trainer.CategoryStall
	})

	for _, f := range filter(append(a.currentFailures(), hangs...), a.isRendezvousHost) {
		pod := a.findPod(f.Pod)
		stillRuns := pod != nil && !pod.Terminated && pod.DeletionTimestamp == nil
		if !stillRuns && !a.jobMayBeFailing() {
			return &ending{}
		}
	}
	return nil
}

// jobMayBeFailing reports whether a Job may have deleted a pod because another pod has failed, without showing that in its
// status yet. Until it does, the deletion looks like a disruption.
func (a *attempt) jobMayBeFailing() bool {
	failures := a.currentFailures()
	deletions := filter(failures, isDeletion)
	if a.firstFailedJob != nil || len(deletions) == len(failures) {
		return false
	}

	return slices.ContainsFunc(deletions, func(f *trainer.Failure) bool { return !a.reached(f.Time.Add(jobStatusDelay)) })
}

// unschedulableWithoutExcludedNodes matches if training cannot start, possibly because only the excluded nodes have capacity.
func (a *attempt) unschedulableWithoutExcludedNodes() *ending {
	excluded := ptr.Deref(a.status.Recovery, trainer.RecoveryStatus{}).ExcludedNodes
	if len(excluded) == 0 || a.status.Training != nil {
		return nil
	}

	waitedTooLong := func(pod *podinfo.Pod) bool {
		unscheduled := pod.Node == "" && !pod.Terminated && pod.DeletionTimestamp == nil
		return unscheduled && a.reached(pod.CreationTimestamp.Add(exclusionTimeout))
	}
	if !slices.ContainsFunc(a.pods, waitedTooLong) {
		return nil
	}

	var names []string
	for _, node := range excluded {
		names = append(names, node.Name)
	}

	return &ending{cause: &trainer.Failure{
		Category: trainer.CategoryUnschedulable,
		Reason:   string(trainer.CategoryUnschedulable),
		Message: textutil.FirstLine(fmt.Sprintf("the pods were unschedulable for %.0f minutes, so these nodes are no longer excluded: %s",
			exclusionTimeout.Minutes(), strings.Join(names, ", "))),
		Attempt: a.number,
		Time:    a.timestamp(),
	}}
}

// unreachableNode matches if a pod is on a node that has stopped responding. This does not end the attempt, because the node
// may recover before Kubernetes evicts the pod.
func (a *attempt) unreachableNode() *ending {
	for _, pod := range a.pods {
		if pod.NodeNotReady() && !pod.Terminated && pod.DeletionTimestamp == nil {
			return &ending{
				reason: trainer.ReasonNodeUnreachable,
				pod:    pod.Name,
				warning: fmt.Sprintf("node %q of pod %q has stopped responding. Unless the node recovers, "+
					"Kubernetes evicts the pod when its toleration expires.", pod.Node, pod.Name),
			}
		}
	}
	return nil
}

// lostPodNotReplaced matches if a Job waits for a lost pod to terminate before it replaces that pod. This does not end the
// attempt, because the runtime has asked to wait.
func (a *attempt) lostPodNotReplaced() *ending {
	waiting := map[podinfo.Member]*podinfo.Job{}
	for _, job := range a.jobs {
		if job.WaitsForTermination {
			waiting[job.Member] = job
		}
	}

	for _, pod := range a.pods {
		job := waiting[pod.Member]
		awaited := job != nil && !pod.CreationTimestamp.Before(&job.CreationTimestamp) // A resume can recreate the Job.
		if awaited && a.isLost(pod) {
			return &ending{
				reason: trainer.ReasonPodStuckTerminating,
				pod:    pod.Name,
				warning: fmt.Sprintf("a Job with podReplacementPolicy: Failed is waiting for %s to terminate. "+
					"If the node is powered off, an administrator can taint it with node.kubernetes.io/out-of-service.", describePod(pod)),
			}
		}
	}

	return nil
}

func describePod(pod *podinfo.Pod) string {
	return trainjob.DescribePod(pod.Identify(trainer.Failure{}))
}
