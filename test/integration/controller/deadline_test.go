package controller

import (
	"fmt"
	"math"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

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

func TestDeadlineOverflow(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	names := map[string]int64{
		"just-below-a-duration": 9223372036, "just-above-a-duration": 9223372037,
		"wraps-to-zero": 18446744074, "largest": math.MaxInt64,
	}
	for name, seconds := range names {
		createRunningTrainJob(t, ns, name, builders.Deadline(seconds))
	}
	harness.Consistently(t, 5*time.Second, func() string {
		for name := range names {
			if job := env.TrainJob(t, ns, name); job.Status.State != trainer.TrainJobRunning {
				return "got state " + string(job.Status.State) + " for TrainJob " + name + ", want Running"
			}
		}
		return ""
	})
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

func TestCompletionAfterDeadline(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	createRunningTrainJob(t, ns, "a", builders.Deadline(harness.OneDay))
	patchJobSet(t, ns, "a", addFinalizerPatch)
	failed := env.ExceedDeadline(t, ns, "a")
	harness.Eventually(t, defaultTimeout, func() string {
		js, err := jobSets(ns).Get(t.Context(), "a", metav1.GetOptions{})
		if err != nil {
			return err.Error()
		}
		if js.DeletionTimestamp.IsZero() {
			return fmt.Sprintf("the JobSet is not being deleted; its finalizers are %v", js.Finalizers)
		}
		return ""
	})

	markJobSetCompleted(t, ns, "a")
	harness.Eventually(t, defaultTimeout, func() string {
		if jobs := env.TrainJob(t, ns, "a").Status.JobsStatus; len(jobs) != 1 || jobs[0].Succeeded != 1 {
			return "jobsStatus does not match the JobSet yet"
		}
		return ""
	})
	job := env.TrainJob(t, ns, "a")
	if got := terminalConditions(job); len(got) != 1 || got[0] != string(trainer.TrainJobFailed) {
		t.Errorf("got terminal conditions %v, want only Failed", got)
	}
	before, after := getCondition(t, failed, trainer.TrainJobFailed), getCondition(t, job, trainer.TrainJobFailed)
	if before != after {
		t.Errorf("the Failed condition changed from %v to %v", before, after)
	}

	patchJobSet(t, ns, "a", removeFinalizersPatch)
	waitForJobSetDeletion(t, ns, "a", defaultTimeout)
	harness.Eventually(t, defaultTimeout, func() string {
		if jobs := env.TrainJob(t, ns, "a").Status.JobsStatus; len(jobs) != 1 || jobs[0] != (trainer.JobStatus{Name: "node"}) {
			return "jobsStatus counts were not reset after the JobSet was deleted"
		}
		return ""
	})
}

func TestDeadlineAfterNameReuse(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	createRunningTrainJob(t, ns, "a", builders.Deadline(harness.OneDay))
	env.ExpireDeadline(t, ns, "a")
	deleteTrainJob(t, ns, "a", metav1.DeletePropagationBackground)
	waitForTrainJobDeletion(t, ns, "a", defaultTimeout)
	created := env.Create(t, newTrainJob(ns, "a", builders.Deadline(6)))
	job := env.WaitForDeadlineExceeded(t, ns, "a", created.CreationTimestamp.Add(6*time.Second))
	if job.UID != created.UID {
		t.Fatal("expected the recreated TrainJob, got the UID of the deleted TrainJob")
	}
}
