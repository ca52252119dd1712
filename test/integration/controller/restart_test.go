package controller

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

func killController(t *testing.T, env *harness.Env) {
	t.Helper()
	if err := env.KillController(); err != nil {
		t.Fatal(err)
	}
}

// pauseController stops the controller with SIGSTOP and returns a function that resumes it.
func pauseController(t *testing.T, env *harness.Env) (resume func()) {
	t.Helper()
	pid := env.Controller.Pid()
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	resume = func() { _ = syscall.Kill(pid, syscall.SIGCONT) }
	t.Cleanup(resume)
	return resume
}

// sleepUntil blocks until the given time.
func sleepUntil(t *testing.T, deadline time.Time) {
	t.Helper()
	select {
	case <-t.Context().Done():
		t.Fatal(t.Context().Err())
	case <-time.After(time.Until(deadline)):
	}
}

func TestDeadlineExceededDuringControllerDowntime(t *testing.T) {
	t.Parallel()
	env, ns := setUpEnv(t)
	createRunningTrainJob(t, ns, "completed", builders.Deadline(harness.OneDay))
	env.StopControllerForTest(t)
	jobs := harness.ShortOrLong(8, 20)
	for i := range jobs {
		env.Create(t, newTrainJob(ns, fmt.Sprintf("late-%d", i), builders.Deadline(1), builders.Suspend(i%2 == 0)))
	}
	markJobSetCompleted(t, ns, "completed")
	sleepUntil(t, env.ExpireDeadline(t, ns, "completed")) // This deadline is the last to expire.

	before := env.AuditPosition(t)
	env.EnsureController(t)
	for i := range jobs {
		env.WaitForState(t, ns, fmt.Sprintf("late-%d", i), trainer.TrainJobFailed, trainer.ReasonDeadlineExceeded, defaultTimeout)
	}
	expectNoCreates(t, before, ns)
	// A JobSet's terminal state takes precedence over the deadline.
	env.WaitForState(t, ns, "completed", trainer.TrainJobComplete, "AllJobsCompleted", defaultTimeout)
}

func TestTTLAcrossRestart(t *testing.T) {
	t.Parallel()
	env, ns := setUpEnv(t)
	for _, name := range []string{"overdue", "waiting"} {
		createCompletedTrainJob(t, ns, name, builders.TTL(harness.OneDay))
	}
	env.StopControllerForTest(t)

	overdueExpiry := env.ExpireTTL(t, ns, "overdue")
	sleepUntil(t, overdueExpiry)
	waitingExpiry := env.ExpireTTL(t, ns, "waiting")
	env.EnsureController(t)

	for name, expiry := range map[string]time.Time{"overdue": overdueExpiry, "waiting": waitingExpiry} {
		waitForTrainJobDeletion(t, ns, name, defaultTimeout)
		expectDeletedOnce(t, ns, name, expiry)
	}
}

func TestNoWritesOnRestart(t *testing.T) {
	t.Parallel()
	env, ns := setUpEnv(t)
	createRunningTrainJob(t, ns, "running", builders.Deadline(3600))
	createCompletedTrainJob(t, ns, "completed", builders.TTL(3600))
	env.Create(t, newTrainJob(ns, "held", builders.Suspend(true)))
	env.Create(t, newTrainJob(ns, "lost", builders.Runtime(trainer.TrainingRuntimeKind, "missing")))
	env.WaitForState(t, ns, "held", trainer.TrainJobSuspended, "", defaultTimeout)
	env.WaitForState(t, ns, "lost", trainer.TrainJobPending, trainer.ReasonWaitingForRuntime, defaultTimeout)
	harness.Eventually(t, defaultTimeout, func() string {
		if env.TrainJob(t, ns, "held").Status.RuntimeSnapshot == nil {
			return "status.runtimeSnapshot of the suspended TrainJob is not set"
		}
		return ""
	})
	waitForControllerIdle(t, ns)
	env.StopControllerForTest(t)
	before := env.AuditPosition(t)
	env.EnsureController(t)
	harness.Consistently(t, 3*time.Second, func() string {
		env.TrainJob(t, ns, "running")
		return ""
	})
	if writes := listRequests(t, before, ns, cluster.AuditFilter{Writes: true}); len(writes) > 0 {
		t.Errorf("unexpected writes after the restart:\n%s", formatRequests(writes))
	}
}
