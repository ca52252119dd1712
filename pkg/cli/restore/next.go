package restore

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
)

// annotationPlaceholder marks a placeholder ConfigMap that prevents the controller from starting a
// TrainJob until its status is restored.
const annotationPlaceholder = "trainer.kubeflow.org/restore-guard"

const noStatusMessage = "cannot determine whether the TrainJob has finished, because the backup has a runtime snapshot but no status"

// ClusterState holds the live state of a TrainJob and its related objects. Missing objects are nil.
type ClusterState struct {
	Job      *trainer.TrainJob
	Snapshot *corev1.ConfigMap
	JobSet   *jobset.JobSet
	// Supporting holds any other objects that are labeled with the TrainJob name.
	Supporting []SupportingObject
}

// SupportingObject is an object that the controller creates alongside the JobSet, such as an MPI hostfile.
type SupportingObject struct {
	Resource schema.GroupVersionResource
	Object   metav1.Object
}

// Action is the operation that a Step performs.
type Action string

// Values of Action. ActionDone and ActionReject are terminal. All other actions apply to Step.Object.
const (
	ActionDone              Action = "done"
	ActionReject            Action = "reject"
	ActionCreateSnapshot    Action = "create runtime snapshot"
	ActionCreateJob         Action = "create TrainJob"
	ActionWriteStatus       Action = "restore status"
	ActionSuspendJobSet     Action = "suspend JobSet"
	ActionAdopt             Action = "set owner reference"
	ActionDeletePlaceholder Action = "delete placeholder ConfigMap"
)

// Step describes the next action required to restore a TrainJob.
type Step struct {
	Action Action
	// Message is the reason why a TrainJob is skipped or rejected.
	Message string
	// Object is the object to create, patch or delete, and Resource is its API resource.
	Object   metav1.Object
	Resource schema.GroupVersionResource
	// Status is the new status for ActionWriteStatus, and Owners are the new owner references for ActionAdopt.
	Status *trainer.TrainJobStatus
	Owners []metav1.OwnerReference
}

// String describes the step.
func (s Step) String() string {
	switch s.Action {
	case ActionDone, ActionReject:
		return s.Message
	case ActionWriteStatus:
		return fmt.Sprintf("%s (state %s)", s.Action, cmp.Or(s.Status.State, "unknown"))
	case ActionAdopt:
		return fmt.Sprintf("%s on %s %q", s.Action, s.Resource.Resource, s.Object.GetName())
	}
	return fmt.Sprintf("%s %q", s.Action, s.Object.GetName())
}

var (
	configMapsResource = corev1.SchemeGroupVersion.WithResource("configmaps")
	jobSetsResource    = jobset.SchemeGroupVersion.WithResource("jobsets")
)

// NextStep returns the next step in restoring the saved TrainJob, or ActionDone if no steps remain.
// It is a pure function.
func NextStep(saved BackupEntry, observed ClusterState, now time.Time) Step {
	job := observed.Job
	switch {
	case trainjob.IsBeingDeleted(saved.Job) || (job != nil && trainjob.IsBeingDeleted(job)):
		return Step{Action: ActionDone, Message: "skipped: the TrainJob was being deleted"}
	case job == nil:
		return nextCreateStep(saved, observed, now)
	case !trainjob.IsManaged(job):
		// The child objects are in a worker cluster. MultiKueue dispatches the TrainJob again unless it has finished.
		if trainjob.IsFinished(saved.Job) && !trainjob.IsFinished(job) {
			return Step{Action: ActionWriteStatus, Object: job, Status: &saved.Job.Status}
		}
		return Step{Action: ActionDone}
	}
	if message := findConflict(saved, observed); message != "" {
		return Step{Action: ActionReject, Message: message}
	}
	if startTimeChanged(saved.Job, job) {
		return Step{Action: ActionDone, Message: "skipped: the TrainJob has already started in this cluster"}
	}
	finished := trainjob.IsFinished(saved.Job) || trainjob.IsFinished(job)
	if js := observed.JobSet; finished && js != nil && isOrphan(job, js) &&
		trainjob.JobSetFinishedCondition(js) == nil && !trainjob.JobSetSuspended(js) {
		return Step{Action: ActionSuspendJobSet, Object: js, Resource: jobSetsResource}
	}
	if observed.Snapshot == nil && saved.Snapshot != nil && !trainjob.IsFinished(job) {
		return Step{Action: ActionCreateSnapshot, Object: copyWithoutOwners(saved.Snapshot)}
	}
	if status := desiredStatus(saved.Job, observed); status != nil {
		return Step{Action: ActionWriteStatus, Object: job, Status: status}
	}
	return nextAdoptStep(observed)
}

// nextCreateStep returns the next step for a TrainJob that does not exist yet. The snapshot or placeholder is created first.
func nextCreateStep(saved BackupEntry, observed ClusterState, now time.Time) Step {
	switch {
	case !trainjob.IsManaged(saved.Job): // TrainJobs managed by another controller skip the TTL and snapshot checks.
	case trainjob.TTLExpired(saved.Job, now):
		return Step{Action: ActionDone, Message: "skipped: ttlSecondsAfterFinished has expired"}
	case observed.Snapshot != nil:
	case saved.Snapshot != nil && !hasReliableStatus(saved.Job):
		return Step{Action: ActionReject, Message: noStatusMessage + "; to run the TrainJob, create it manually"}
	case saved.Snapshot != nil:
		return Step{Action: ActionCreateSnapshot, Object: copyWithoutOwners(saved.Snapshot)}
	case trainjob.IsFinished(saved.Job) || saved.Job.Status.Lifecycle != nil:
		return Step{Action: ActionCreateSnapshot, Object: copyWithoutOwners(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{
			Name: runtimesnapshot.Name(saved.Job.Name), Namespace: saved.Job.Namespace,
			Annotations: map[string]string{annotationPlaceholder: ""},
		}})}
	}
	// Kueue's webhook adds its runtime patch to every new TrainJob, and the API server rejects a duplicate.
	spec := *saved.Job.Spec.DeepCopy()
	spec.RuntimePatches = slices.DeleteFunc(spec.RuntimePatches, func(p trainer.RuntimePatch) bool { return p.Manager == trainer.ManagerKueue })
	return Step{Action: ActionCreateJob, Object: &trainer.TrainJob{
		ObjectMeta: metav1.ObjectMeta{
			Name: saved.Job.Name, Namespace: saved.Job.Namespace,
			Labels: saved.Job.Labels, Annotations: saved.Job.Annotations,
		},
		Spec: spec,
	}}
}

// findConflict describes the conflict between the backup and the cluster state, or returns "" if there is none.
func findConflict(saved BackupEntry, observed ClusterState) string {
	job := observed.Job
	if trainjob.IsFinished(saved.Job) && !trainjob.IsFinished(job) {
		ownJobSet := observed.JobSet != nil && trainjob.GetOwnership(job, observed.JobSet) == trainjob.Owned
		if ownJobSet || startTimeChanged(saved.Job, job) {
			return fmt.Sprintf("the TrainJob is %s in the backup but was restarted in this cluster: delete it and retry",
				trainjob.TerminalState(saved.Job))
		}
	}
	if cm := observed.Snapshot; cm != nil && trainjob.GetOwnership(job, cm) != trainjob.Owned {
		switch {
		case !hasReliableStatus(saved.Job) && !isPlaceholder(cm):
			return fmt.Sprintf("%s; delete the TrainJob if it has finished, or delete ConfigMap %q to start it", noStatusMessage, cm.Name)
		case !isOrphan(job, cm) || (cm.Labels[trainer.LabelTrainJobName] != job.Name && saved.Snapshot == nil):
			return fmt.Sprintf("ConfigMap %q already exists and is not owned by this TrainJob: back it up, delete it and retry", cm.Name)
		case saved.Snapshot != nil && !isPlaceholder(cm) && !maps.Equal(cm.Data, saved.Snapshot.Data):
			return fmt.Sprintf("ConfigMap %q contains a different runtime than the backup: delete it and retry", cm.Name)
		}
	}
	if js := observed.JobSet; js != nil && trainjob.GetOwnership(job, js) == trainjob.NotOwned && !isOrphan(job, js) {
		return fmt.Sprintf("JobSet %q already exists and is not owned by this TrainJob: delete it and retry", js.Name)
	}
	return ""
}

// hasReliableStatus reports whether the status can be used to determine if the TrainJob has finished. A status is
// unreliable if it was written before the snapshot was created, or if it only reports that the snapshot is orphaned.
func hasReliableStatus(job *trainer.TrainJob) bool {
	return trainjob.IsFinished(job) || job.Status.RuntimeSnapshot != nil || trainjob.HasForeignStatus(job)
}

// startTimeChanged reports whether the live TrainJob and the saved TrainJob have different start times.
func startTimeChanged(saved, job *trainer.TrainJob) bool {
	started := job.Status.StartTime
	return started != nil && !trainjob.IsFinished(job) && !started.Equal(saved.Status.StartTime)
}

// desiredStatus returns the status to write, or nil if it is already up to date. It ignores any status that the
// controller wrote to report the orphaned snapshot.
func desiredStatus(saved *trainer.TrainJob, observed ClusterState) *trainer.TrainJobStatus {
	job, snapshot := observed.Job, observed.Snapshot
	if snapshot != nil && isPlaceholder(snapshot) {
		snapshot = nil
	}
	next := saved.Status.DeepCopy()
	restored := snapshot != nil && trainjob.GetOwnership(job, snapshot) == trainjob.Owned
	if trainjob.IsFinished(job) {
		next = job.Status.DeepCopy()
	} else if restored || (next.Lifecycle == nil && len(next.Conditions) == 0) {
		return nil
	}
	if observed.JobSet == nil {
		for i := range next.JobsStatus {
			next.JobsStatus[i] = trainer.JobStatus{Name: next.JobsStatus[i].Name}
		}
	}
	if recorded := next.RuntimeSnapshot; recorded != nil && snapshot != nil {
		recorded.Name, recorded.UID = snapshot.Name, snapshot.UID
	}
	if trainjob.IsFinished(job) {
		if equality.Semantic.DeepEqual(next.RuntimeSnapshot, job.Status.RuntimeSnapshot) {
			return nil
		}
		return next
	}
	if js := observed.JobSet; !trainjob.IsFinished(saved) &&
		(js == nil || (next.Attempt != nil && next.Attempt.ReadyTime.Before(&js.CreationTimestamp))) {
		clearAttempt(next, job.CreationTimestamp)
	}
	if !trainjob.IsFinished(saved) && equality.Semantic.DeepEqual(preservedStatusFields(next), preservedStatusFields(&job.Status)) {
		return nil
	}
	return next
}

// clearAttempt clears status.attempt and status.stall, so that a stall detected before the backup cannot fail the
// restored pods. Training time excludes the period from the last progress report to the restore.
func clearAttempt(status *trainer.TrainJobStatus, restored metav1.Time) {
	status.TimeSpent = trainjob.TimeSpent(status, ptr.Deref(status.LastProgressTime, metav1.Time{}).Time)
	if spent := status.TimeSpent; spent != nil && spent.LastUpdateTime.Before(&restored) {
		spent.LastUpdateTime = restored
	}
	status.Attempt, status.Stall = nil, nil
}

// preservedStatusFields returns the status fields that the controller preserves instead of recomputing.
func preservedStatusFields(status *trainer.TrainJobStatus) trainer.TrainJobStatus {
	return trainer.TrainJobStatus{
		Lifecycle: status.Lifecycle, StartTime: status.StartTime, FirstRunningTime: status.FirstRunningTime,
		Nodes: status.Nodes, Restarts: status.Restarts, RuntimeSnapshot: status.RuntimeSnapshot,
		TrainerStatus: status.TrainerStatus, Preflight: status.Preflight,
		LastProgressTime: status.LastProgressTime, LastFailure: status.LastFailure, GPUsPerNode: status.GPUsPerNode,
		ClaimTemplates: status.ClaimTemplates,
	}
}

// nextAdoptStep restores the owner references. The snapshot is adopted last, because the controller
// resumes reconciling as soon as the TrainJob owns the snapshot.
func nextAdoptStep(observed ClusterState) Step {
	objects := slices.Clone(observed.Supporting)
	if observed.JobSet != nil {
		objects = append(objects, SupportingObject{Resource: jobSetsResource, Object: observed.JobSet})
	}
	if observed.Snapshot != nil {
		objects = append(objects, SupportingObject{Resource: configMapsResource, Object: observed.Snapshot})
	}
	for _, o := range objects {
		if o.Object == observed.Snapshot && isPlaceholder(observed.Snapshot) {
			return Step{Action: ActionDeletePlaceholder, Object: o.Object, Resource: o.Resource}
		}
		if o.Object.GetDeletionTimestamp().IsZero() && isOrphan(observed.Job, o.Object) {
			owners := slices.DeleteFunc(slices.Clone(o.Object.GetOwnerReferences()), func(r metav1.OwnerReference) bool {
				return ptr.Deref(r.Controller, false)
			})
			return Step{Action: ActionAdopt, Object: o.Object, Resource: o.Resource, Owners: append(owners, trainjob.OwnerReference(observed.Job))}
		}
	}
	return Step{Action: ActionDone}
}

// isOrphan reports whether an object has no controller reference, or is owned by an earlier TrainJob with the same name.
func isOrphan(job *trainer.TrainJob, object metav1.Object) bool {
	return metav1.GetControllerOfNoCopy(object) == nil || trainjob.GetOwnership(job, object) == trainjob.OwnedByDeletedTrainJob
}

// copyWithoutOwners returns a saved snapshot without owner references, so that the controller does
// not start the TrainJob and the garbage collector does not delete the snapshot.
func copyWithoutOwners(cm *corev1.ConfigMap) *corev1.ConfigMap {
	job, _ := runtimesnapshot.TrainJobName(cm.Name)
	bare := &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Name: cm.Name, Namespace: cm.Namespace, Labels: maps.Clone(cm.Labels), Annotations: cm.Annotations},
		Data:       cm.Data, Immutable: ptr.To(true),
	}
	metav1.SetMetaDataLabel(&bare.ObjectMeta, trainer.LabelTrainJobName, job)
	return bare
}

func isPlaceholder(cm *corev1.ConfigMap) bool {
	return metav1.HasAnnotation(cm.ObjectMeta, annotationPlaceholder)
}

// Simulate applies a step returned by NextStep to the objects in o, for a dry run. A created object is assigned the given UID.
func (o *ClusterState) Simulate(step Step, uid types.UID) {
	switch step.Action {
	case ActionCreateSnapshot:
		o.Snapshot = step.Object.(*corev1.ConfigMap)
		o.Snapshot.UID = uid
	case ActionCreateJob:
		o.Job = step.Object.(*trainer.TrainJob)
		o.Job.UID = uid
	case ActionWriteStatus:
		o.Job.Status = *step.Status.DeepCopy()
	case ActionSuspendJobSet:
		o.JobSet.Spec.Suspend = new(true)
	case ActionDeletePlaceholder:
		o.Snapshot = nil
	case ActionAdopt:
		step.Object.SetOwnerReferences(step.Owners)
	}
}
