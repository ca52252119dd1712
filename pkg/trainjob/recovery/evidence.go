package recovery

import (
	"cmp"
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// collectEvidence sets a.failures and a.exits from the status and from every known version of the pods.
func (a *attempt) collectEvidence() {
	a.forgetFailuresBeforeResume()

	pods := slices.Concat(a.Children.Pods, a.Children.FailedPods)
	expected := a.expectedDeletions()
	failed := filter(pods, func(pod *podinfo.Pod) bool {
		return pod.Failure != nil && pod.JobSetUID == a.JobSet.UID && !expected(pod)
	})

	var byIndex podsByIndex
	if len(failed) > 0 {
		byIndex = groupByIndex(pods)
	}

	failures := a.recordedFailures()
	var exits []*trainer.Failure
	for _, pod := range failed {
		exits = append(exits, exitOf(pod))
		failures = append(failures, faultsReportedBy(pod, byIndex)...)
		if pod.ConcurrentError != nil && !a.removedByScaleDown(pod.Index) {
			failures = append(failures, pod.Identify(*pod.ConcurrentError))
		}
	}

	a.forgetReplacedPods(filter(slices.Concat(failures, exits), a.stillAffectsTrainJob))
	a.exits = filter(exits, a.stillAffectsTrainJob)

	for _, pod := range failed {
		failures = append(failures, a.attribute(pod, byIndex))
	}
	a.failures = slices.DeleteFunc(filter(failures, a.stillAffectsTrainJob), a.deletionsByFailedJobs(failed))

	// A failing Job deletes the pods that have not started, so they are gone by the time that the attempt ends.
	a.failures = append(a.failures, a.podsNotStarted(failed)...)
	slices.SortStableFunc(a.failures, a.compareFailures)
}

// recordedFailures returns the failures in the status, whose pods may be gone.
func (a *attempt) recordedFailures() []*trainer.Failure {
	var failures []*trainer.Failure
	if f := a.status.LastFailure; f != nil {
		failures = append(failures, f)
	}
	for _, f := range ptr.Deref(a.status.Recovery, trainer.RecoveryStatus{}).OtherFailures {
		failures = append(failures, &f)
	}

	return failures
}

// recordOtherFailures keeps the failures in the status that can still change the decision, because their pods may disappear.
// cause is the new status.lastFailure, or nil.
func (a *attempt) recordOtherFailures(cause *trainer.Failure) {
	failures := a.currentFailures()
	firstOfKind := []*trainer.Failure{
		first(failures, trainjob.IsOwnError),
		first(failures, isDisruption),
		first(failures, isSuspectedDisruption),
	}
	replacedBefore := ptr.Deref(a.status.Recovery, trainer.RecoveryStatus{}).PodReplacedTime

	a.setOtherFailures(filter(failures, func(f *trainer.Failure) bool {
		switch {
		case f.Time.Before(replacedBefore):
			return true // Only this list shows that the pod has not been replaced.
		case !a.restartable || isSameFailure(f, cause):
			return false
		case slices.Contains(firstOfKind, f):
			return true
		case a.firstFailedJob != nil:
			return false // The attempt is ending, so one disruption explains as much as several.
		}

		return wasStopped(f)
	}))
}

// maxOtherFailures is the API's limit for status.recovery.otherFailures.
const maxOtherFailures = 8

// setOtherFailures sets status.recovery.otherFailures to one version of each failure. If there are too many, it drops
// disruptions, starting with those that a Job cannot count as succeeded.
func (a *attempt) setOtherFailures(failures []*trainer.Failure) {
	if len(failures) == 0 && a.status.Recovery == nil {
		return
	}

	slices.SortStableFunc(failures, func(x, y *trainer.Failure) int {
		return cmp.Or(
			trueFirst(!isDisruption(x), !isDisruption(y)),
			trueFirst(exitedWithZero(x), exitedWithZero(y)),
			a.compareFailures(x, y),
		)
	})

	var others []trainer.Failure
	for _, f := range failures {
		known := slices.ContainsFunc(others, func(other trainer.Failure) bool { return isSameFailure(f, &other) })
		if !known && len(others) < maxOtherFailures {
			others = append(others, *f)
		}
	}

	a.status.Recovery = a.recoveryStatus()
	a.status.Recovery.OtherFailures = others
}

// currentFailures omits the failures of the attempts that JobSet has restarted.
func (a *attempt) currentFailures() []*trainer.Failure {
	return filter(a.failures, func(f *trainer.Failure) bool { return f.Attempt == a.number })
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
// may be unable to report the fault itself. The report only selects an index, so it cannot name a node outside the TrainJob.
// pods must include the removed pods, because a Job deletes the faulty pod as soon as the witness fails.
func faultsReportedBy(witness *podinfo.Pod, pods podsByIndex) []*trainer.Failure {
	r := witness.Preflight
	if r == nil || !r.PeerFailed {
		return nil
	}

	var suspects []*podinfo.Pod
	for _, index := range r.FaultyIndexes {
		suspects = append(suspects, pods[index]...)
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
	if !isDisruption(f) {
		f.Time = metav1.NewTime(exitTime(f))
	}

	return f
}

// attribute returns a pod's failure with the fields that identify the pod at fault. All pods report the same hang, and the
// pod with the hung process may be unable to.
func (a *attempt) attribute(reporter *podinfo.Pod, pods podsByIndex) *trainer.Failure {
	f := *reporter.Failure
	if trainjob.IsFailureOutdated(&f, a.status, a.JobSet) {
		f.Time = exitOf(reporter).Time // The Job may have replaced another pod while this one was exiting.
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

// podsNotStarted returns a suspected disruption for each of the given pods that training was still waiting for. This requires
// that an earlier attempt was Running, which shows that the cluster has changed, rather than that the pods can never start.
func (a *attempt) podsNotStarted(pods []*podinfo.Pod) []*trainer.Failure {
	if !a.earlierAttemptWasRunning() {
		return nil
	}

	// The replacement of a pod cannot have caused that pod's error.
	replacing := sets.New[position]()
	for _, f := range slices.Concat(a.exits, a.currentFailures()) {
		if !isEvent(f) {
			replacing.Insert(positionOf(f))
		}
	}

	peerError := first(a.currentFailures(), isPeerError)

	var failures []*trainer.Failure
	waiting := sets.New[position]()
	for _, pod := range pods {
		wasWaiting := pod.NotStarted || hadNoNodeAt(pod, peerError)
		if !wasWaiting || !a.training[pod.ReplicatedJob] {
			continue
		}

		f := a.notStartedFailure(pod, peerError)
		if a.stillAffectsTrainJob(f) && !replacing.Has(positionOf(f)) {
			failures = append(failures, f)
			waiting.Insert(positionOf(f))
		}
	}

	if elastic := a.status.Elastic; elastic != nil && a.elasticNodes()-int32(waiting.Len()) >= elastic.MinNodes {
		return filter(failures, a.isRendezvousHost)
	}

	return failures
}

func (a *attempt) earlierAttemptWasRunning() bool {
	firstRunning := a.status.FirstRunningTime
	if a.number == 1 || firstRunning == nil || firstRunning.After(a.JobSet.CreationTimestamp.Time) {
		return false
	}

	// This attempt may have become Running in the second in which it was created.
	return a.status.Training == nil || firstRunning.Before(&a.status.Training.ReadyTime)
}

// hadNoNodeAt reports whether a pod got its node only after a failure, which may be nil. In a full cluster, a waiting pod takes
// the place of the pod that has given up on it, and can start there before the Job deletes it.
func hadNoNodeAt(pod *podinfo.Pod, f *trainer.Failure) bool {
	return f != nil && pod.WaitedForNodeUntil != nil && !pod.WaitedForNodeUntil.Before(&f.Time)
}

func (a *attempt) notStartedFailure(pod *podinfo.Pod, peerError *trainer.Failure) *trainer.Failure {
	f := pod.Identify(trainer.Failure{
		Category: trainer.CategorySuspectedDisruption,
		Reason:   trainer.FailurePodNotStarted,
		Message:  "the pod was still waiting for its container to be created",
		Time:     a.timestamp(),
	})
	if pod.Node == "" || hadNoNodeAt(pod, peerError) {
		f.Node = ""
		f.Message = "the pod was still waiting for a node"
	}
	if pod.Waiting != nil && !pod.Waiting.Expected {
		f.Message += ": " + pod.Waiting.Message
	}
	if pod.Failure != nil {
		f.Time = pod.Failure.Time
	}

	return f
}

// diagnoseEnding finds the root cause of an attempt that has ended. The state of the remaining pods is evidence only now,
// because until then they could have recovered. fallback is the error if no pod has failed, and may be nil.
func (a *attempt) diagnoseEnding(fallback *trainer.Failure) diagnosis {
	failures := slices.Concat(a.withoutSharedFaults(a.currentFailures()), a.unresponsivePods(), a.podsNotStarted(a.pods))

	// A suspicion must not hide what the Job shows.
	if !slices.ContainsFunc(failures, func(f *trainer.Failure) bool { return !isSuspectedDisruption(f) }) {
		if fallback == nil {
			fallback = a.inferFromJob()
		}
		failures = append(failures, fallback)
	}

	d := a.diagnose(failures)
	if isPeerError(d.cause) && a.followsScaleDown(d.cause) {
		d.cause = d.cause.DeepCopy()
		d.cause.Category = trainer.CategoryDisruption
		d.cause.Reason = trainer.FailureScaledDown
	}

	return d
}

// unresponsivePods returns a failure for each unfinished pod that is lost, or whose node is down. A pod that is being
// deleted on such a node already has a failure.
func (a *attempt) unresponsivePods() []*trainer.Failure {
	var failures []*trainer.Failure
	for _, pod := range a.pods {
		if pod.Terminated || pod.Succeeded {
			continue
		}

		switch {
		case pod.DeletionTimestamp == nil && pod.NodeNotReady():
			failures = append(failures, pod.Identify(trainer.Failure{
				Category: trainer.CategoryDisruption,
				Reason:   trainer.FailureNodeLost,
				Message:  podinfo.MessageNodeLost,
				Time:     a.timestamp(),
			}))
		case a.isLost(pod) && pod.Failure != nil:
			failures = append(failures, pod.Identify(trainer.Failure{
				Category: trainer.CategorySuspectedDisruption,
				Reason:   trainer.FailurePodLost,
				Message:  "the pod did not terminate after its grace period",
				Time:     pod.Failure.Time,
			}))
		}
	}

	return filter(failures, a.stillAffectsTrainJob)
}

// inferFromJob returns the cause that the first failed Job shows, for an attempt in which no pod shows one.
func (a *attempt) inferFromJob() *trainer.Failure {
	f := &trainer.Failure{
		Category: trainer.CategoryError,
		Reason:   trainer.FailureError,
		Message:  "the JobSet failed for an unknown reason",
		Attempt:  a.number,
		Time:     a.timestamp(),
	}

	job := a.firstFailedJob
	if job == nil {
		return f
	}

	failedByItself := func(pod *podinfo.Pod) bool {
		return pod.Member == job.Member && pod.Failure != nil && !isDisruption(pod.Failure)
	}

	f.ReplicatedJob = job.ReplicatedJob
	switch {
	case job.FailureReason == batchv1.JobReasonDeadlineExceeded:
		f.Reason = job.FailureReason
		f.Message = fmt.Sprintf("the activeDeadlineSeconds of Job %q expired", job.Name)
	case job.KeepsFailedPods && !slices.ContainsFunc(a.pods, failedByItself):
		f.Category = trainer.CategoryDisruption
		f.Reason = trainer.FailureDeleted
		f.Message = fmt.Sprintf("a pod of Job %q was deleted", job.Name)
	default:
		f.Message = fmt.Sprintf("the pods of Job %q failed for an unknown reason", job.Name)
	}

	return f
}

// withoutSharedFaults turns a fault that all pods have, on several nodes, into an error of the TrainJob.
func (a *attempt) withoutSharedFaults(failures []*trainer.Failure) []*trainer.Failure {
	fault := first(failures, isNodeFault)
	if fault == nil || a.status.Resources.NumNodes == nil {
		return failures
	}

	isSame := func(f *trainer.Failure) bool { return isNodeFault(f) && f.Reason == fault.Reason }
	positions := sets.New[position]()
	nodes := sets.New[string]()
	for _, f := range filter(failures, isSame) {
		if !a.removedByScaleDown(positionOf(f).index) {
			positions.Insert(positionOf(f))
			nodes.Insert(f.Node)
		}
	}
	if nodes.Len() < 2 || positions.Len() < int(*a.status.Resources.NumNodes) {
		return failures
	}

	shared := fault.DeepCopy()
	shared.Category = trainer.CategoryError
	if code := ptr.Deref(fault.ExitCode, 0); isFoundByPreflight(fault) && slices.Contains(preflightExitCodes, code) {
		shared.Category = trainer.CategoryPreflight
	}

	return append(slices.DeleteFunc(slices.Clone(failures), isSame), shared)
}

// preflightExitCodes are the exit codes for which KEP-3416 specifies an action.
var preflightExitCodes = []int32{report.ExitReschedule, report.ExitStop}

// followsScaleDown reports whether a scale-down can have caused an error. torchrun counts each scale-down against its
// maxRestarts, and exits if none are left.
func (a *attempt) followsScaleDown(f *trainer.Failure) bool {
	scaled := ptr.Deref(a.status.Elastic, trainer.ElasticStatus{}).LastScaleDownTime
	return scaled != nil && !scaled.Before(&a.JobSet.CreationTimestamp) && f.Time.Sub(scaled.Time) < settlingTime
}
