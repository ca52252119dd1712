package builders

import (
	"strconv"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// Job returns the Job that JobSet creates for a replicated job. It has the JobSet's current restart count.
func Job(js *jobset.JobSet, replicatedJob string, opts ...func(*batchv1.Job)) *batchv1.Job {
	job := &batchv1.Job{ObjectMeta: childObjectMeta(js, replicatedJob, js.Name+"-"+replicatedJob+"-0")}
	job.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(js, jobset.GroupVersion.WithKind("JobSet"))}
	for i := range js.Spec.ReplicatedJobs {
		if rjob := &js.Spec.ReplicatedJobs[i]; rjob.Name == replicatedJob {
			job.Spec = *rjob.Template.Spec.DeepCopy()
		}
	}
	job.Spec.Suspend = js.Spec.Suspend
	return applyOptions(job, opts)
}

// PodOption modifies a pod.
type PodOption = func(*corev1.Pod)

// Pod returns a ready pod that belongs to the replicated job "node" and has the JobSet's current restart count. The pod
// is bound to the Kubernetes node "node-<name>".
func Pod(js *jobset.JobSet, name string, opts ...PodOption) *corev1.Pod {
	pod := applyOptions(&corev1.Pod{
		ObjectMeta: childObjectMeta(js, "node", name),
		Spec:       corev1.PodSpec{NodeName: "node-" + name},
		Status: corev1.PodStatus{
			Phase:      corev1.PodRunning,
			Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}},
		},
	}, opts)

	job := Job(js, pod.Labels[jobset.ReplicatedJobNameKey])
	pod.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(job, batchv1.SchemeGroupVersion.WithKind("Job"))}

	return pod
}

// MPIWorker adds the volume that identifies a pod of the replicated job "node" as an MPI worker.
func MPIWorker(pod *corev1.Pod) {
	pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: "mpi-ssh-auth"})
}

// Phase replaces the pod's status with a status that contains only the given phase.
func Phase(phase corev1.PodPhase) PodOption {
	return func(pod *corev1.Pod) { pod.Status = corev1.PodStatus{Phase: phase} }
}

// MarkUnschedulable marks the pod as unschedulable with the given scheduler message.
func MarkUnschedulable(message string) PodOption {
	return func(pod *corev1.Pod) {
		pod.Spec.NodeName = ""
		pod.Status = corev1.PodStatus{Phase: corev1.PodPending, Conditions: []corev1.PodCondition{{
			Type:    corev1.PodScheduled,
			Status:  corev1.ConditionFalse,
			Reason:  corev1.PodReasonUnschedulable,
			Message: message,
		}}}
	}
}

// MarkTerminating marks the pod as deleted, with a grace period that ends at the given time.
func MarkTerminating(until time.Time) PodOption {
	return func(pod *corev1.Pod) { pod.DeletionTimestamp = &metav1.Time{Time: until} }
}

// BuiltInChecks adds the init containers of the built-in preflight checks.
func BuiltInChecks(pod *corev1.Pod) {
	pod.Spec.InitContainers = append(pod.Spec.InitContainers,
		corev1.Container{Name: trainer.ContainerPreflightInstall}, corev1.Container{Name: trainer.ContainerPreflight})
}

// Preflight marks the pod's built-in checks as terminated, with a report that contains one node-scoped check.
func Preflight(exitCode int32, outcome, reason string, at time.Time) PodOption {
	status := "Fail"
	if outcome == "Pass" {
		status = "Pass"
	}
	result := `"outcome":"` + outcome + `","scope":"Node","reason":"` + reason + `","message":"check result"`
	return func(pod *corev1.Pod) {
		BuiltInChecks(pod)
		pod.Status.InitContainerStatuses = []corev1.ContainerStatus{{
			Name: trainer.ContainerPreflight,
			State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{
				ExitCode:   exitCode,
				FinishedAt: metav1.NewTime(at),
				Message: `{"apiVersion":"preflight.trainer.kubeflow.org/v1alpha1","kind":"PreflightReport",` +
					result + `,"checks":[{"name":"gpu","status":"` + status + `",` + result + `}]}`,
			}},
		}}
	}
}

// Event returns a Warning event about an object of the given kind.
func Event(kind string, obj metav1.Object, reason, message string, at time.Time) *corev1.Event {
	return &corev1.Event{
		ObjectMeta:     objectMeta(obj.GetNamespace(), obj.GetName()+"."+reason),
		InvolvedObject: corev1.ObjectReference{Kind: kind, Name: obj.GetName(), UID: obj.GetUID()},
		Type:           corev1.EventTypeWarning,
		Reason:         reason,
		Message:        message,
		LastTimestamp:  metav1.NewTime(at),
	}
}

func childObjectMeta(js *jobset.JobSet, replicatedJob, name string) metav1.ObjectMeta {
	meta := objectMeta(js.Namespace, name)
	meta.Labels = map[string]string{
		jobset.JobSetNameKey:                 js.Name,
		jobset.JobSetUIDKey:                  string(js.UID),
		jobset.ReplicatedJobNameKey:          replicatedJob,
		"jobset.sigs.k8s.io/restart-attempt": strconv.Itoa(int(js.Status.Restarts)),
	}
	if attempt, found := js.Labels[trainer.LabelAttempt]; found {
		meta.Labels[trainer.LabelAttempt] = attempt
	}
	return meta
}
