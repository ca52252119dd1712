package model

import (
	"cmp"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// These accessors do not use pkg/trainjob, so that bugs in that package cannot mask violations.

var runtimeKey = key{resource: runtimes, name: "runtime"}

func snapshotKey(jobName string) key {
	return key{resource: configMaps, name: jobName + "-runtime-snapshot"}
}

func (s *server) trainJob(o *object) *trainer.TrainJob { return decode[trainer.TrainJob](s, o) }

func (s *server) jobSet(o *object) *jobset.JobSet { return decode[jobset.JobSet](s, o) }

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

// getParallelism returns the parallelism of a JobSet's first replicated job.
func getParallelism(js *jobset.JobSet) int32 {
	if len(js.Spec.ReplicatedJobs) == 0 {
		return 0
	}
	return ptr.Deref(js.Spec.ReplicatedJobs[0].Template.Spec.Parallelism, 1)
}

// specLimits returns the limits in a TrainJob's spec, with defaults taken from policy, which may be nil.
func specLimits(job *trainer.TrainJob, policy *trainer.RunPolicy) trainer.LifecycleLimits {
	defaults := ptr.Deref(policy, trainer.RunPolicy{})
	return trainer.LifecycleLimits{
		ActiveDeadlineSeconds:   cmp.Or(job.Spec.ActiveDeadlineSeconds, defaults.ActiveDeadlineSeconds),
		TTLSecondsAfterFinished: cmp.Or(job.Spec.TTLSecondsAfterFinished, defaults.TTLSecondsAfterFinished),
		ProgressDeadlineSeconds: cmp.Or(job.Spec.ProgressDeadlineSeconds, defaults.ProgressDeadlineSeconds),
	}
}

// getEffectiveLimits returns the limits that the controller must enforce.
func getEffectiveLimits(job *trainer.TrainJob) trainer.LifecycleLimits {
	return ptr.Deref(job.Status.Lifecycle, specLimits(job, nil))
}

// Outcomes of a TrainJob that exceeded its active deadline or progress deadline.
const (
	deadlineExceeded         = "Failed/" + trainer.ReasonDeadlineExceeded
	progressDeadlineExceeded = "Failed/" + trainer.ReasonProgressDeadlineExceeded
)

func isDeadlineExceeded(job *trainer.TrainJob) bool {
	return getOutcome(job) == deadlineExceeded || getOutcome(job) == progressDeadlineExceeded
}

// getOutcome returns the type and reason of a TrainJob's terminal condition, or "" if it has none.
func getOutcome(job *trainer.TrainJob) string {
	if c := findTrueCondition(job.Status.Conditions, string(trainer.TrainJobComplete), string(trainer.TrainJobFailed)); c != nil {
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
