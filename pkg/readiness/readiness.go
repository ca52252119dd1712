package readiness

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/pkg/trainjob"
)

// Block is what keeps one pod from being ready.
type Block struct {
	// Reason is one word: Kubernetes' own where it has one, such as Unschedulable.
	Reason string
	// Message says why in one line. It is the same each time a pod fails in the same way.
	Message string
	// Remedy is what helps; "" as long as nothing is wrong and the pod only needs time.
	Remedy string
}

// Reasons that the kubelet gives for a container that waits. They are not in its API.
const (
	errImagePull     = "ErrImagePull"
	crashLoopBackOff = "CrashLoopBackOff"
	configError      = "CreateContainerConfigError"
	creating         = "ContainerCreating"
)

// createMissing is what helps where a pod refers to what is not there.
const createMissing = "create what is missing, or correct the runtime and create the job again"

// imageReasons are those of a container whose image is not there. ErrImagePull and
// ImagePullBackOff follow one another for as long as it is so.
var imageReasons = map[string]bool{
	errImagePull: true, "ImagePullBackOff": true, "InvalidImageName": true, "ErrImageNeverPull": true,
	"ImageInspectError": true, "RegistryUnavailable": true, "SignatureValidationFailed": true,
}

// BlockOf finds what a pod waits for that is not ready; nil if it is ready, or has ended.
func BlockOf(pod *corev1.Pod) *Block {
	if pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
		return nil
	}
	if pod.Spec.NodeName == "" {
		return unscheduled(pod)
	}
	if b := initializing(pod); b != nil {
		return b
	}
	for i := range pod.Status.ContainerStatuses {
		if s := &pod.Status.ContainerStatuses[i]; isStuck(s) {
			return waiting(pod, s)
		}
	}
	if pod.Status.Phase != corev1.PodRunning {
		return &Block{Reason: creating, Message: "the node prepares the pod's volumes and containers"}
	}
	for _, s := range pod.Status.ContainerStatuses {
		if s.State.Running != nil && !s.Ready {
			return &Block{Reason: "NotReady", Message: "container " + s.Name + " runs and is not ready yet"}
		}
	}
	return nil
}

// Unmounted is the block of a pod whose status tells no more than `block`, and of whose
// volumes the kubelet has said in an event that one cannot be mounted. The event outlives
// that: once the pod has its volumes, it is of no account.
func Unmounted(pod *corev1.Pod, block *Block, said string) *Block {
	_, mounted := TrueSince(pod, corev1.PodReadyToStartContainers)
	if block == nil || block.Reason != creating || mounted {
		return block
	}
	return &Block{"FailedMount", trainjob.FirstLine(said), createMissing}
}

// unscheduled is what keeps a pod from getting a node.
func unscheduled(pod *corev1.Pod) *Block {
	if gates := pod.Spec.SchedulingGates; len(gates) > 0 {
		return &Block{corev1.PodReasonSchedulingGated, "scheduling gate " + gates[0].Name + " holds the pod back",
			"see why the controller that has set the gate does not remove it"}
	}
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			// What follows the first sentence tells of preemption, which would not help either.
			why, _, _ := strings.Cut(trainjob.FirstLine(c.Message), ". ")
			return &Block{cmp.Or(c.Reason, corev1.PodReasonUnschedulable), strings.TrimSuffix(why, "."),
				"free or add nodes that fit, or create the job again with smaller requests"}
		}
	}
	return &Block{Reason: "Unscheduled", Message: "the scheduler has not looked at the pod yet"}
}

// initializing is what an init container keeps the others waiting for.
func initializing(pod *corev1.Pod) *Block {
	for i := range pod.Status.InitContainerStatuses {
		s := &pod.Status.InitContainerStatuses[i]
		ended := s.State.Terminated
		switch {
		case isStuck(s):
			return waiting(pod, s)
		case s.State.Running != nil && !sidecar(pod, s.Name):
			return &Block{Reason: "InitContainerRunning",
				Message: fmt.Sprintf("init container %s (%d of %d) has not ended", s.Name, i+1, len(pod.Status.InitContainerStatuses))}
		case ended != nil && ended.ExitCode != 0:
			return &Block{"InitContainerFailed", "init " + endOf(s.Name, ended), logs(pod, s.Name)}
		}
	}
	return nil
}

func sidecar(pod *corev1.Pod, container string) bool {
	for _, c := range pod.Spec.InitContainers {
		if c.Name == container {
			return c.RestartPolicy != nil && *c.RestartPolicy == corev1.ContainerRestartPolicyAlways
		}
	}
	return false
}

// isStuck says whether a container waits for more than its turn.
func isStuck(s *corev1.ContainerStatus) bool {
	if s.State.Waiting == nil {
		return false
	}
	reason := s.State.Waiting.Reason
	return reason != "" && reason != "PodInitializing" && reason != creating
}

// waiting is what a container waits for that the kubelet cannot start.
func waiting(pod *corev1.Pod, s *corev1.ContainerStatus) *Block {
	reason, message := s.State.Waiting.Reason, trainjob.FirstLine(s.State.Waiting.Message)
	said := func(what, remedy string) *Block {
		return &Block{reason, "container " + s.Name + what, remedy}
	}
	switch ended := s.LastTerminationState.Terminated; {
	case imageReasons[reason]:
		// While it waits to pull again, the kubelet repeats how that went before.
		if _, last, again := strings.Cut(message, errImagePull+": "); again {
			message = last
		}
		return said(fmt.Sprintf(" has no image %s: %s", s.Image, cmp.Or(message, "it cannot be pulled")),
			"make the image available, or create the job again with another one")
	case reason == configError:
		return said(": "+cmp.Or(message, "its configuration is wrong"), createMissing)
	case reason == crashLoopBackOff && ended != nil:
		return &Block{reason, endOf(s.Name, ended) + " and is started again", logs(pod, s.Name) + " --previous"}
	}
	return said(": "+cmp.Or(message, s.Image), "see the events of the pod: kubectl describe pod "+pod.Name)
}

func endOf(container string, ended *corev1.ContainerStateTerminated) string {
	text := fmt.Sprintf("container %s ended with exit code %d", container, ended.ExitCode)
	// What begins with a brace is for programs, as the report of preflight is.
	if said := trainjob.FirstLine(ended.Message); said != "" && !strings.HasPrefix(said, "{") {
		text += " (" + said + ")"
	}
	return text
}

func logs(pod *corev1.Pod, container string) string {
	return fmt.Sprintf("see what it wrote: kubectl logs %s -c %s", pod.Name, container)
}

// TrueSince says whether a condition of a pod is True, and since when; the time is zero if not.
func TrueSince(pod *corev1.Pod, kind corev1.PodConditionType) (metav1.Time, bool) {
	for _, c := range pod.Status.Conditions {
		if c.Type == kind && c.Status == corev1.ConditionTrue {
			return c.LastTransitionTime, true
		}
	}
	return metav1.Time{}, false
}

// EventTime is when an event last occurred, in either event API. It is never before the event
// was stored: the sender's clock may be behind that which dates the objects it is compared with.
func EventTime(e *corev1.Event) metav1.Time {
	times := []time.Time{e.CreationTimestamp.Time, e.LastTimestamp.Time, e.EventTime.Time}
	if e.Series != nil {
		times = append(times, e.Series.LastObservedTime.Time)
	}
	return metav1.NewTime(slices.MaxFunc(times, time.Time.Compare))
}

// JobEnd returns the Complete or Failed condition of a batch Job, nil if it has not finished.
func JobEnd(job *batchv1.Job) *batchv1.JobCondition {
	for i, c := range job.Status.Conditions {
		if c.Status == corev1.ConditionTrue && (c.Type == batchv1.JobComplete || c.Type == batchv1.JobFailed) {
			return &job.Status.Conditions[i]
		}
	}
	return nil
}
