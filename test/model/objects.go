package model

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/podstatus"
)

// These accessors do not use pkg/trainjob, so that bugs in that package cannot mask violations.

var runtimeKey = key{resource: runtimes, name: "runtime"}

func snapshotKey(jobName string) key {
	return key{resource: configMaps, name: jobName + "-runtime-snapshot"}
}

func caBundleKey(jobName string) key {
	return key{resource: configMaps, name: jobName + "-tls-config"}
}

func claimKey(jobName string) key {
	return key{resource: claims, name: claimTemplate + "-" + jobName}
}

// jobKey returns the key of the only Job of a replicated job.
func jobKey(jobSetName, replicatedJob string) key {
	return key{resource: jobs, name: jobSetName + "-" + replicatedJob + "-0"}
}

func (s *server) trainJob(o *object) *trainer.TrainJob { return decode[trainer.TrainJob](s, o) }

func (s *server) jobSet(o *object) *jobset.JobSet { return decode[jobset.JobSet](s, o) }

func (s *server) job(o *object) *batchv1.Job { return decode[batchv1.Job](s, o) }

func (s *server) pod(o *object) *corev1.Pod { return decode[corev1.Pod](s, o) }

func podKey(pod *corev1.Pod) key { return key{resource: pods, name: pod.Name} }

// getJobName returns the name of the replicated job that a Job or a pod belongs to.
func getJobName(o metav1.Object) string { return o.GetLabels()[jobset.ReplicatedJobNameKey] }

// getIndex returns a pod's completion index.
func getIndex(pod *corev1.Pod) int {
	index, err := strconv.Atoi(pod.Annotations[batchv1.JobCompletionIndexAnnotation])
	must(err)
	return index
}

func isReady(pod *corev1.Pod) bool {
	return hasPodCondition(pod, corev1.PodReady, corev1.ConditionTrue)
}

// getNodeNotReadyTime returns when the node controller marked a pod. Unlike the kubelet, it gives no reason.
func getNodeNotReadyTime(pod *corev1.Pod) (at time.Time, marked bool) {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodReady && c.Status == corev1.ConditionFalse && c.Reason == "" {
			return c.LastTransitionTime.Time, true
		}
	}

	return time.Time{}, false
}

// isLost reports whether the controller may stop waiting for a pod that is being deleted.
func isLost(pod *corev1.Pod) bool {
	if pod.DeletionTimestamp == nil || podstatus.IsTerminal(pod) {
		return false
	}
	if at, marked := getNodeNotReadyTime(pod); marked && time.Since(at) >= nodeLostAfter {
		return true
	}

	return time.Since(pod.DeletionTimestamp.Time) >= lostAfter
}

func isActive(pod *corev1.Pod) bool { return !podstatus.IsTerminal(pod) && !isLost(pod) }

// getExit returns how a pod's main container has exited, or the zero value.
func getExit(pod *corev1.Pod) corev1.ContainerStateTerminated {
	status := podstatus.Container(pod, pod.Spec.Containers[0].Name)
	if status == nil {
		return corev1.ContainerStateTerminated{}
	}

	return ptr.Deref(status.State.Terminated, corev1.ContainerStateTerminated{})
}

// getClaimKey returns the key of the claim that a pod mounts, or the zero value.
func getClaimKey(pod *corev1.PodSpec) key {
	for _, volume := range pod.Volumes {
		if volume.PersistentVolumeClaim != nil {
			return key{resource: claims, name: volume.PersistentVolumeClaim.ClaimName}
		}
	}

	return key{}
}

// getLiveUID returns the UID of an object, or "" if the object is nil or is being deleted.
func getLiveUID(o *object) types.UID {
	if o == nil || o.GetDeletionTimestamp() != nil {
		return ""
	}

	return o.GetUID()
}

// getUnwantedNodes returns the nodes that the first required and the first preferred node affinity term of a pod rule out.
func getUnwantedNodes(pod *corev1.PodSpec) (excluded, avoided []string) {
	if pod.Affinity == nil || pod.Affinity.NodeAffinity == nil {
		return nil, nil
	}

	ruledOutBy := func(term corev1.NodeSelectorTerm) (nodes []string) {
		for _, field := range term.MatchFields {
			if field.Key == metav1.ObjectNameField && field.Operator == corev1.NodeSelectorOpNotIn {
				nodes = append(nodes, field.Values...)
			}
		}

		return nodes
	}
	if required := pod.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution; required != nil {
		excluded = ruledOutBy(required.NodeSelectorTerms[0])
	}
	if preferred := pod.Affinity.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution; len(preferred) > 0 {
		avoided = ruledOutBy(preferred[0].Preference)
	}

	return excluded, avoided
}

// getRecordedNodes returns the excluded and the avoided nodes in a TrainJob's status.
func getRecordedNodes(job *trainer.TrainJob) (excluded, avoided []string) {
	recovery := ptr.Deref(job.Status.Recovery, trainer.RecoveryStatus{})
	for _, node := range recovery.Nodes {
		if node.Excluded {
			excluded = append(excluded, node.Name)
		} else {
			avoided = append(avoided, node.Name)
		}
	}

	return excluded, avoided[max(len(avoided)-maxAvoidedNodes, 0):]
}

// getFailureReason returns the reason of a Job's FailureTarget condition, or "".
func getFailureReason(job *batchv1.Job) string {
	for _, c := range job.Status.Conditions {
		if c.Type == batchv1.JobFailureTarget {
			return c.Reason
		}
	}

	return ""
}

func hasPodCondition(pod *corev1.Pod, conditionType corev1.PodConditionType, status corev1.ConditionStatus) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == conditionType && c.Status == status
	})
}

// hasCondition reports whether a Job has one of the given conditions.
func hasCondition(job *batchv1.Job, conditionTypes ...batchv1.JobConditionType) bool {
	return slices.ContainsFunc(job.Status.Conditions, func(c batchv1.JobCondition) bool {
		return slices.Contains(conditionTypes, c.Type)
	})
}

// getOwnerUID returns the UID of an object's owner, or "" if the object is nil or has no owner.
func getOwnerUID(o *object) types.UID {
	if o != nil {
		if owners := o.GetOwnerReferences(); len(owners) > 0 {
			return owners[0].UID
		}
	}
	return ""
}

// isSuspended returns spec.suspend of a TrainJob, JobSet or Job.
func isSuspended(o *object) bool {
	suspend, _, _ := unstructured.NestedBool(o.Object, "spec", "suspend")
	return suspend
}

func isManagedExternally(job *trainer.TrainJob) bool {
	return *job.Spec.ManagedBy != trainer.ManagedByTrainJobController
}

// getNumNodes returns a TrainJob's spec.trainer.numNodes.
func getNumNodes(job *trainer.TrainJob) int32 { return *job.Spec.Trainer.NumNodes }

// getTrainerJob returns a JobSet's trainer job, or nil if the JobSet omits it.
func getTrainerJob(spec *jobset.JobSetSpec) *jobset.ReplicatedJob {
	i := slices.IndexFunc(spec.ReplicatedJobs, func(rjob jobset.ReplicatedJob) bool { return rjob.Name == trainerJob })
	if i < 0 {
		return nil
	}

	return &spec.ReplicatedJobs[i]
}

// getPodTemplate returns the pod template of a JobSet's trainer job, or else that of its last replicated job.
func getPodTemplate(spec *jobset.JobSetSpec) *corev1.PodTemplateSpec {
	return &cmp.Or(getTrainerJob(spec), &spec.ReplicatedJobs[len(spec.ReplicatedJobs)-1]).Template.Spec.Template
}

// getParallelism returns the parallelism of a JobSet's trainer job, or 0 if it has none.
func getParallelism(js *jobset.JobSet) int32 {
	rjob := getTrainerJob(&js.Spec)
	if rjob == nil {
		return 0
	}

	return ptr.Deref(rjob.Template.Spec.Parallelism, 1)
}

// getJobCounts returns the status of a replicated job, or the zero value.
func getJobCounts(statuses []jobset.ReplicatedJobStatus, name string) jobset.ReplicatedJobStatus {
	i := slices.IndexFunc(statuses, func(s jobset.ReplicatedJobStatus) bool { return s.Name == name })
	if i < 0 {
		return jobset.ReplicatedJobStatus{}
	}

	return statuses[i]
}

// specLimits returns the limits in a TrainJob's spec, with defaults taken from policy, which may be nil.
func specLimits(job *trainer.TrainJob, policy *trainer.RunPolicy) trainer.LifecycleLimits {
	defaults := ptr.Deref(policy, trainer.RunPolicy{})
	return trainer.LifecycleLimits{
		ActiveDeadlineSeconds:   cmp.Or(job.Spec.ActiveDeadlineSeconds, defaults.ActiveDeadlineSeconds),
		ActiveDeadlineFrom:      trainer.DeadlineFromCreation,
		TTLSecondsAfterFinished: cmp.Or(job.Spec.TTLSecondsAfterFinished, defaults.TTLSecondsAfterFinished),
		ProgressDeadlineSeconds: cmp.Or(job.Spec.ProgressDeadlineSeconds, defaults.ProgressDeadlineSeconds),
		BackoffLimit:            cmp.Or(job.Spec.BackoffLimit, defaults.BackoffLimit),
	}
}

// getEffectiveLimits returns the limits that the controller must enforce.
func getEffectiveLimits(job *trainer.TrainJob) trainer.LifecycleLimits {
	limits := ptr.Deref(job.Status.Lifecycle, specLimits(job, nil))
	limits.BackoffLimit = cmp.Or(job.Spec.BackoffLimit, limits.BackoffLimit)
	return limits
}

// Outcomes of a TrainJob that exceeded a limit.
const (
	backoffLimitExceeded     = "Failed/" + trainer.ReasonBackoffLimitExceeded
	failedByPolicy           = "Failed/" + trainer.ReasonPodFailurePolicy
	deadlineExceeded         = "Failed/" + trainer.ReasonDeadlineExceeded
	progressDeadlineExceeded = "Failed/" + trainer.ReasonProgressDeadlineExceeded
)

// failedByInterruption is the outcome of a false success that cannot be restarted.
const failedByInterruption = "Failed/" + trainer.ReasonPodInterrupted

// isLimitExceeded reports whether the controller has failed a TrainJob because of a deadline or a counted failure.
func isLimitExceeded(job *trainer.TrainJob) bool {
	return slices.Contains([]string{backoffLimitExceeded, failedByPolicy, deadlineExceeded, progressDeadlineExceeded}, getOutcome(job))
}

// getOutcome returns the type and reason of a TrainJob's terminal condition, or "" if it has none.
func getOutcome(job *trainer.TrainJob) string {
	if c := findTrueCondition(job.Status.Conditions, trainer.TrainJobComplete, trainer.TrainJobFailed); c != nil {
		return c.Type + "/" + c.Reason
	}
	return ""
}

// terminalCondition returns a JobSet's Completed or Failed condition, or nil.
func terminalCondition(js *jobset.JobSet) *metav1.Condition {
	return findTrueCondition(js.Status.Conditions, string(jobset.JobSetCompleted), string(jobset.JobSetFailed))
}

func findTrueCondition(conditions []metav1.Condition, conditionTypes ...string) *metav1.Condition {
	for i, c := range conditions {
		if c.Status == metav1.ConditionTrue && slices.Contains(conditionTypes, c.Type) {
			return &conditions[i]
		}
	}
	return nil
}
