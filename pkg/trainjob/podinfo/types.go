package podinfo

import (
	"slices"
	"strconv"
	"time"
	"unique"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
)

// Identity is the metadata of a cached object. It is less than half the size of a
// metav1.ObjectMeta, which reduces memory usage significantly at 100,000 pods.
type Identity struct {
	Name              string
	Namespace         string
	UID               types.UID
	ResourceVersion   string
	CreationTimestamp metav1.Time
	DeletionTimestamp *metav1.Time
}

// GetName implements cache.Object.
func (i *Identity) GetName() string { return i.Name }

// GetNamespace implements cache.Object.
func (i *Identity) GetNamespace() string { return i.Namespace }

// GetObjectMeta implements metav1.ObjectMetaAccessor, which informers use to compute the cache key.
func (i *Identity) GetObjectMeta() metav1.Object {
	return &metav1.ObjectMeta{Name: i.Name, Namespace: i.Namespace, UID: i.UID, ResourceVersion: i.ResourceVersion}
}

// Member identifies a pod or Job within its JobSet, based on the labels that JobSet sets.
type Member struct {
	JobSetName    string
	JobSetUID     types.UID
	ReplicatedJob string
	// Attempt is the JobSet's restart count when the object was created.
	Attempt int32
}

// Pod holds the fields of a pod that the controller caches.
type Pod struct {
	Identity
	Member

	// Node is the node that the pod is bound to, or "".
	Node string
	// Rank is the pod's node rank, or -1.
	Rank int32
	// NodeNotReady is true if the pod is not ready only because its node has stopped responding.
	NodeNotReady bool
	// ForceDeleted is true if the pod has been deleted without a grace period.
	ForceDeleted bool
	// Ready mirrors the Ready condition.
	Ready bool
	// Succeeded is true once all containers have exited with code 0. This can happen before the phase changes.
	Succeeded bool
	// Terminated is true if the pod's phase is Succeeded or Failed.
	Terminated bool
	// Mounting is true while the kubelet has not finished setting up the pod's volumes.
	Mounting bool
	// Preemption is the scheduler's message if it has preempted the pod.
	Preemption string
	// Problem describes what prevents the pod from becoming ready without intervention, or nil.
	Problem *Waiting
	// Preflight is the result of the pod's preflight container, or nil if there is no result yet.
	Preflight *Report
	// PassedChecks lists the preflight checks that passed, even if the container was stopped before it finished.
	PassedChecks []string
	// NodeFault is the node fault detected by preflight, or nil. It is set even if the container was terminated early.
	NodeFault *NodeFault
	// Failure is set if the pod has failed or is terminating. The fields that identify the pod are left empty.
	Failure *trainer.Failure
}

// FromPod extracts the fields to cache from a pod.
func FromPod(pod *corev1.Pod) *Pod {
	_, ready := ConditionTrueSince(pod, corev1.PodReady)
	info := &Pod{
		Identity:     identityFromMeta(&pod.ObjectMeta),
		Member:       memberFromLabels(pod.Labels),
		Node:         intern(pod.Spec.NodeName),
		Rank:         Rank(pod),
		NodeNotReady: isNodeNotReady(pod),
		ForceDeleted: ptr.Deref(pod.DeletionGracePeriodSeconds, 1) == 0,
		Ready:        ready,
		Succeeded:    isPodSucceeded(pod),
		Terminated:   pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed,
	}
	info.Preflight, info.PassedChecks, info.NodeFault = preflightReport(pod)
	info.Failure = getPodFailure(pod, info.Preflight)
	if waiting := GetWaitingState(pod); waiting != nil {
		_, mounted := ConditionTrueSince(pod, corev1.PodReadyToStartContainers)
		info.Mounting = waiting.Reason == reasonCreating && !mounted
		if waiting.Hint != "" {
			waiting.Message = intern(waiting.Message)
			info.Problem = waiting
		}
	}
	if c := getPodCondition(pod, corev1.DisruptionTarget); c.Status == corev1.ConditionTrue && c.Reason == corev1.PodReasonPreemptionByScheduler {
		info.Preemption = trainjob.FirstLine(c.Message)
	}
	return info
}

func isPodSucceeded(pod *corev1.Pod) bool {
	if pod.Status.Phase != corev1.PodRunning {
		return pod.Status.Phase == corev1.PodSucceeded
	}
	statuses := pod.Status.ContainerStatuses
	return len(statuses) > 0 && !slices.ContainsFunc(statuses, func(s corev1.ContainerStatus) bool {
		return s.State.Terminated == nil || s.State.Terminated.ExitCode != 0
	})
}

// Job holds the fields of a batch Job that the controller caches.
type Job struct {
	Identity
	Member

	Suspended bool
	// Finished is true if the Job is Complete or Failed.
	Finished bool
	// FailureRequested is true if spec.activeDeadlineSeconds is 1. The controller sets this value to force the Job to fail.
	FailureRequested bool
	// WaitsForTermination is true if the Job counts a deleted pod as failed only once it has terminated.
	WaitsForTermination bool
	// StartedAt is when the Job was created or last resumed.
	StartedAt time.Time
	// FailedAt is when the Job controller determined that the Job failed, or zero. The Job's pods may still be terminating.
	FailedAt time.Time
	// MissingPods is true if the Job has fewer active pods than expected.
	MissingPods bool
	// PodGroup is the name of the kube-scheduler PodGroup that the Job's pods belong to, or "".
	PodGroup string
	// Succeeded is the number of pods that have succeeded.
	Succeeded int32
	// TemplateGeneration is the pod template's trainer.AnnotationTemplateGeneration.
	TemplateGeneration string
}

// FromJob extracts the fields to cache from a Job.
func FromJob(job *batchv1.Job) *Job {
	info := &Job{
		Identity:            identityFromMeta(&job.ObjectMeta),
		Member:              memberFromLabels(job.Labels),
		Suspended:           ptr.Deref(job.Spec.Suspend, false),
		Finished:            JobFinishedCondition(job) != nil,
		FailureRequested:    ptr.Deref(job.Spec.ActiveDeadlineSeconds, 0) == 1,
		WaitsForTermination: ptr.Deref(job.Spec.PodReplacementPolicy, "") == batchv1.Failed,
		StartedAt:           ptr.Deref(job.Status.StartTime, job.CreationTimestamp).Time,
		Succeeded:           job.Status.Succeeded,
		TemplateGeneration:  trainjob.Truncate(job.Spec.Template.Annotations[trainer.AnnotationTemplateGeneration], 32),
	}
	if group := job.Spec.Template.Spec.SchedulingGroup; group != nil {
		info.PodGroup = ptr.Deref(group.PodGroupName, "")
	}
	info.JobSetUID = ""
	if owner := metav1.GetControllerOfNoCopy(job); owner != nil {
		info.JobSetUID = owner.UID
	}
	for _, c := range slices.Backward(job.Status.Conditions) {
		if c.Status == corev1.ConditionTrue && (c.Type == batchv1.JobFailureTarget || c.Type == batchv1.JobFailed) {
			info.FailedAt = c.LastTransitionTime.Time
		}
	}
	if uncounted := job.Status.UncountedTerminatedPods; uncounted != nil {
		info.Succeeded += int32(len(uncounted.Succeeded))
	}
	wanted := ptr.Deref(job.Spec.Parallelism, 1)
	if job.Spec.Completions != nil {
		wanted = min(wanted, *job.Spec.Completions-info.Succeeded)
	}
	info.MissingPods = job.Status.Active < wanted && !info.Suspended && !info.Finished && job.DeletionTimestamp.IsZero()
	return info
}

// Event holds the fields of an Event that the controller caches.
type Event struct {
	Identity

	// ObjectKind, ObjectName and ObjectUID identify the involved object.
	ObjectKind string
	ObjectName string
	ObjectUID  types.UID
	Reason     string
	Message    string
	// Time is when the Event last occurred.
	Time time.Time
}

// FromEvent extracts the fields to cache from an Event.
func FromEvent(event *corev1.Event) *Event {
	const maxName = 253
	return &Event{
		Identity:   identityFromMeta(&event.ObjectMeta),
		ObjectKind: event.InvolvedObject.Kind,
		ObjectName: trainjob.Truncate(event.InvolvedObject.Name, maxName),
		ObjectUID:  types.UID(trainjob.Truncate(string(event.InvolvedObject.UID), maxName)),
		Reason:     trainjob.Truncate(event.Reason, maxName),
		Message:    trainjob.TruncateMiddle(event.Message),
		Time:       EventTime(event).Time,
	}
}

func identityFromMeta(meta *metav1.ObjectMeta) Identity {
	return Identity{
		Name:              meta.Name,
		Namespace:         intern(meta.Namespace),
		UID:               meta.UID,
		ResourceVersion:   meta.ResourceVersion,
		CreationTimestamp: meta.CreationTimestamp,
		DeletionTimestamp: meta.DeletionTimestamp,
	}
}

// intern deduplicates strings to save memory. The pods of a JobSet have many strings in common.
func intern(s string) string { return unique.Make(s).Value() }

func memberFromLabels(labels map[string]string) Member {
	member := Member{
		JobSetName:    intern(labels[jobset.JobSetNameKey]),
		JobSetUID:     types.UID(intern(labels[jobset.JobSetUIDKey])),
		ReplicatedJob: intern(labels[jobset.ReplicatedJobNameKey]),
	}
	if attempt, err := strconv.ParseInt(labels[trainjob.LabelRestartAttempt], 10, 32); err == nil && attempt > 0 {
		member.Attempt = int32(attempt)
	}
	return member
}

// ConditionTrueSince returns the last transition time of a pod condition. It returns false if the condition is not True.
func ConditionTrueSince(pod *corev1.Pod, conditionType corev1.PodConditionType) (metav1.Time, bool) {
	if c := getPodCondition(pod, conditionType); c.Status == corev1.ConditionTrue {
		return c.LastTransitionTime, true
	}
	return metav1.Time{}, false
}

// getPodCondition returns a condition of a pod, or the zero value if the pod does not have it.
func getPodCondition(pod *corev1.Pod, conditionType corev1.PodConditionType) corev1.PodCondition {
	if i := slices.IndexFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == conditionType }); i >= 0 {
		return pod.Status.Conditions[i]
	}
	return corev1.PodCondition{}
}

// EventTime returns when an Event last occurred, regardless of which events API recorded it. The result
// is never before the Event's creation, because the reporter's clock may be behind.
func EventTime(e *corev1.Event) metav1.Time {
	times := []time.Time{e.CreationTimestamp.Time, e.LastTimestamp.Time, e.EventTime.Time}
	if e.Series != nil {
		times = append(times, e.Series.LastObservedTime.Time)
	}
	return metav1.NewTime(slices.MaxFunc(times, time.Time.Compare))
}

// JobFinishedCondition returns the Complete or Failed condition of a Job, or nil if it has not finished.
func JobFinishedCondition(job *batchv1.Job) *batchv1.JobCondition {
	for i, c := range job.Status.Conditions {
		if c.Status == corev1.ConditionTrue && (c.Type == batchv1.JobComplete || c.Type == batchv1.JobFailed) {
			return &job.Status.Conditions[i]
		}
	}
	return nil
}
