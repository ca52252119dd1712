// Package podstatus changes the status of a pod as the kubelet does. Each function is one transition, and takes the time on the
// node's clock. The scripted kubelets decide when to apply them.
package podstatus

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

// Cause describes why the kubelet rejects or stops a pod on its own initiative.
type Cause struct {
	Reason  string
	Message string
}

// The causes for Reject.
var (
	NoHealthyDevices = Cause{
		Reason: "UnexpectedAdmissionError",
		Message: "Pod was rejected: Allocate failed due to no healthy devices present; " +
			"cannot allocate unhealthy devices nvidia.com/gpu, which is unexpected",
	}
	OutOfCPU = Cause{
		Reason:  "OutOfcpu",
		Message: "Pod was rejected: Node didn't have enough resource: cpu, requested: 8000, used: 8000, capacity: 8000",
	}
)

// The causes for MarkKilled.
var (
	NodeShutdown = Cause{
		Reason:  "Terminated",
		Message: "Pod was terminated in response to imminent node shutdown.",
	}
	NodePressure = Cause{
		Reason: "Evicted",
		Message: "The node was low on resource: memory. Threshold quantity: 100Mi, available: 61848Ki. " +
			"Container node was using 15Gi, request is 1Gi, has larger consumption of memory. ",
	}
)

// Reject fails a pod at admission, before any container starts.
func Reject(pod *corev1.Pod, cause Cause, now metav1.Time) {
	pod.Status.Phase = corev1.PodFailed
	pod.Status.StartTime = &now
	pod.Status.Reason = cause.Reason
	pod.Status.Message = cause.Message
}

// Initialize runs the only init container of a pod, which stays Pending.
func Initialize(pod *corev1.Pod, now metav1.Time) {
	initializing := runningStatus(pod.Spec.InitContainers[0], now)
	initializing.Ready = false

	pod.Status.StartTime = &now
	pod.Status.InitContainerStatuses = []corev1.ContainerStatus{initializing}
	for _, c := range pod.Spec.Containers {
		waiting := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "PodInitializing"}}
		pod.Status.ContainerStatuses = append(pod.Status.ContainerStatuses, corev1.ContainerStatus{Name: c.Name, Image: c.Image, State: waiting})
	}
	UpdateReadiness(pod, now)
}

// LackKey reports that the first container of a pod cannot start, because a ConfigMap lacks a key that it requires.
func LackKey(pod *corev1.Pod, ref *corev1.ConfigMapKeySelector) {
	waiting := &corev1.ContainerStateWaiting{
		Reason:  "CreateContainerConfigError",
		Message: "couldn't find key " + ref.Key + " in ConfigMap " + pod.Namespace + "/" + ref.Name,
	}
	pod.Status.Phase = corev1.PodPending
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{
		Name:  pod.Spec.Containers[0].Name,
		State: corev1.ContainerState{Waiting: waiting},
	}}
}

// Start makes a pod Running and ready. Its init containers succeed at once, and its sidecars keep running.
func Start(pod *corev1.Pod, now metav1.Time) {
	pod.Status.Phase = corev1.PodRunning
	pod.Status.StartTime = &now
	pod.Status.InitContainerStatuses = nil
	pod.Status.ContainerStatuses = nil

	for _, c := range pod.Spec.InitContainers {
		status := runningStatus(c, now)
		if ptr.Deref(c.RestartPolicy, "") != corev1.ContainerRestartPolicyAlways {
			terminate(&status, corev1.ContainerStateTerminated{FinishedAt: now})
			status.Ready = true
		}
		pod.Status.InitContainerStatuses = append(pod.Status.InitContainerStatuses, status)
	}
	for _, c := range pod.Spec.Containers {
		pod.Status.ContainerStatuses = append(pod.Status.ContainerStatuses, runningStatus(c, now))
	}

	SetCondition(pod, corev1.PodCondition{Type: corev1.PodInitialized, Status: corev1.ConditionTrue}, now)
	UpdateReadiness(pod, now)
}

// FailReadinessProbe makes a running container, and so its pod, unready.
func FailReadinessProbe(pod *corev1.Pod, container string, now metav1.Time) {
	Container(pod, container).Ready = false
	UpdateReadiness(pod, now)
}

// Exit terminates a container if it is running, and does not change the pod's phase. Unset fields of state get the kubelet's values.
func Exit(pod *corev1.Pod, container string, state corev1.ContainerStateTerminated, now metav1.Time) {
	if status := Container(pod, container); status != nil {
		state.FinishedAt = cmp.Or(state.FinishedAt, now)
		terminate(status, state)
		UpdateReadiness(pod, now)
	}
}

// Restart runs a terminated container again.
func Restart(pod *corev1.Pod, container string, now metav1.Time) {
	status := Container(pod, container)
	status.LastTerminationState = status.State
	status.State = corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: now}}
	status.RestartCount++
	status.Ready = true
	status.Started = new(true)
	UpdateReadiness(pod, now)
}

// Finish stops the sidecars, whose exit codes do not affect the phase, and makes the pod Succeeded or Failed.
func Finish(pod *corev1.Pod, now metav1.Time) {
	for i := range pod.Status.InitContainerStatuses {
		terminate(&pod.Status.InitContainerStatuses[i], corev1.ContainerStateTerminated{ExitCode: 143, FinishedAt: now})
	}

	failed := func(s corev1.ContainerStatus) bool {
		return s.State.Terminated == nil || s.State.Terminated.ExitCode != 0
	}
	pod.Status.Phase = corev1.PodSucceeded
	if len(pod.Status.ContainerStatuses) == 0 || slices.ContainsFunc(pod.Status.ContainerStatuses, failed) {
		pod.Status.Phase = corev1.PodFailed
	}
	UpdateReadiness(pod, now)
}

// MarkKilled records why the kubelet has stopped a pod. The kubelet does this only together with Finish.
func MarkKilled(pod *corev1.Pod, cause Cause, now metav1.Time) {
	MarkDisrupted(pod, corev1.PodReasonTerminationByKubelet, cause.Message, now)
	if pod.Status.Phase == corev1.PodFailed {
		pod.Status.Reason = cause.Reason
		pod.Status.Message = cause.Message
	}
}

// storageExceeded is why the kubelet evicts a pod that exceeds its ephemeral-storage limit.
var storageExceeded = Cause{Reason: "Evicted", Message: "Pod ephemeral local storage usage exceeds the total limit of containers 10Mi. "}

// StorageEvictionEvent returns the Event that the kubelet records before it stops a pod that exceeds a storage limit.
func StorageEvictionEvent(pod *corev1.Pod, now metav1.Time) *corev1.Event {
	return &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Name: pod.Name, Namespace: pod.Namespace},
		InvolvedObject: corev1.ObjectReference{Kind: "Pod", Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID},
		Type:           corev1.EventTypeWarning,
		Reason:         storageExceeded.Reason,
		Message:        storageExceeded.Message,
		FirstTimestamp: now,
		LastTimestamp:  now,
	}
}

// MarkStorageExceeded is like MarkKilled for that eviction, which adds no condition.
func MarkStorageExceeded(pod *corev1.Pod) {
	if pod.Status.Phase == corev1.PodFailed {
		pod.Status.Reason = storageExceeded.Reason
		pod.Status.Message = storageExceeded.Message
	}
}

// MarkDisrupted sets the DisruptionTarget condition.
func MarkDisrupted(pod *corev1.Pod, reason, message string, now metav1.Time) {
	condition := corev1.PodCondition{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue, Reason: reason, Message: message}
	SetCondition(pod, condition, now)
}

// UpdateReadiness derives the Ready and ContainersReady conditions from the phase and the containers.
func UpdateReadiness(pod *corev1.Pod, now metav1.Time) {
	condition := corev1.PodCondition{Status: corev1.ConditionFalse}
	switch {
	case pod.Status.Phase == corev1.PodSucceeded:
		condition.Reason = "PodCompleted"
	case pod.Status.Phase == corev1.PodFailed:
		condition.Reason = "PodFailed"
	case pod.Status.Phase == corev1.PodPending,
		slices.ContainsFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool { return !s.Ready }):
		condition.Reason = "ContainersNotReady"
	default:
		condition.Status = corev1.ConditionTrue
	}

	for _, condition.Type = range []corev1.PodConditionType{corev1.PodReady, corev1.ContainersReady} {
		SetCondition(pod, condition, now)
	}
}

// SetCondition adds or replaces a condition. Its transition time changes only with its status.
func SetCondition(pod *corev1.Pod, condition corev1.PodCondition, now metav1.Time) {
	condition.LastTransitionTime = now
	i := slices.IndexFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == condition.Type })
	if i < 0 {
		pod.Status.Conditions = append(pod.Status.Conditions, condition)
		return
	}

	if old := pod.Status.Conditions[i]; old.Status == condition.Status {
		condition.LastTransitionTime = old.LastTransitionTime
	}
	pod.Status.Conditions[i] = condition
}

// Container returns the status of a container or init container, or nil if the pod has not started.
func Container(pod *corev1.Pod, name string) *corev1.ContainerStatus {
	for _, statuses := range [][]corev1.ContainerStatus{pod.Status.ContainerStatuses, pod.Status.InitContainerStatuses} {
		for i := range statuses {
			if statuses[i].Name == name {
				return &statuses[i]
			}
		}
	}

	return nil
}

// IsRunning reports whether a container is running.
func IsRunning(status corev1.ContainerStatus) bool { return status.State.Running != nil }

// IsTerminal reports whether a pod is Succeeded or Failed.
func IsTerminal(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
}

func runningStatus(c corev1.Container, now metav1.Time) corev1.ContainerStatus {
	return corev1.ContainerStatus{
		Name:    c.Name,
		Image:   c.Image,
		Ready:   true,
		Started: new(true),
		State:   corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: now}},
	}
}

func terminate(status *corev1.ContainerStatus, state corev1.ContainerStateTerminated) {
	if !IsRunning(*status) {
		return
	}

	state.StartedAt = cmp.Or(state.StartedAt, status.State.Running.StartedAt)
	if state.ExitCode == 0 {
		state.Reason = cmp.Or(state.Reason, "Completed")
	}
	state.Reason = cmp.Or(state.Reason, "Error")

	status.State = corev1.ContainerState{Terminated: &state}
	status.Ready = false
	status.Started = new(false)
}
