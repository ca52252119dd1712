package podinfo

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/util/textutil"
	"github.com/trainjob/controller/pkg/workerhook"
)

// maxFailureMessage is the maximum number of bytes that the kubelet reads from a container's log.
const maxFailureMessage = 2048

// MessageNodeLost is the message of a failure with reason NodeLost.
const MessageNodeLost = "the node stopped responding"

// peerErrorRegexp matches the errors that Gloo, NCCL and torchrun log when another rank has exited or does not respond. It
// applies to containers without a result from the worker hook. Ranks often exit within the same second, so exit times alone
// do not identify the rank that failed first.
var peerErrorRegexp = regexp.MustCompile(`Connection closed by peer|gloo.*(Connection reset by peer|Timed out waiting)|` +
	`ncclRemoteError|remote process exited|collective operation timeout|DistNetworkError|Rendezvous(Connection|Closed)Error`)

// stop describes how something other than a pod's own containers ended the pod.
type stop struct {
	failure *trainer.Failure
	// signalTime is the earliest time at which the containers can have been signaled.
	signalTime time.Time
}

// getPodFailure returns the failure of a failed or terminating pod, or nil. It does not set the fields that identify the
// pod. Every deletion is reported as a disruption, because only the other objects show whether it was expected.
func getPodFailure(pod *corev1.Pod, preflight *Report) *trainer.Failure {
	container, exit := findExit(pod)
	stopped := cmp.Or(stoppedByKubelet(pod, exit), stoppedByDeletion(pod), markedAsFailed(pod, exit))
	if stopped == nil || stopped.failure.Reason == trainer.FailureDeleted {
		exit = backdateToHookResult(exit)
	}

	var failure *trainer.Failure
	switch {
	case exit == nil && stopped == nil:
		return nil
	case exit == nil:
		failure = stopped.failure
	case stopped != nil && !exitedBeforeStop(pod, exit, stopped):
		failure = stopped.failure
		if !exit.FinishedAt.Time.Before(stopped.signalTime) {
			failure.Container, failure.ExitCode = container, new(exit.ExitCode)
		}
	case exit.ExitCode == 0:
		return nil
	default:
		failure = newContainerFailure(pod, container, exit, preflight)
	}
	if failure.Time.Before(&pod.CreationTimestamp) {
		failure.Time = pod.CreationTimestamp // The time is unknown, or the node's clock is behind.
	}
	return failure
}

// backdateToHookResult returns an exit whose finish time is when the worker hook saw the process fail. torchrun can take so
// long to stop that the Job deletes the pod first, because another pod has failed as a consequence. exit may be nil.
func backdateToHookResult(exit *corev1.ContainerStateTerminated) *corev1.ContainerStateTerminated {
	if exit == nil || exit.ExitCode == 0 {
		return exit
	}
	result := workerhook.ParseResult(exit.Message)
	if result == nil || result.Kind == workerhook.KindPeerError {
		return exit
	}
	if result.Time < exit.StartedAt.Unix() || result.Time <= 0 || result.Time >= exit.FinishedAt.Unix() {
		return exit
	}
	exit = exit.DeepCopy()
	exit.FinishedAt = metav1.Unix(result.Time, 0)
	return exit
}

// delayedExit returns when the container exited if its failure was backdated, and nil otherwise. failure may be nil.
func delayedExit(pod *corev1.Pod, failure *trainer.Failure) *metav1.Time {
	if failure == nil {
		return nil
	}
	fromHook := failure.Rank != nil || failure.Category == trainer.CategoryStall
	if _, exit := findExit(pod); fromHook && failure.Time.Before(&exit.FinishedAt) {
		return new(exit.FinishedAt)
	}
	return nil
}

// exitedBeforeStop reports whether a container's exit, rather than the stop, determined the result of the pod.
func exitedBeforeStop(pod *corev1.Pod, exit *corev1.ContainerStateTerminated, stopped *stop) bool {
	if exit.FinishedAt.IsZero() {
		return false
	}
	// A pod that has terminated is deleted without a grace period. The kubelet also does this to confirm a graceful
	// deletion, which resets the deletion timestamp. The controller has seen the previous version in that case.
	immediate := ptr.Deref(pod.DeletionGracePeriodSeconds, 1) == 0
	earlier := exit.FinishedAt.Time.Before(stopped.signalTime)
	switch {
	case exit.ExitCode == 0 && immediate:
		return !exit.FinishedAt.After(stopped.signalTime)
	case exit.ExitCode == 0:
		return earlier
	case stopped.failure.Reason == trainer.FailureDeleted && exit.Reason == reasonUnknown:
		return true // The container disappeared with its node, and the finish time is only when the node came back.
	case stopped.failure.Reason == trainer.FailureDeleted:
		return earlier && !immediate
	}
	return earlier && pod.Spec.RestartPolicy == corev1.RestartPolicyNever // Otherwise the container was restarted.
}

// stoppedByKubelet returns a stop if the kubelet rejected, evicted or shut down the pod. exit may be nil.
func stoppedByKubelet(pod *corev1.Pod, exit *corev1.ContainerStateTerminated) *stop {
	c := getPodCondition(pod, corev1.DisruptionTarget)
	hasCondition := c.Status == corev1.ConditionTrue && c.Reason == corev1.PodReasonTerminationByKubelet
	hasReason := pod.Status.Phase == corev1.PodFailed && pod.Status.Reason != ""
	if !hasCondition && !hasReason {
		return nil
	}
	stopped := &stop{failure: &trainer.Failure{Message: textutil.FirstLine(pod.Status.Message)}}
	if hasCondition {
		// The kubelet adds the condition after the containers have stopped.
		grace := time.Duration(ptr.Deref(pod.Spec.TerminationGracePeriodSeconds, corev1.DefaultTerminationGracePeriodSeconds)) * time.Second
		stopped.signalTime = c.LastTransitionTime.Add(-grace - lostAfter)
		stopped.failure.Message = textutil.FirstLine(c.Message)
		stopped.failure.Time = c.LastTransitionTime
	}
	if exit != nil && !exit.FinishedAt.IsZero() {
		stopped.failure.Time = exit.FinishedAt
	}
	stopped.failure.Category, stopped.failure.Reason = classifyKubeletStop(pod.Status.Reason, stopped.failure.Message)
	return stopped
}

// classifyKubeletStop returns the category and reason for a pod's status.reason and the kubelet's message. The message is
// needed because status.reason is empty if the containers exited with code 0, and because it is Evicted for both an
// eviction and a rejection under node pressure.
func classifyKubeletStop(reason, message string) (trainer.FailureCategory, string) {
	switch {
	case reason == "NodeShutdown", reason == "Terminated", strings.Contains(message, "imminent node shutdown"):
		return trainer.CategoryDisruption, trainer.FailureNodeShutdown
	case reason == "Preempting", strings.Contains(message, "preempted by Kubelet"):
		return trainer.CategoryDisruption, trainer.FailurePreempted
	case strings.HasPrefix(message, "Pod was rejected"):
		return trainer.CategoryNodeFault, failureReason(reason)
	case reason == "", reason == trainer.FailureEvicted:
		return trainer.CategoryError, trainer.FailureEvicted // The pod itself may have exhausted the node's resources.
	case reason == "DeadlineExceeded":
		return trainer.CategoryError, reason
	}
	return trainer.CategoryNodeFault, failureReason(reason)
}

// stoppedByDeletion returns a stop if the pod is being deleted.
func stoppedByDeletion(pod *corev1.Pod) *stop {
	if pod.DeletionTimestamp == nil {
		return nil // A DisruptionTarget condition alone does not guarantee that the pod will be deleted.
	}
	grace := time.Duration(ptr.Deref(pod.DeletionGracePeriodSeconds, 0)) * time.Second
	failure := &trainer.Failure{
		Category: trainer.CategoryDisruption,
		Reason:   trainer.FailureDeleted,
		Time:     metav1.NewTime(pod.DeletionTimestamp.Add(-grace)),
	}
	c := getPodCondition(pod, corev1.DisruptionTarget)
	if c.Status == corev1.ConditionTrue {
		failure.Reason = trainer.FailureEvicted
		failure.Message = textutil.FirstLine(c.Message)
		failure.Time = c.LastTransitionTime
	}
	switch {
	case c.Status == corev1.ConditionTrue && c.Reason == corev1.PodReasonPreemptionByScheduler:
		failure.Reason = trainer.FailurePreempted
	case c.Reason == "DeletionByPodGC", isNodeNotReady(pod):
		// If the other ranks fail first, the Job deletes a pod on an unreachable node before it is evicted.
		failure.Reason = trainer.FailureNodeLost
		failure.Message = MessageNodeLost
	}
	return &stop{failure: failure, signalTime: failure.Time.Time}
}

// markedAsFailed returns a stop if another controller, such as Kueue or the pod garbage collector, set the phase to
// Failed although no container has failed. exit may be nil.
func markedAsFailed(pod *corev1.Pod, exit *corev1.ContainerStateTerminated) *stop {
	if pod.Status.Phase != corev1.PodFailed || exit != nil {
		return nil
	}
	failure := &trainer.Failure{
		Category: trainer.CategoryDisruption,
		Reason:   trainer.FailureDeleted,
		Message:  "another controller marked the pod as failed",
	}
	for _, c := range pod.Status.Conditions {
		failure.Time.Time = trainjob.LatestTime(failure.Time.Time, c.LastTransitionTime.Time)
	}
	return &stop{failure: failure}
}

// newContainerFailure describes a container that exited with a non-zero code. preflight may be nil.
func newContainerFailure(pod *corev1.Pod, container string, exit *corev1.ContainerStateTerminated, preflight *Report) *trainer.Failure {
	message, result := strings.TrimSpace(exit.Message), workerhook.ParseResult(exit.Message)
	if result != nil {
		message = textutil.Truncate(result.Message, maxFailureMessage)
	}
	failure := &trainer.Failure{
		Category:  trainer.CategoryError,
		Reason:    failureReason(exit.Reason),
		Message:   strings.ToValidUTF8(strings.Clone(message[max(0, len(message)-maxFailureMessage):]), ""),
		Container: container,
		ExitCode:  new(exit.ExitCode),
		Time:      exit.FinishedAt,
	}
	switch {
	case container == trainer.ContainerPreflight && preflight != nil:
		failure.Category, failure.Reason, failure.Message = preflight.category(), preflight.Reason, preflight.Message
		if preflight.PeerFailed {
			failure.Reason = trainer.FailurePeerFailed
		}
	case exit.Reason == reasonUnknown, exit.Reason == reasonStatusUnknown:
		failure.Category, failure.Reason = trainer.CategoryDisruption, trainer.FailureNodeLost
		failure.Message = "the container disappeared, probably because the node restarted"
	case exit.Reason == trainer.FailureOOMKilled:
		failure.Message = strings.TrimSpace(failure.Message + "\n" + describeMemoryLimit(pod, container))
	case result != nil:
		applyHookResult(failure, result)
	case isPeerError(failure.Message):
		failure.Reason = trainer.FailurePeerFailed
	}
	return failure
}

// applyHookResult refines a container's failure. A hang is not the failure of the container that reported it, so the
// failure then has the index of the suspect's pod, if that is known.
func applyHookResult(failure *trainer.Failure, result *workerhook.Result) {
	failure.Rank = result.Rank
	switch result.Kind {
	case workerhook.KindPeerError:
		failure.Reason = trainer.FailurePeerFailed
	case workerhook.KindHang:
		failure.Category = trainer.CategoryStall
		failure.Reason = string(trainer.StallNoProgress)
		failure.Index = result.PodIndex
		failure.Container = ""
		failure.ExitCode = nil
	case workerhook.KindException:
	}
}

// isPeerError reports whether the end of a log shows only the consequence of another rank's failure.
func isPeerError(log string) bool {
	line := trainjob.LastError(log)
	if line == "" || strings.Contains(line, "SIGABRT") { // NCCL's watchdog logs its error and aborts.
		line = log
	}
	return peerErrorRegexp.MatchString(line)
}

// category returns the failure category for a preflight container that exited with a non-zero code.
func (r *Report) category() trainer.FailureCategory {
	switch {
	case r.NodeFault:
		return trainer.CategoryNodeFault
	case r.Outcome == report.Reschedule, r.Outcome == report.Fatal:
		return trainer.CategoryPreflight
	}
	return trainer.CategoryError
}

func describeMemoryLimit(pod *corev1.Pod, container string) string {
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		if limit, ok := c.Resources.Limits[corev1.ResourceMemory]; ok && c.Name == container {
			return fmt.Sprintf("the container's memory limit is %s", &limit)
		}
	}
	return "the node or the pod ran out of memory"
}

// isNodeNotReady reports whether the node lifecycle controller has marked the pod as not ready.
// Unlike the kubelet, that controller sets no reason and leaves ContainersReady true.
func isNodeNotReady(pod *corev1.Pod) bool {
	ready := getPodCondition(pod, corev1.PodReady)
	return ready.Status == corev1.ConditionFalse && ready.Reason == "" && getPodCondition(pod, corev1.ContainersReady).Status == corev1.ConditionTrue
}

// failureReason returns the kubelet's reason if it is a valid status reason, and trainer.FailureError otherwise.
func failureReason(reason string) string {
	return cmp.Or(validReasonRegexp.FindString(reason), trainer.FailureError)
}
