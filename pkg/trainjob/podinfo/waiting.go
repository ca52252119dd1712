package podinfo

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/trainjob/controller/pkg/trainjob"
)

// Waiting describes why a pod is not ready.
type Waiting struct {
	// Reason is a CamelCase reason, such as Unschedulable. The Kubernetes reason is used if there is one.
	Reason string
	// Message is a single-line description. It is stable across repeated failures with the same cause.
	Message string
	// Hint is a sentence that suggests a fix. It is empty if no user action is required.
	Hint string
}

// Reasons that the kubelet reports for a waiting container. The API does not export them.
const (
	reasonImagePull    = "ErrImagePull"
	reasonInvalidImage = "InvalidImageName"
	reasonCrashLoop    = "CrashLoopBackOff"
	reasonConfigError  = "CreateContainerConfigError"
	reasonCreating     = "ContainerCreating"
	reasonInitializing = "PodInitializing"
)

// Reasons that the kubelet reports for a terminated container.
const (
	reasonStartError = "StartError"
	// reasonUnknown and reasonStatusUnknown mean that the container was gone when the kubelet looked for it.
	reasonUnknown       = "Unknown"
	reasonStatusUnknown = "ContainerStatusUnknown"
)

// imageReasons are the waiting reasons of a container whose image is unavailable.
var imageReasons = []string{
	reasonImagePull, "ImagePullBackOff", reasonInvalidImage, "ErrImageNeverPull",
	"ImageInspectError", "RegistryUnavailable", "SignatureValidationFailed",
}

// GetWaitingState returns the reason a pod is not ready, or nil if it is ready or has terminated.
func GetWaitingState(pod *corev1.Pod) *Waiting {
	if pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
		return nil
	}
	if pod.Spec.NodeName == "" {
		return getSchedulingWaitingState(pod)
	}
	for i := range pod.Status.InitContainerStatuses {
		status := &pod.Status.InitContainerStatuses[i]
		switch terminated := status.State.Terminated; {
		case hasStartError(status):
			return getContainerWaitingState(pod, status)
		case status.State.Running != nil && !isSidecar(pod, status.Name):
			return &Waiting{
				Reason:  "InitContainerRunning",
				Message: fmt.Sprintf("init container %s (%d of %d) is running", status.Name, i+1, len(pod.Status.InitContainerStatuses)),
			}
		case terminated != nil && terminated.ExitCode != 0:
			return &Waiting{
				Reason:  "InitContainerFailed",
				Message: "init " + describeExit(status.Name, terminated),
				Hint:    fmt.Sprintf("Check its logs: kubectl logs %s -c %s", pod.Name, status.Name),
			}
		}
	}
	for i := range pod.Status.ContainerStatuses {
		if status := &pod.Status.ContainerStatuses[i]; hasStartError(status) {
			return getContainerWaitingState(pod, status)
		}
	}
	if pod.Status.Phase != corev1.PodRunning {
		return &Waiting{Reason: reasonCreating, Message: "the kubelet is setting up the pod's volumes and containers"}
	}
	for _, status := range pod.Status.ContainerStatuses {
		if status.State.Running != nil && !status.Ready {
			return &Waiting{Reason: "NotReady", Message: "container " + status.Name + " is running but not ready"}
		}
	}
	return nil
}

func getSchedulingWaitingState(pod *corev1.Pod) *Waiting {
	if gates := pod.Spec.SchedulingGates; len(gates) > 0 {
		return &Waiting{
			Reason:  corev1.PodReasonSchedulingGated,
			Message: "the pod has scheduling gate " + gates[0].Name,
			Hint:    "Check the controller that is responsible for removing the gate.",
		}
	}
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			// Keep only the first sentence. The rest of the message reports that preemption is not helpful.
			cause, _, _ := strings.Cut(trainjob.FirstLine(c.Message), ". ")
			return &Waiting{
				Reason:  cmp.Or(trainjob.FirstLine(c.Reason), corev1.PodReasonUnschedulable),
				Message: strings.TrimSuffix(cause, "."),
				Hint:    findHint(cause, schedulingHints, describePodHint(pod.Name)),
			}
		}
	}
	return &Waiting{Reason: "Unscheduled", Message: "the scheduler has not processed the pod yet"}
}

// getContainerWaitingState describes a container that the kubelet cannot start.
func getContainerWaitingState(pod *corev1.Pod, status *corev1.ContainerStatus) *Waiting {
	waiting := &Waiting{Reason: status.State.Waiting.Reason}
	detail := trainjob.FirstLine(status.State.Waiting.Message)
	switch last := status.LastTerminationState.Terminated; {
	case slices.Contains(imageReasons, waiting.Reason):
		// During backoff, the kubelet adds a prefix to the last pull error. Drop the prefix to keep the message stable.
		if _, pullError, found := strings.Cut(detail, reasonImagePull+": "); found {
			detail = pullError
		}
		waiting.Message = fmt.Sprintf("container %s cannot pull image %s: %s",
			status.Name, trainjob.FirstLine(status.Image), cmp.Or(detail, waiting.Reason))
		waiting.Hint = "Verify that the image exists and can be pulled, or recreate the TrainJob with another image."
		if waiting.Reason == reasonInvalidImage {
			waiting.Hint = "Recreate the TrainJob with a valid image name."
		}
	case waiting.Reason == reasonCrashLoop && last != nil:
		waiting.Message = describeExit(status.Name, last) + " and is crash looping"
		waiting.Hint = fmt.Sprintf("Check its logs: kubectl logs %s -c %s --previous", pod.Name, status.Name)
	default:
		waiting.Message = fmt.Sprintf("container %s cannot start: %s", status.Name, cmp.Or(detail, waiting.Reason))
		waiting.Hint = describePodHint(pod.Name)
		if waiting.Reason == reasonConfigError {
			waiting.Hint = findHint(detail, referenceHints, waiting.Hint)
		}
	}
	return waiting
}

func hasStartError(status *corev1.ContainerStatus) bool {
	waiting := status.State.Waiting
	return waiting != nil && waiting.Reason != "" && waiting.Reason != reasonInitializing && waiting.Reason != reasonCreating
}

func isSidecar(pod *corev1.Pod, name string) bool {
	return slices.ContainsFunc(pod.Spec.InitContainers, func(c corev1.Container) bool {
		return c.Name == name && ptr.Deref(c.RestartPolicy, "") == corev1.ContainerRestartPolicyAlways
	})
}

func describeExit(container string, terminated *corev1.ContainerStateTerminated) string {
	text := fmt.Sprintf("container %s exited with code %d", container, terminated.ExitCode)
	// A JSON message, such as a preflight report, is not human-readable.
	if message := trainjob.ErrorLine(terminated.Message); message != "" && !strings.HasPrefix(strings.TrimSpace(terminated.Message), "{") {
		text += " (" + message + ")"
	}
	return text
}
