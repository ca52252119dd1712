package restore

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/builders"
)

const (
	oldUID types.UID = "old"
	newUID types.UID = "new"
)

// withStatus returns an option that sets the given state and records a runtime snapshot in the status.
func withStatus(state trainer.TrainJobState, change ...func(*trainer.TrainJobStatus)) builders.TrainJobOption {
	return func(job *trainer.TrainJob) {
		started := metav1.NewTime(builders.Time(10))
		job.Status = trainer.TrainJobStatus{
			State: state, Reason: "R", Lifecycle: &trainer.LifecycleLimits{TTLSecondsAfterFinished: job.Spec.TTLSecondsAfterFinished},
			StartTime: &started, JobsStatus: []trainer.JobStatus{{Name: "node", Succeeded: 1}},
			RuntimeSnapshot: &trainer.RuntimeSnapshotReference{Name: "a-runtime-snapshot", UID: "old-snapshot", Digest: "sha256:0"},
		}
		if state == trainer.TrainJobComplete || state == trainer.TrainJobFailed {
			job.Status.Conditions = []metav1.Condition{
				{Type: string(state), Status: metav1.ConditionTrue, Reason: "R", LastTransitionTime: metav1.NewTime(builders.Time(60))},
			}
		}
		for _, f := range change {
			f(&job.Status)
		}
	}
}

func withoutStartTime(s *trainer.TrainJobStatus) { s.StartTime = nil }
func withLaterStartTime(s *trainer.TrainJobStatus) {
	s.StartTime = &metav1.Time{Time: builders.Time(500)}
}
func withoutSnapshotRef(s *trainer.TrainJobStatus) { s.RuntimeSnapshot = nil }
func withNewSnapshotUID(s *trainer.TrainJobStatus) { s.RuntimeSnapshot.UID = "snapshot" }
func withZeroCounts(s *trainer.TrainJobStatus)     { s.JobsStatus = []trainer.JobStatus{{Name: "node"}} }
func savedJob(o ...builders.TrainJobOption) *trainer.TrainJob {
	return builders.TrainJob("a", append([]builders.TrainJobOption{builders.UID(oldUID)}, o...)...)
}
func newJob(o ...builders.TrainJobOption) *trainer.TrainJob {
	return builders.TrainJob("a", append([]builders.TrainJobOption{builders.UID(newUID)}, o...)...)
}

// makeSnapshot returns a snapshot ConfigMap with the given UID and owners.
func makeSnapshot(uid types.UID, owners ...metav1.OwnerReference) *corev1.ConfigMap {
	return &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Name: "a-runtime-snapshot", Namespace: builders.Namespace, UID: uid,
			Labels: map[string]string{trainer.LabelTrainJobName: "a"}, OwnerReferences: owners},
		Data: map[string]string{runtimesnapshot.DataKey: "kind: TrainingRuntime"},
	}
}

func makeJobSet(owner *trainer.TrainJob, o ...builders.JobSetOption) *jobset.JobSet {
	js := builders.JobSet(savedJob(), o...)
	js.OwnerReferences = nil
	if owner != nil {
		js.OwnerReferences = []metav1.OwnerReference{trainjob.OwnerReference(owner)}
	}
	return js
}

func TestNextStep(t *testing.T) {
	foreign := metav1.OwnerReference{APIVersion: "v1", Kind: "Pod", Name: "x", UID: "x", Controller: new(bool)}
	*foreign.Controller = true
	old, current := trainjob.OwnerReference(savedJob()), trainjob.OwnerReference(newJob())
	complete, running := savedJob(withStatus(trainer.TrainJobComplete)), savedJob(withStatus(trainer.TrainJobRunning))
	queued := savedJob(builders.Suspend(true), withStatus(trainer.TrainJobSuspended, withoutStartTime))
	saved := func(job *trainer.TrainJob) BackupEntry { return BackupEntry{job, makeSnapshot("old-snapshot", old)} }
	multiKueue := builders.ManagedBy(trainer.ManagedByMultiKueue)
	other := makeSnapshot("snapshot")
	other.Data = map[string]string{runtimesnapshot.DataKey: "kind: Other"}
	supporting := SupportingObject{
		Object: &metav1.PartialObjectMetadata{ObjectMeta: metav1.ObjectMeta{Name: "a-mpi-hostfile", Namespace: builders.Namespace}},
	}
	cases := map[string]struct {
		saved    BackupEntry
		observed ClusterState
		want     []Action
		message  string // substring of the last step's message
	}{
		"finished TrainJob, empty cluster": {
			saved: saved(complete),
			want:  []Action{ActionCreateSnapshot, ActionCreateJob, ActionWriteStatus, ActionAdopt},
		},
		"running TrainJob, empty cluster": {
			saved: saved(running),
			want:  []Action{ActionCreateSnapshot, ActionCreateJob, ActionWriteStatus, ActionAdopt},
		},
		"queued TrainJob, empty cluster": {
			saved: saved(queued),
			want:  []Action{ActionCreateSnapshot, ActionCreateJob, ActionWriteStatus, ActionAdopt},
		},
		"placeholder for a finished TrainJob without a snapshot": {
			saved: BackupEntry{Job: savedJob(withStatus(trainer.TrainJobFailed, withoutSnapshotRef, withoutStartTime))},
			want:  []Action{ActionCreateSnapshot, ActionCreateJob, ActionWriteStatus, ActionDeletePlaceholder},
		},
		"TrainJob that was never synced": {saved: BackupEntry{Job: savedJob()}, want: []Action{ActionCreateJob}},
		"TrainJob and snapshot were recreated": {
			saved:    saved(complete),
			observed: ClusterState{Job: newJob(), Snapshot: makeSnapshot("snapshot")},
			want:     []Action{ActionWriteStatus, ActionAdopt},
		},
		"controller has reported the orphaned snapshot": {
			saved: saved(running),
			observed: ClusterState{Job: newJob(withStatus(trainer.TrainJobPending, withoutStartTime, withoutSnapshotRef)),
				Snapshot: makeSnapshot("snapshot")},
			want: []Action{ActionWriteStatus, ActionAdopt},
		},
		"snapshot has a stale owner reference": {
			saved:    saved(complete),
			observed: ClusterState{Job: newJob(), Snapshot: makeSnapshot("snapshot", old)},
			want:     []Action{ActionWriteStatus, ActionAdopt},
		},
		"status was restored without the snapshot": {
			saved:    saved(complete),
			observed: ClusterState{Job: newJob(withStatus(trainer.TrainJobComplete, withZeroCounts))},
		},
		"status and snapshot were restored": {
			saved:    BackupEntry{Job: newJob(withStatus(trainer.TrainJobComplete))},
			observed: ClusterState{Job: newJob(withStatus(trainer.TrainJobComplete)), Snapshot: makeSnapshot("snapshot")},
			want:     []Action{ActionWriteStatus, ActionAdopt},
		},
		"JobSet of a finished TrainJob is running again": {
			saved:    saved(complete),
			observed: ClusterState{Job: newJob(), Snapshot: makeSnapshot("snapshot"), JobSet: makeJobSet(nil)},
			want:     []Action{ActionSuspendJobSet, ActionWriteStatus, ActionAdopt, ActionAdopt},
		},
		"JobSet of a finished TrainJob is completed": {
			saved: saved(complete),
			observed: ClusterState{Job: newJob(), Snapshot: makeSnapshot("snapshot"),
				JobSet: makeJobSet(nil, builders.MarkFinished(jobset.JobSetCompleted, "R", "m"))},
			want: []Action{ActionWriteStatus, ActionAdopt, ActionAdopt},
		},
		"JobSet of a running TrainJob is adopted": {
			saved:    saved(running),
			observed: ClusterState{Job: newJob(), Snapshot: makeSnapshot("snapshot"), JobSet: makeJobSet(savedJob())},
			want:     []Action{ActionWriteStatus, ActionAdopt, ActionAdopt},
		},
		"supporting objects are adopted": {
			saved:    saved(running),
			observed: ClusterState{Job: newJob(), Snapshot: makeSnapshot("snapshot"), Supporting: []SupportingObject{supporting}},
			want:     []Action{ActionWriteStatus, ActionAdopt, ActionAdopt},
		},
		"already restored": {
			saved: saved(running),
			observed: ClusterState{Job: newJob(withStatus(trainer.TrainJobRunning, withNewSnapshotUID)),
				Snapshot: makeSnapshot("snapshot", current),
				JobSet:   makeJobSet(newJob())},
		},
		"state changed after an earlier restore": {
			saved: saved(queued),
			observed: ClusterState{Job: newJob(withStatus(trainer.TrainJobPending, withNewSnapshotUID, withoutStartTime)),
				Snapshot: makeSnapshot("snapshot", current)},
		},
		"running TrainJob was restarted": {
			saved: saved(running),
			observed: ClusterState{Job: newJob(withStatus(trainer.TrainJobRunning, withLaterStartTime)),
				Snapshot: makeSnapshot("snapshot", current)},
			message: "already started",
		},
		"finished TrainJob was restarted": {
			saved: saved(complete),
			observed: ClusterState{Job: newJob(withStatus(trainer.TrainJobRunning, withLaterStartTime)),
				Snapshot: makeSnapshot("snapshot", current)},
			want:    []Action{ActionReject},
			message: "delete it",
		},
		"finished TrainJob has a new JobSet": {
			saved:    saved(complete),
			observed: ClusterState{Job: newJob(), Snapshot: makeSnapshot("snapshot", current), JobSet: makeJobSet(newJob())},
			want:     []Action{ActionReject},
			message:  "delete it",
		},
		"snapshot contains a different runtime": {
			saved:    saved(complete),
			observed: ClusterState{Job: newJob(), Snapshot: other},
			want:     []Action{ActionReject},
			message:  "different runtime",
		},
		"snapshot is owned by another controller": {
			saved:    saved(complete),
			observed: ClusterState{Job: newJob(), Snapshot: makeSnapshot("snapshot", foreign)},
			want:     []Action{ActionReject},
			message:  "not owned by this TrainJob",
		},
		"backup has no status": {
			saved:    saved(savedJob()),
			observed: ClusterState{Job: newJob(), Snapshot: makeSnapshot("snapshot")},
			want:     []Action{ActionReject},
			message:  "no status",
		},
		"backup has no status, empty cluster": {
			saved:   saved(savedJob()),
			want:    []Action{ActionReject},
			message: "no status",
		},
		"TTL has expired": {
			saved:   saved(savedJob(builders.TTL(30), withStatus(trainer.TrainJobComplete))),
			message: "ttlSecondsAfterFinished",
		},
		"TTL is ignored for a finished MultiKueue TrainJob": {
			saved: BackupEntry{Job: savedJob(multiKueue, builders.TTL(30), withStatus(trainer.TrainJobComplete))},
			want:  []Action{ActionCreateJob, ActionWriteStatus},
		},
		"finished MultiKueue TrainJob was recreated": {
			saved:    BackupEntry{Job: savedJob(multiKueue, withStatus(trainer.TrainJobFailed))},
			observed: ClusterState{Job: newJob(multiKueue)},
			want:     []Action{ActionWriteStatus},
		},
		"unfinished MultiKueue TrainJob": {
			saved: BackupEntry{Job: savedJob(multiKueue, withStatus(trainer.TrainJobRunning, withoutStartTime))},
			want:  []Action{ActionCreateJob},
		},
		"TrainJob was being deleted at the time of the backup": {
			saved:   saved(savedJob(builders.MarkDeleted(), withStatus(trainer.TrainJobRunning))),
			message: "being deleted",
		},
		"TrainJob is being deleted in the cluster": {
			saved:    saved(running),
			observed: ClusterState{Job: newJob(builders.MarkDeleted())},
			message:  "being deleted",
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			actions, message, end := simulateRestore(t, c.saved, c.observed)
			if diff := cmp.Diff(c.want, actions); diff != "" {
				t.Errorf("unexpected steps (-want +got):\n%s", diff)
			}
			if !strings.Contains(message, c.message) || (c.message == "") != (message == "") {
				t.Errorf("got message %q, want it to contain %q", message, c.message)
			}
			if len(actions) > 0 && actions[len(actions)-1] != ActionReject {
				checkRestored(t, c.saved, end)
			}
		})
	}
}

// simulateRestore simulates steps until the restore is complete. After each step, it verifies that the controller would not start
// a finished TrainJob.
func simulateRestore(t *testing.T, saved BackupEntry, observed ClusterState) (actions []Action, message string, end ClusterState) {
	t.Helper()
	for range 20 {
		step := NextStep(saved, observed, builders.Time(1000))
		if step.Action == ActionDone {
			return actions, step.Message, observed
		}
		actions = append(actions, step.Action)
		if step.Action == ActionReject {
			return actions, step.Message, observed
		}
		uid := types.UID("snapshot")
		if step.Action == ActionCreateJob {
			uid = newUID
		}
		observed.Simulate(step, uid)
		if observed.Job != nil && trainjob.IsManaged(observed.Job) && trainjob.IsFinished(saved.Job) &&
			!trainjob.IsFinished(observed.Job) && observed.Snapshot == nil {
			t.Errorf("after step %q: expected a snapshot or a terminal status that prevents the TrainJob from running again", step.Action)
		}
	}
	t.Fatal("the restore did not complete")
	return nil, "", observed
}

// checkRestored verifies that the TrainJob matches the backup and owns all of its objects.
func checkRestored(t *testing.T, saved BackupEntry, end ClusterState) {
	t.Helper()
	if trainjob.TerminalState(end.Job) != trainjob.TerminalState(saved.Job) {
		t.Errorf("got terminal state %q, want %q", trainjob.TerminalState(end.Job), trainjob.TerminalState(saved.Job))
	}
	if !end.Job.Status.StartTime.Equal(saved.Job.Status.StartTime) {
		t.Errorf("got startTime %v, want %v", end.Job.Status.StartTime, saved.Job.Status.StartTime)
	}
	objects := []metav1.Object{}
	if end.JobSet != nil {
		objects = append(objects, end.JobSet)
	}
	if end.Snapshot != nil {
		objects = append(objects, end.Snapshot)
		if recorded := end.Job.Status.RuntimeSnapshot; recorded == nil || recorded.UID != end.Snapshot.UID || recorded.Digest != "sha256:0" {
			t.Errorf("got status.runtimeSnapshot %v, want the new UID and the saved digest", recorded)
		}
	}
	for _, supporting := range end.Supporting {
		objects = append(objects, supporting.Object)
	}
	for _, object := range objects {
		if trainjob.GetOwnership(end.Job, object) != trainjob.Owned {
			t.Errorf("%s has owners %v, want the restored TrainJob", object.GetName(), object.GetOwnerReferences())
		}
	}
}
