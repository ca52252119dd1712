package builders

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// Namespace is the default namespace of namespaced objects.
const Namespace = "default"

// Epoch is the default creation time of objects.
var Epoch = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// Time returns the time that is the given number of seconds after Epoch.
func Time(seconds int) time.Time {
	return Epoch.Add(time.Duration(seconds) * time.Second)
}

// TrainJobOption modifies a TrainJob.
type TrainJobOption = func(*trainer.TrainJob)

// TrainJob returns an unsuspended TrainJob that references the ClusterTrainingRuntime "torch".
func TrainJob(name string, opts ...TrainJobOption) *trainer.TrainJob {
	return applyOptions(&trainer.TrainJob{
		TypeMeta:   typeMeta(trainer.TrainJobKind),
		ObjectMeta: objectMeta(Namespace, name),
		Spec: trainer.TrainJobSpec{
			RuntimeRef: runtimeRef(trainer.ClusterTrainingRuntimeKind, "torch"),
			Suspend:    new(false),
			ManagedBy:  new(trainer.ManagedByTrainJobController),
		},
	}, opts)
}

// Runtime sets spec.runtimeRef to a TrainingRuntime or ClusterTrainingRuntime.
func Runtime(kind, name string) TrainJobOption {
	return func(job *trainer.TrainJob) { job.Spec.RuntimeRef = runtimeRef(kind, name) }
}

// ExternalRuntime sets spec.runtimeRef to an external runtime, whose kind is handled by another controller.
func ExternalRuntime(group, kind, name string) TrainJobOption {
	return func(job *trainer.TrainJob) {
		job.Spec.RuntimeRef = trainer.RuntimeRef{APIGroup: &group, Kind: &kind, Name: name}
	}
}

// UID sets metadata.uid.
func UID(uid types.UID) TrainJobOption {
	return func(job *trainer.TrainJob) { job.UID = uid }
}

// MarkDeleted sets metadata.deletionTimestamp.
func MarkDeleted() TrainJobOption {
	return func(job *trainer.TrainJob) { job.DeletionTimestamp = &metav1.Time{Time: Epoch} }
}

// Generation sets metadata.generation.
func Generation(generation int64) TrainJobOption {
	return func(job *trainer.TrainJob) { job.Generation = generation }
}

// Queue sets the Kueue queue name label.
func Queue(queue string) TrainJobOption {
	return func(job *trainer.TrainJob) {
		metav1.SetMetaDataLabel(&job.ObjectMeta, trainer.LabelKueueQueueName, queue)
	}
}

// Suspend sets spec.suspend.
func Suspend(suspended bool) TrainJobOption {
	return func(job *trainer.TrainJob) { job.Spec.Suspend = &suspended }
}

// ManagedBy sets spec.managedBy.
func ManagedBy(controller string) TrainJobOption {
	return func(job *trainer.TrainJob) { job.Spec.ManagedBy = &controller }
}

// Deadline sets spec.activeDeadlineSeconds.
func Deadline(seconds int64) TrainJobOption {
	return func(job *trainer.TrainJob) { job.Spec.ActiveDeadlineSeconds = &seconds }
}

// TTL sets spec.ttlSecondsAfterFinished.
func TTL(seconds int32) TrainJobOption {
	return func(job *trainer.TrainJob) { job.Spec.TTLSecondsAfterFinished = &seconds }
}

// Trainer sets spec.trainer.
func Trainer(t trainer.Trainer) TrainJobOption {
	return func(job *trainer.TrainJob) { job.Spec.Trainer = &t }
}

// Patches appends to spec.runtimePatches.
func Patches(patches ...trainer.RuntimePatch) TrainJobOption {
	return func(job *trainer.TrainJob) { job.Spec.RuntimePatches = append(job.Spec.RuntimePatches, patches...) }
}

// PodPatch returns a runtime patch for the pods of a replicated job.
func PodPatch(manager, replicatedJob string, pod trainer.PodSpecPatch) trainer.RuntimePatch {
	template := &trainer.JobTemplatePatch{Spec: &trainer.JobSpecPatch{Template: &trainer.PodTemplatePatch{Spec: &pod}}}
	return trainer.RuntimePatch{
		Manager: manager,
		TrainingRuntimeSpec: &trainer.TrainingRuntimeSpecPatch{Template: &trainer.JobSetTemplatePatch{
			Spec: &trainer.JobSetSpecPatch{ReplicatedJobs: []trainer.ReplicatedJobPatch{{Name: replicatedJob, Template: template}}},
		}},
	}
}

// State sets the TrainJob's state, reason and transition time. Like the controller, it adds a condition
// only for Suspended, Complete and Failed.
func State(state trainer.TrainJobState, reason string, since time.Time) TrainJobOption {
	return func(job *trainer.TrainJob) {
		stamp := metav1.NewTime(since)
		job.Status.State, job.Status.Reason, job.Status.Message = state, reason, reason+"."
		job.Status.LastTransitionTime = &stamp
		if state != trainer.TrainJobPending && state != trainer.TrainJobRunning {
			Condition(string(state), reason, since)(job)
		}
	}
}

// Condition appends a True condition without changing status.state.
func Condition(conditionType, reason string, since time.Time) TrainJobOption {
	return func(job *trainer.TrainJob) {
		job.Status.Conditions = append(job.Status.Conditions, metav1.Condition{
			Type: conditionType, Status: metav1.ConditionTrue, Reason: reason, Message: reason + ".",
			LastTransitionTime: metav1.NewTime(since),
		})
	}
}

// ClusterTrainingRuntime returns a ClusterTrainingRuntime with the given spec.
func ClusterTrainingRuntime(
	name string, spec trainer.TrainingRuntimeSpec, opts ...func(*trainer.ClusterTrainingRuntime),
) *trainer.ClusterTrainingRuntime {
	return applyOptions(&trainer.ClusterTrainingRuntime{
		TypeMeta: typeMeta(trainer.ClusterTrainingRuntimeKind), ObjectMeta: objectMeta("", name), Spec: spec,
	}, opts)
}

// TrainingRuntime returns a TrainingRuntime in Namespace with the given spec.
func TrainingRuntime(name string, spec trainer.TrainingRuntimeSpec, opts ...func(*trainer.TrainingRuntime)) *trainer.TrainingRuntime {
	return applyOptions(&trainer.TrainingRuntime{
		TypeMeta: typeMeta(trainer.TrainingRuntimeKind), ObjectMeta: objectMeta(Namespace, name), Spec: spec,
	}, opts)
}

// JobSetOption modifies a JobSet.
type JobSetOption = func(*jobset.JobSet)

// JobSet returns a JobSet that is owned by the TrainJob, with the same spec.suspend and an empty status.
func JobSet(job *trainer.TrainJob, opts ...JobSetOption) *jobset.JobSet {
	meta := objectMeta(job.Namespace, job.Name)
	meta.UID = "jobset-of-" + job.UID
	meta.Labels = map[string]string{trainer.LabelTrainJobName: job.Name}
	meta.OwnerReferences = []metav1.OwnerReference{
		*metav1.NewControllerRef(job, trainer.SchemeGroupVersion.WithKind(trainer.TrainJobKind)),
	}
	return applyOptions(&jobset.JobSet{
		TypeMeta:   metav1.TypeMeta{APIVersion: jobset.GroupVersion.String(), Kind: "JobSet"},
		ObjectMeta: meta,
		Spec:       jobset.JobSetSpec{Suspend: new(ptr.Deref(job.Spec.Suspend, false))},
	}, opts)
}

// RequestSuspend sets the JobSet's spec.suspend to true without the Suspended condition, as if the JobSet
// controller had not suspended the Jobs yet.
func RequestSuspend() JobSetOption {
	return func(js *jobset.JobSet) { js.Spec.Suspend = new(true) }
}

// JobSetSuspended sets the JobSet's spec.suspend and the matching Suspended condition, as if the JobSet
// controller had suspended or resumed the Jobs.
func JobSetSuspended(suspended bool) JobSetOption {
	return func(js *jobset.JobSet) {
		js.Spec.Suspend = &suspended
		status := metav1.ConditionFalse
		if suspended {
			status = metav1.ConditionTrue
		}
		js.Status.Conditions = append(js.Status.Conditions, metav1.Condition{
			Type: string(jobset.JobSetSuspended), Status: status, Reason: "Test", LastTransitionTime: metav1.NewTime(Epoch),
		})
	}
}

// Jobs sets the JobSet's status.replicatedJobsStatus. See EmptyStatus, ActiveStatus, ReadyStatus and SucceededStatus.
func Jobs(counters ...jobset.ReplicatedJobStatus) JobSetOption {
	return func(js *jobset.JobSet) { js.Status.ReplicatedJobsStatus = counters }
}

// EmptyStatus returns the status of a replicated job whose Job has not been created.
func EmptyStatus(name string) jobset.ReplicatedJobStatus {
	return jobset.ReplicatedJobStatus{Name: name}
}

// ActiveStatus returns the status of a replicated job whose Job is active but not ready.
func ActiveStatus(name string) jobset.ReplicatedJobStatus {
	return jobset.ReplicatedJobStatus{Name: name, Active: 1}
}

// ReadyStatus returns the status of a replicated job whose pods are all ready.
func ReadyStatus(name string) jobset.ReplicatedJobStatus {
	return jobset.ReplicatedJobStatus{Name: name, Active: 1, Ready: 1}
}

// SucceededStatus returns the status of a replicated job whose Job has completed.
func SucceededStatus(name string) jobset.ReplicatedJobStatus {
	return jobset.ReplicatedJobStatus{Name: name, Succeeded: 1}
}

// MarkFinished adds a terminal condition, jobset.JobSetCompleted or jobset.JobSetFailed, to the JobSet.
func MarkFinished(condition jobset.JobSetConditionType, reason, message string) JobSetOption {
	return func(js *jobset.JobSet) {
		js.Status.TerminalState = string(condition)
		js.Status.Conditions = append(js.Status.Conditions, metav1.Condition{
			Type: string(condition), Status: metav1.ConditionTrue, Reason: reason, Message: message,
			LastTransitionTime: metav1.NewTime(Epoch),
		})
	}
}

func applyOptions[T any](object *T, opts []func(*T)) *T {
	for _, opt := range opts {
		opt(object)
	}
	return object
}

func typeMeta(kind string) metav1.TypeMeta {
	return metav1.TypeMeta{APIVersion: trainer.SchemeGroupVersion.String(), Kind: kind}
}

func objectMeta(namespace, name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{
		Namespace: namespace, Name: name, UID: types.UID(name + "-uid"), Generation: 1,
		CreationTimestamp: metav1.NewTime(Epoch),
	}
}

func runtimeRef(kind, name string) trainer.RuntimeRef {
	return trainer.RuntimeRef{Name: name, APIGroup: new(trainer.GroupName), Kind: new(kind)}
}
