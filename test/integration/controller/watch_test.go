package controller

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

func TestSyncOnJobSetStatus(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	env.Create(t, newTrainJob(ns, "a"))
	waitForJobSet(t, ns, "a", "", defaultTimeout)
	waitForControllerIdle(t, ns)
	markJobSetReady(t, ns, "a")
	env.WaitForState(t, ns, "a", trainer.TrainJobRunning, "", defaultTimeout)
	waitForControllerIdle(t, ns)
	env.UpdateJobSetStatus(t, ns, "a", builders.Jobs(builders.ActiveStatus("node")))
	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, defaultTimeout)
}

func TestJobSetRecreation(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	createRunningTrainJob(t, ns, "a")
	old := waitForJobSet(t, ns, "a", "", defaultTimeout)
	waitForControllerIdle(t, ns)
	deleteJobSet(t, ns, "a")
	waitForJobSet(t, ns, "a", old.UID, defaultTimeout)
	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, defaultTimeout)
	env.WaitForEvent(t, ns, "a", "JobSetRecreated")
}

func TestSnapshotRecreation(t *testing.T) {
	t.Parallel()
	env, ns := setUpEnv(t)
	createRunningTrainJob(t, ns, "a")
	old := waitForSnapshot(t, ns, "a", "", defaultTimeout)
	editRuntime(t, ns, "torch", func(spec *trainer.TrainingRuntimeSpec) {
		spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Image = "node:newer"
	})
	env.WaitForCaches(t)
	waitForControllerIdle(t, ns)
	deleteConfigMap(t, ns, old.Name)
	cm := waitForSnapshot(t, ns, "a", old.UID, defaultTimeout)
	harness.Eventually(t, defaultTimeout, func() string {
		job := env.TrainJob(t, ns, "a")
		if job.Status.State != trainer.TrainJobRunning {
			t.Fatalf("got state %s, want Running because a running JobSet does not need the snapshot", job.Status.State)
		}
		if job.Status.RuntimeSnapshot.UID != cm.UID {
			return "the status does not refer to the new snapshot"
		}
		return ""
	})
	env.WaitForEvent(t, ns, "a", "RuntimeSnapshotReplaced")
}

func TestRuntimeSnapshotAndJobSetDeletion(t *testing.T) {
	t.Parallel()
	env, ns := setUpEnv(t)
	createRunningTrainJob(t, ns, "a")
	if err := env.Trainer.TrainerV1alpha1().TrainingRuntimes(ns).Delete(t.Context(), "torch", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	env.WaitForCaches(t)
	deleteConfigMap(t, ns, waitForSnapshot(t, ns, "a", "", defaultTimeout).Name)
	env.WaitForCaches(t)
	deleteJobSet(t, ns, "a")
	job := env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForRuntime, defaultTimeout)
	if got := job.Status.JobsStatus; len(got) != 1 || got[0] != (trainer.JobStatus{Name: "node"}) {
		t.Errorf("got jobsStatus %+v, want all counts to be 0", got)
	}
}
