package controller

import (
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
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
