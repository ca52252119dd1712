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
	"github.com/trainjob/controller/pkg/trainjob"
)

// maxFailureMessage is the maximum number of bytes that the kubelet reads from a container's log.
const maxFailureMessage = 2048

// peerDisconnectRegexp matches the errors that Gloo, NCCL and the torchrun store report when another rank has exited.
// Ranks often exit within the same second, so exit times alone do not identify the rank that failed first.
var peerDisconnectRegexp = regexp.MustCompile(`Connection closed by peer|gloo.*Connection reset by peer|ncclRemoteError|remote process exited|` +
	`DistNetworkError|RendezvousConnectionError`)

// getPodFailure returns the failure of a failed or terminating pod, or nil. It sets only the reason,
// message, container, exit code and time.
func getPodFailure(pod *corev1.Pod, preflight *Report) *trainer.Failure {
	container, exit := findTerminatedContainer(pod)
	failure := getDisruptionFailure(pod)
	switch {
	case failure == nil, exit == nil, exit.FinishedAt.IsZero(), !exit.FinishedAt.Before(&failure.Time):
	case exit.ExitCode == 0:
		return nil // The pod succeeded before the disruption.
	case failure.Reason == trainer.FailureDeleted && ptr.Deref(pod.DeletionGracePeriodSeconds, 1) == 0:
		exit = nil // Deleting with a zero grace period resets deletionTimestamp, so it is unknown whether the container exited first.
	case pod.Spec.RestartPolicy == corev1.RestartPolicyNever:
		failure = nil // The pod failed before the disruption.
	default:
		exit = nil // The container was restarted after this exit.
	}
	if failure == nil {
		if exit == nil || exit.ExitCode == 0 {
			return nil
		}
		failure = newContainerFailure(pod, container, exit)
		if container == trainer.ContainerPreflight && preflight != nil {
			failure.Reason, failure.Message = preflight.Reason, preflight.Message
			if preflight.PeerFailed {
				failure.Reason = trainer.FailurePeerFailed
			}
		}
	}
	if exit != nil {
		failure.Container, failure.ExitCode = container, new(exit.ExitCode)
	}
	return failure
}

// findTerminatedContainer returns the first container that failed or, if all succeeded, the last container to exit. It returns nil
// if there is no such container. Sidecars are ignored, because the kubelet kills them when the pod finishes.
func findTerminatedContainer(pod *corev1.Pod) (container string, exit *corev1.ContainerStateTerminated) {
	for i, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		t := cmp.Or(s.State.Terminated, s.LastTerminationState.Terminated)
		// An init container that is being retried in place has not failed yet.
		stoppedRetrying := pod.Status.Phase == corev1.PodFailed || (s.State.Waiting != nil && s.State.Waiting.Reason == reasonCrashLoop)
		switch {
		case t == nil, i < len(pod.Status.InitContainerStatuses) && (!stoppedRetrying || isSidecar(pod, s.Name)):
		case t.ExitCode != 0 && (exit == nil || t.FinishedAt.Before(&exit.FinishedAt)),
			isPodSucceeded(pod) && (exit == nil || exit.FinishedAt.Before(&t.FinishedAt)):
			container, exit = s.Name, t
		}
	}
	return container, exit
}

// newContainerFailure describes a container that exited with a non-zero code.
func newContainerFailure(pod *corev1.Pod, container string, exit *corev1.ContainerStateTerminated) *trainer.Failure {
	message := strings.TrimSpace(exit.Message)
	failure := &trainer.Failure{
		Reason:  failureReason(exit.Reason),
		Message: strings.ToValidUTF8(strings.Clone(message[max(0, len(message)-maxFailureMessage):]), ""),
		Time:    cmp.Or(exit.FinishedAt, pod.CreationTimestamp),
	}
	if failure.Reason == trainer.FailureOOMKilled {
		cause := "the node or the pod ran out of memory"
		for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
			if limit, ok := c.Resources.Limits[corev1.ResourceMemory]; ok && c.Name == container {
				cause = fmt.Sprintf("the container's memory limit is %s", &limit)
			}
		}
		failure.Message = strings.TrimSpace(failure.Message + "\n" + cause)
	} else if peerDisconnectRegexp.MatchString(cmp.Or(trainjob.LastError(failure.Message), failure.Message)) {
		failure.Reason = trainer.FailurePeerFailed
	}
	return failure
}

// getDisruptionFailure returns a failure that describes why the pod was disrupted, or nil.
func getDisruptionFailure(pod *corev1.Pod) (failure *trainer.Failure) {
	deleted, c := pod.DeletionTimestamp != nil, getPodCondition(pod, corev1.DisruptionTarget)
	switch {
	// DisruptionTarget does not guarantee that the pod will be terminated, unless the kubelet set the condition.
	case c.Status == corev1.ConditionTrue && (deleted || c.Reason == corev1.PodReasonTerminationByKubelet):
		failure = &trainer.Failure{Reason: trainer.FailureEvicted, Message: trainjob.FirstLine(c.Message), Time: c.LastTransitionTime}
	case pod.Status.Phase == corev1.PodFailed && pod.Status.Reason != "": // The kubelet rejected the pod.
		started := ptr.Deref(pod.Status.StartTime, pod.CreationTimestamp)
		return &trainer.Failure{Reason: failureReason(pod.Status.Reason), Message: trainjob.FirstLine(pod.Status.Message), Time: started}
	case deleted:
		grace := time.Duration(ptr.Deref(pod.DeletionGracePeriodSeconds, 0)) * time.Second
		failure = &trainer.Failure{Reason: trainer.FailureDeleted, Time: metav1.NewTime(pod.DeletionTimestamp.Add(-grace))}
	default:
		return nil
	}
	// The Job controller usually deletes a pod on an unreachable node before the pod is evicted, because the other ranks fail first.
	if c.Status == corev1.ConditionTrue && c.Reason == corev1.PodReasonPreemptionByScheduler {
		failure.Reason = trainer.FailurePreempted
	} else if c.Reason == "DeletionByPodGC" || isNodeNotReady(pod) {
		failure.Reason, failure.Message = trainer.FailureNodeLost, messageNodeLost
	}
	return failure
}

const messageNodeLost = "the node stopped responding"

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

// StallCause returns the failure to report if training stalls because this pod is not ready or is stuck terminating.
func (p *Pod) StallCause() *trainer.Failure {
	cause := trainer.Failure{Reason: string(trainer.StallPodsNotReady), Message: "the pod is not ready"}
	switch {
	case p.NodeNotReady:
		cause.Reason, cause.Message = trainer.FailureNodeLost, messageNodeLost
	case p.DeletionTimestamp != nil:
		cause.Message = "the pod is stuck terminating; check its node and its finalizers"
	case p.Problem != nil:
		cause.Message = p.Problem.Message
	}
	return p.withPodIdentity(cause)
}

// withPodIdentity returns a copy of a failure with the pod's identifying fields set.
func (p *Pod) withPodIdentity(failure trainer.Failure) *trainer.Failure {
	failure.ReplicatedJob, failure.Pod, failure.Node, failure.Attempt = p.ReplicatedJob, p.Name, p.Node, p.Attempt
	if p.Rank >= 0 {
		failure.Rank = new(p.Rank)
	}
	return &failure
}

// getPodFailures returns the failures of a JobSet's pods, sorted by pod name.
func getPodFailures(children Children) []*trainer.Failure {
	var all []*trainer.Failure
	for _, pod := range slices.Concat(children.Pods, children.DeletedPods) {
		// Pods are also deleted on suspension, scale-down and cleanup. A deletion counts as a failure only if it
		// caused the Job to fail.
		failedAfterward := func(job *Job) bool { return job.Member == pod.Member && pod.Failure.Time.Time.Before(job.FailedAt) }
		if f := pod.Failure; f != nil && (f.Reason != trainer.FailureDeleted || slices.ContainsFunc(children.Jobs, failedAfterward)) {
			all = append(all, pod.withPodIdentity(*f))
		}
	}
	slices.SortStableFunc(all, func(a, b *trainer.Failure) int { return cmp.Compare(a.Pod, b.Pod) })
	return all
}
