package controller

import (
	"testing"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

const deadlineFromResumeFlag = "--active-deadline-from=resume"

// waitForResumeTime waits until a TrainJob has status.resumeTime and returns it.
func waitForResumeTime(t *testing.T, ns, name string) time.Time {
	t.Helper()
	var at time.Time
	harness.Eventually(t, defaultTimeout, func() string {
		resumeTime := env.TrainJob(t, ns, name).Status.ResumeTime
		if resumeTime == nil {
			return "status.resumeTime is not set"
		}
		at = resumeTime.Time
		return ""
	})
	return at
}

func TestDeadlineFromResume(t *testing.T) {
	t.Parallel()
	env, ns := setUpEnv(t, deadlineFromResumeFlag)
	const limit = 12 * time.Second
	unsuspendedJob := env.Create(t, newTrainJob(ns, "never-suspended", builders.Deadline(12)))
	env.Create(t, newTrainJob(ns, "held", builders.Suspend(true), builders.Deadline(12)))
	env.Create(t, newTrainJob(ns, "again", builders.Deadline(harness.OneDay)))
	waitForJobSet(t, ns, "again", "", defaultTimeout)
	markJobSetReady(t, ns, "again")
	env.WaitForState(t, ns, "again", trainer.TrainJobRunning, "", defaultTimeout)
	setSuspend(t, ns, "again", true)
	env.WaitForState(t, ns, "again", trainer.TrainJobSuspended, "", defaultTimeout)
	env.SetJobSetSuspendedCondition(t, ns, "again", true)
	env.SetDeadline(t, ns, "again", 12)

	env.WaitForDeadlineExceeded(t, ns, "never-suspended", unsuspendedJob.CreationTimestamp.Add(limit))
	waitForJobSetDeletion(t, ns, "never-suspended", defaultTimeout)

	// The other two TrainJobs were created at the same time but were suspended.
	for _, name := range []string{"held", "again"} {
		env.WaitForState(t, ns, name, trainer.TrainJobSuspended, "", defaultTimeout)
		setSuspend(t, ns, name, false)
	}
	resumeTimes := map[string]time.Time{"held": waitForResumeTime(t, ns, "held"), "again": waitForResumeTime(t, ns, "again")}
	killController(t, env)
	env.EnsureController(t) // The restarted controller must read the resume time from the status.
	for name, resumed := range resumeTimes {
		env.WaitForDeadlineExceeded(t, ns, name, resumed.Add(limit))
		waitForJobSetDeletion(t, ns, name, defaultTimeout)
	}
}

func TestResumeDuringControllerDowntime(t *testing.T) {
	t.Parallel()
	env, ns := setUpEnv(t, deadlineFromResumeFlag)
	const seconds, limit = 12, 12 * time.Second
	env.Create(t, newTrainJob(ns, "recorded", builders.Suspend(true), builders.Deadline(seconds)))
	env.WaitForState(t, ns, "recorded", trainer.TrainJobSuspended, "", defaultTimeout)
	env.Create(t, newTrainJob(ns, "suspended-unrecorded", builders.Deadline(harness.OneDay)))
	waitForJobSet(t, ns, "suspended-unrecorded", "", defaultTimeout)
	env.WaitForState(t, ns, "suspended-unrecorded", trainer.TrainJobPending, trainer.ReasonWaitingForPods, defaultTimeout)
	killController(t, env)
	env.SetDeadline(t, ns, "suspended-unrecorded", seconds)

	setSuspend(t, ns, "recorded", false)
	setSuspend(t, ns, "suspended-unrecorded", true)
	env.Create(t, newTrainJob(ns, "unseen", builders.Suspend(true), builders.Deadline(seconds)))
	setSuspend(t, ns, "unseen", false)
	last := env.Create(t, newTrainJob(ns, "overdue", builders.Deadline(seconds)))
	sleepUntil(t, last.CreationTimestamp.Add(limit+2*time.Second)) // Every deadline would now be exceeded if measured from creation.

	env.EnsureController(t)
	env.WaitForState(t, ns, "overdue", trainer.TrainJobFailed, trainer.ReasonDeadlineExceeded, defaultTimeout)
	env.WaitForState(t, ns, "suspended-unrecorded", trainer.TrainJobSuspended, "", defaultTimeout)
	resumeTimes := map[string]time.Time{}
	for _, name := range []string{"recorded", "unseen"} {
		resumeTimes[name] = waitForResumeTime(t, ns, name)
		if resumeTimes[name].Before(last.CreationTimestamp.Time) {
			t.Errorf("resumeTime of TrainJob %s = %v, want a time after the controller restarted", name, resumeTimes[name])
		}
	}
	for name, resumed := range resumeTimes {
		env.WaitForDeadlineExceeded(t, ns, name, resumed.Add(limit))
	}
	if state := env.TrainJob(t, ns, "suspended-unrecorded").Status.State; state != trainer.TrainJobSuspended {
		t.Errorf("got state %s, want Suspended", state)
	}
	if env.GetSnapshot(t, ns, "overdue") != nil || env.GetJobSet(t, ns, "overdue") != nil {
		t.Error("a snapshot or JobSet was created for a TrainJob past its deadline")
	}
}
