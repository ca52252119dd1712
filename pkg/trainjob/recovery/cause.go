package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// scaleDownWindow is how long after a scale-down the errors of an elastic TrainJob are attributed to it. torchrun counts
// each scale-down against its maxRestarts, and exits if none are left.
const scaleDownWindow = 2 * time.Minute

// collectFailures sets a.failures from the recorded failure and the pods.
func (a *attempt) collectFailures() {
	// A resume does not replace the pods of a Job that is already failing, so their failures still explain it.
	notResumed := func(job *podinfo.Job) bool {
		return a.status.ResumeTime != nil && job.StartedAt.Before(a.status.ResumeTime.Time)
	}
	if slices.ContainsFunc(a.failedJobs(), notResumed) {
		a.status.ResumeTime = nil
	}

	var failures []*trainer.Failure
	if f := a.status.LastFailure; f != nil {
		failures = append(failures, f)
	}
	expected := a.expectedDeletions()
	pods := slices.Concat(a.Children.Pods, a.Children.FailedPods)
	failed := filter(pods, func(pod *podinfo.Pod) bool {
		return pod.Failure != nil && pod.JobSetUID == a.JobSet.UID && !expected(pod)
	})
	var byIndex podsByIndex
	if len(failed) > 0 {
		byIndex = groupByIndex(pods)
	}
	var exits []*trainer.Failure
	for _, pod := range failed {
		exits = append(exits, exitOf(pod))
		failures = append(failures, faultsReportedBy(pod, byIndex)...)
	}
	a.recordReplacements(filter(slices.Concat(failures, exits), a.stillAffectsTrainJob))
	a.exits = filter(exits, a.stillAffectsTrainJob)

	for _, pod := range failed {
		failures = append(failures, a.attribute(pod, byIndex))
	}
	a.failures = a.withoutDeletionsAfterFailure(filter(failures, a.stillAffectsTrainJob))
	slices.SortStableFunc(a.failures, a.compareFailures)
}

// podsByIndex finds the pods that a failed pod blames. Each of thousands of pods can blame one.
type podsByIndex map[int][]*podinfo.Pod

func groupByIndex(pods []*podinfo.Pod) podsByIndex {
	byIndex := make(podsByIndex, len(pods))
	for _, pod := range pods {
		byIndex[int(pod.Index)] = append(byIndex[int(pod.Index)], pod)
	}
	return byIndex
}

// faultsReportedBy returns a node fault for each pod that the preflight checks of a failed pod showed to be faulty. Such a pod
// may be unable to report the fault itself. The report only selects a rank, so it cannot name a node outside the TrainJob.
// pods must include the removed pods, because a Job deletes the faulty pod as soon as the witness fails.
func faultsReportedBy(witness *podinfo.Pod, pods podsByIndex) []*trainer.Failure {
	r := witness.Preflight
	if r == nil || len(r.FaultyIndexes) == 0 || !r.PeerFailed {
		return nil
	}
	var suspects []*podinfo.Pod
	for _, rank := range r.FaultyIndexes {
		suspects = append(suspects, pods[rank]...)
	}
	var faults []*trainer.Failure
	for _, pod := range suspects {
		isPeer := pod.JobSetUID == witness.JobSetUID && pod.ReplicatedJob == witness.ReplicatedJob && pod.Attempt == witness.Attempt
		if isPeer && pod.Node != "" {
			faults = append(faults, pod.Identify(trainer.Failure{
				Category:  trainer.CategoryNodeFault,
				Reason:    r.Reason,
				Message:   r.Message,
				Container: trainer.ContainerPreflight,
				Time:      witness.Failure.Time,
			}))
		}
	}
	return faults
}

// exitOf returns a pod's failure as its Job sees it, regardless of the pod and the time that the worker hook has reported.
func exitOf(pod *podinfo.Pod) *trainer.Failure {
	f := pod.Identify(*pod.Failure)
	f.Time = ptr.Deref(pod.DelayedExit, f.Time)
	return f
}

// attribute returns a pod's failure with the fields that identify the pod at fault. All pods report the same hang, and the
// pod with the hung process may be unable to.
func (a *attempt) attribute(reporter *podinfo.Pod, pods podsByIndex) *trainer.Failure {
	f := *reporter.Failure
	if reporter.DelayedExit != nil && trainjob.IsFailureOutdated(&f, a.status, a.JobSet) {
		f.Time = *reporter.DelayedExit // The Job has replaced another pod while this one was exiting.
	}
	if f.Category != trainer.CategoryStall {
		return reporter.Identify(f)
	}
	var candidates []*podinfo.Pod
	if f.Index != nil {
		candidates = pods[int(*f.Index)]
	}
	var suspect *podinfo.Pod
	for _, pod := range candidates {
		existed := pod.Attempt == reporter.Attempt && !pod.CreationTimestamp.After(f.Time.Time)
		isNewest := suspect == nil || suspect.CreationTimestamp.Before(&pod.CreationTimestamp)
		if existed && isNewest {
			suspect = pod
		}
	}
	if suspect != nil {
		return suspect.Identify(f)
	}
	f.ReplicatedJob = reporter.ReplicatedJob
	f.Attempt = reporter.Attempt
	return &f
}

func (a *attempt) stillAffectsTrainJob(f *trainer.Failure) bool {
	if f.Category == trainer.CategoryDisruption && a.removedByScaleDown(ptr.Deref(f.Index, -1)) {
		return false // The pod will never have a replacement.
	}
	return f.Attempt <= a.number && (!trainjob.IsFailureOutdated(f, a.status, a.JobSet) || a.cannotBeReplaced(f))
}

// cannotBeReplaced reports whether a Job does not see a pod's failure, because the pod succeeded after the kubelet stopped it,
// or because another container keeps it running. The Job keeps such a pod until a resume, even if it replaces pods that
// failed later.
func (a *attempt) cannotBeReplaced(f *trainer.Failure) bool {
	pod := a.findPod(f.Pod)
	if pod == nil || pod.DeletionTimestamp != nil || f.Time.Before(a.status.ResumeTime) {
		return false
	}
	return ptr.Deref(f.ExitCode, 1) == 0 || pod.Lingering != nil
}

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
	resumed := ptr.Deref(a.status.ResumeTime, metav1.Time{}).Time
	if job != nil {
		resumed = job.StartedAt
	}
	switch {
	case pod.Failure.Time.Time.Before(resumed):
		return true
	case pod.Terminated && pod.CreationTimestamp.Time.Before(resumed):
		return true // The kubelet resets the deletion timestamp when it confirms the deletion, which can follow a resume.
	case job == nil:
		return a.stopping()
	case job.SuccessCriteriaMet || !job.FailedAt.IsZero():
		return false // The deletion may be the reason for the Job's result.
	}
	return a.stopping() || job.Suspended || job.Resuming
}

// isDeletion reports whether a pod was deleted without any indication of who deleted it.
func isDeletion(f *trainer.Failure) bool {
	return f.Category == trainer.CategoryDisruption && f.Reason == trainer.FailureDeleted
}

func (a *attempt) removedByScaleDown(rank int32) bool {
	i := trainjob.TrainerIndex(a.JobSet)
	if a.status.Elastic == nil || i < 0 {
		return false
	}
	nodes := trainjob.PodCount(&a.JobSet.Spec.ReplicatedJobs[i])
	if t := a.Job.Spec.Trainer; t != nil && t.NumNodes != nil {
		nodes = min(nodes, *t.NumNodes) // The cached JobSet may not reflect the scale-down yet.
	}
	return rank >= nodes
}

// recordReplacements advances status.recovery.podReplacedTime past the failures whose pods have a working replacement.
func (a *attempt) recordReplacements(failures []*trainer.Failure) {
	if len(failures) == 0 {
		return
	}
	type position struct {
		replicatedJob string
		rank          int32
	}
	newest := map[position]*podinfo.Pod{}
	for _, pod := range a.pods {
		key := position{pod.ReplicatedJob, pod.Index}
		works := pod.Failure == nil && (pod.Ready || pod.Succeeded)
		if other := newest[key]; works && (other == nil || other.CreationTimestamp.Before(&pod.CreationTimestamp)) {
			newest[key] = pod
		}
	}
	var replaced time.Time
	for _, f := range failures {
		pod := newest[position{f.ReplicatedJob, ptr.Deref(f.Index, -1)}]
		hasReplacement := pod != nil && pod.Name != f.Pod
		if f.Attempt == a.number && !hasReplacement && a.isInterruption(f) {
			return // The Job may still count this pod as succeeded, so it must not be forgotten along with a later failure.
		}
		if f.Attempt != a.number || !hasReplacement {
			continue
		}
		// Pods without a rank share a position, so only the creation time distinguishes a replacement from a sibling.
		if f.Index != nil || pod.CreationTimestamp.After(f.Time.Time) {
			replaced = trainjob.LatestTime(replaced, f.Time.Add(time.Second))
		}
	}
	if !replaced.IsZero() {
		a.status.Recovery = a.recoveryStatus()
		a.status.Recovery.PodReplacedTime = new(metav1.NewTime(replaced))
	}
}

// withoutDeletionsAfterFailure removes the deletions that are the result of a failure, since a Job deletes its remaining pods
// when it fails. Timestamps have a resolution of one second and come from different clocks, so if another pod has failed,
// a deletion must precede both that failure and the failure of the Job. With restartPolicy OnFailure, container restarts can
// fail a Job without any failed pod, so a deletion must always precede the failure of such a Job.
func (a *attempt) withoutDeletionsAfterFailure(failures []*trainer.Failure) []*trainer.Failure {
	var podFailed, jobFailed []time.Time
	for _, f := range failures {
		if f.Attempt == a.number && !isDeletion(f) {
			podFailed = append(podFailed, f.Time.Time)
		}
	}
	countsRestarts := false
	for _, job := range a.failedJobs() {
		jobFailed = append(jobFailed, job.FailedAt)
		countsRestarts = countsRestarts || !job.KeepsFailedPods
	}
	firstPod, anyPod := earliest(podFailed)
	firstJob, anyJob := earliest(jobFailed)
	return filter(failures, func(f *trainer.Failure) bool {
		deleted := f.Time.Time
		switch {
		case !isDeletion(f) || f.Attempt != a.number:
			return true
		case !anyJob && (a.isRendezvousHost(f) || ptr.Deref(f.ExitCode, 1) == 0):
			return true // The Job may tolerate the other failures, and then this deletion decides the result.
		case anyPod && deleted.After(firstPod):
			return false
		case anyPod && anyJob, countsRestarts:
			return deleted.Before(firstJob)
		}
		return !anyJob || !deleted.After(firstJob)
	})
}

func earliest(times []time.Time) (time.Time, bool) {
	if len(times) == 0 {
		return time.Time{}, false
	}
	return slices.MinFunc(times, time.Time.Compare), true
}

// precedence ranks the failures of an attempt. A failure with a lower value explains those with a higher value, even if they
// were reported first.
func (a *attempt) precedence(f *trainer.Failure) int {
	switch {
	case f.Category == trainer.CategoryDisruption && a.isNeeded(f):
		return 0
	case f.Category == trainer.CategoryDisruption:
		return 1
	case f.Category == trainer.CategoryNodeFault:
		return 2
	case f.Reason == trainer.FailurePeerFailed:
		return 7
	case f.Category == trainer.CategoryPreflight && ptr.Deref(f.ExitCode, 0) == report.ExitStop:
		return 3
	case f.Category == trainer.CategoryPreflight:
		return 4
	case f.Reason == trainer.FailureEvicted, f.Reason == trainer.FailureOOMKilled:
		return 5
	}
	return 6
}

// compareFailures orders failures by how likely they are to be the root cause of the latest attempt.
func (a *attempt) compareFailures(x, y *trainer.Failure) int {
	recorded := ptr.Deref(a.status.LastFailure, trainer.Failure{}).Pod
	return cmp.Or(
		cmp.Compare(y.Attempt, x.Attempt),
		cmp.Compare(a.precedence(x), a.precedence(y)),
		x.Time.Compare(y.Time.Time),
		trueFirst(x.Pod == recorded, y.Pod == recorded),
		cmp.Compare(x.Pod, y.Pod),
		trueFirst(x.Reason == trainer.FailureNodeLost, y.Reason == trainer.FailureNodeLost), // The node has recovered since.
		trueFirst(x.ExitCode != nil, y.ExitCode != nil),                                     // The pod was still terminating when it was first seen.
	)
}

func trueFirst(x, y bool) int {
	switch {
	case x == y:
		return 0
	case x:
		return -1
	}
	return 1
}

// rootCause returns the most likely root cause of the latest attempt that had a failure, or nil.
func (a *attempt) rootCause() *trainer.Failure {
	if len(a.failures) == 0 {
		return nil
	}
	return a.failures[0]
}

func (a *attempt) currentFailures() []*trainer.Failure {
	return filter(a.failures, func(f *trainer.Failure) bool { return f.Attempt == a.number })
}

// causeOfEnding returns the failure that ended the attempt. fallback is the cause if no pod explains it, and may be nil.
func (a *attempt) causeOfEnding(fallback *trainer.Failure) *trainer.Failure {
	var cause *trainer.Failure
	if failures := a.currentFailures(); len(failures) > 0 {
		cause = failures[0].DeepCopy()
	}
	if cause != nil && cause.Category == trainer.CategoryDisruption {
		return cause
	}
	if lost := a.lostPodFailure(); lost != nil {
		return lost
	}
	switch {
	case cause == nil:
		return cmp.Or(fallback, a.unobservedFailure())
	case cause.Category == trainer.CategoryNodeFault && a.allNodesShare(cause):
		cause.Category = trainer.CategoryError
		if code := ptr.Deref(cause.ExitCode, 0); code == report.ExitReschedule || code == report.ExitStop {
			cause.Category = trainer.CategoryPreflight
		}
	case cause.Reason == trainer.FailurePeerFailed && a.followsScaleDown(cause):
		cause.Category = trainer.CategoryDisruption
		cause.Reason = trainer.FailureScaledDown
	}
	return cause
}

// lostPodFailure returns a failure for a pod that is lost or on an unreachable node, or nil.
func (a *attempt) lostPodFailure() *trainer.Failure {
	for _, pod := range a.pods {
		f := pod.Identify(trainer.Failure{
			Category: trainer.CategoryDisruption,
			Reason:   trainer.FailureNodeLost,
			Message:  podinfo.MessageNodeLost,
			Time:     a.timestamp(),
		})
		switch {
		case pod.Terminated || a.removedByScaleDown(pod.Index):
		case pod.DeletionTimestamp == nil && pod.NodeNotReady:
			return f
		case a.isLost(pod) && pod.Failure != nil && a.stillAffectsTrainJob(pod.Identify(*pod.Failure)):
			f.Message = "the pod did not terminate after its grace period"
			return f
		}
	}
	return nil
}

// unobservedFailure infers the cause of a failure from the Job, if no pod shows one.
func (a *attempt) unobservedFailure() *trainer.Failure {
	f := &trainer.Failure{
		Category: trainer.CategoryError,
		Reason:   trainer.FailureError,
		Message:  "the JobSet failed for an unknown reason",
		Attempt:  a.number,
		Time:     a.timestamp(),
	}
	failed := a.failedJobs()
	if len(failed) == 0 {
		return f
	}
	job := slices.MinFunc(failed, func(x, y *podinfo.Job) int {
		return cmp.Or(x.FailedAt.Compare(y.FailedAt), cmp.Compare(x.Name, y.Name))
	})
	f.ReplicatedJob = job.ReplicatedJob
	f.Message = fmt.Sprintf("the pods of Job %q failed for an unknown reason", job.Name)
	failedByItself := func(pod *podinfo.Pod) bool {
		return pod.Member == job.Member && pod.Failure != nil && pod.Failure.Category != trainer.CategoryDisruption
	}
	if job.KeepsFailedPods && !slices.ContainsFunc(a.pods, failedByItself) {
		f.Category = trainer.CategoryDisruption
		f.Reason = trainer.FailureDeleted
		f.Message = fmt.Sprintf("a pod of Job %q was deleted", job.Name)
	}
	return f
}

// allNodesShare reports whether every rank has the same fault on several nodes, which points to the TrainJob instead.
func (a *attempt) allNodesShare(fault *trainer.Failure) bool {
	ranks, nodes := sets.New[int32](), sets.New[string]()
	for _, f := range a.currentFailures() {
		if f.Category == trainer.CategoryNodeFault && f.Reason == fault.Reason {
			ranks.Insert(ptr.Deref(f.Index, -1))
			nodes.Insert(f.Node)
		}
	}
	return nodes.Len() > 1 && a.status.Resources.NumNodes != nil && ranks.Len() >= int(*a.status.Resources.NumNodes)
}

func (a *attempt) followsScaleDown(f *trainer.Failure) bool {
	scaled := ptr.Deref(a.status.Elastic, trainer.ElasticStatus{}).LastScaleDownTime
	return scaled != nil && !scaled.Before(&a.JobSet.CreationTimestamp) && f.Time.Sub(scaled.Time) < scaleDownWindow
}
