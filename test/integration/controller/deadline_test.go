package controller

import (
	"testing"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

func TestDeadlineWithFrequentUpdates(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	createRunningTrainJob(t, ns, "a", builders.Deadline(harness.OneDay))
	patchJobSet(t, ns, "a", addFinalizerPatch) // The updates can then continue after the deadline.
	expiry := env.ExpireDeadline(t, ns, "a")

	// If an update postponed the deadline, it would never expire.
	harness.Eventually(t, defaultTimeout, func() string {
		switch env.TrainJob(t, ns, "a").Status.State {
		case trainer.TrainJobFailed:
			return ""
		case trainer.TrainJobRunning:
			env.UpdateJobSetStatus(t, ns, "a", builders.Jobs(builders.ActiveStatus("node")))
		default:
			markJobSetReady(t, ns, "a")
		}
		return "the TrainJob has not failed"
	})
	env.WaitForDeadlineExceeded(t, ns, "a", expiry)
	patchJobSet(t, ns, "a", removeFinalizersPatch)
	waitForJobSetDeletion(t, ns, "a", defaultTimeout)
}

func TestDeadlineWhileSuspended(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	before := env.AuditPosition(t)
	job := env.Create(t, newTrainJob(ns, "a", builders.Suspend(true), builders.Deadline(3)))
	env.WaitForDeadlineExceeded(t, ns, "a", job.CreationTimestamp.Add(3*time.Second))
	setSuspend(t, ns, "a", false)
	harness.Consistently(t, quietPeriod, func() string {
		if state := env.TrainJob(t, ns, "a").Status.State; state != trainer.TrainJobFailed {
			return "got state " + string(state) + ", want Failed"
		}
		return ""
	})
	for _, e := range listRequests(t, before, ns, createRequestFilter("jobsets")) {
		t.Errorf("unexpected JobSet create request for a TrainJob that never ran: %v", e)
	}
}
