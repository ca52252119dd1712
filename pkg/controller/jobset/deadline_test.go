package jobset

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
	ct "github.com/trainjob/controller/test/util/controllertest"
)

func TestSyncDeadline(t *testing.T) {
	// setupExpiredJob creates a TrainJob and its JobSet, and advances the clock to the deadline.
	setupExpiredJob := func(f *deadlineFixture, opts ...builders.TrainJobOption) *jobset.JobSet {
		job := builders.TrainJob("a", append(opts, builders.Deadline(60))...)
		js := builders.JobSet(job, builders.Jobs(builders.ActiveStatus("node")))
		f.Set(job, js)
		f.Step(time.Minute)
		return js
	}

	singleAttempt := func(js *jobset.JobSet) { js.Labels[trainer.LabelAttempt] = "1" }
	failed := builders.MarkFinished(jobset.JobSetFailed, "FailedJobs", "")

	runDeadlineTest(t, "deletes the JobSet of the last attempt, unless it has finished", func(t *testing.T, f *deadlineFixture) {
		job := builders.TrainJob("a", builders.State(trainer.TrainJobFailed, trainer.ReasonBackoffLimitExceeded, builders.Epoch))
		f.Set(job, builders.JobSet(job, singleAttempt, failed))
		f.sync(0)
		f.Set(builders.JobSet(job, singleAttempt))
		f.sync(0, deleteJobSet)
	})

	runDeadlineTest(t, "does not count a restart for an attempt that fails at the deadline", func(t *testing.T, f *deadlineFixture) {
		setupExpiredJob(f, func(job *trainer.TrainJob) { job.Spec.BackoffLimit = new(int32(3)) })
		f.Set(builders.JobSet(f.job(), singleAttempt, failed))
		f.sync(0, getJobSet, writeStatus)
		ct.Expect(t, "reason", trainer.ReasonDeadlineExceeded, f.job().Status.Reason)
		ct.Expect(t, "restarts", 0, f.job().Status.Restarts)
	})

	runDeadlineTest(t, "fails the TrainJob at the deadline, and not before", func(t *testing.T, f *deadlineFixture) {
		setupExpiredJob(f)
		f.Clock.SetTime(builders.Time(60).Add(-time.Nanosecond))
		f.sync(time.Nanosecond)
		f.Step(time.Nanosecond)
		f.sync(0, getJobSet, writeStatus, deleteJobSet)
	})

	// setupFinishedTraining is like setupExpiredJob, with a main container that has exited with code 0.
	setupFinishedTraining := func(f *deadlineFixture, phase corev1.PodPhase) {
		js := setupExpiredJob(f)
		js.Spec.ReplicatedJobs = []jobset.ReplicatedJob{{Name: "node", Replicas: 1}}
		f.Set(js, builders.Job(js, "node"), builders.Pod(js, "p0", builders.Phase(phase), func(pod *corev1.Pod) {
			exit := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}}
			pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "node", State: exit}}
		}))
	}

	runDeadlineTest(t, "completes succeeded pods whose Job never reports", func(t *testing.T, f *deadlineFixture) {
		setupFinishedTraining(f, corev1.PodSucceeded)
		f.sync(reportPollInterval, getJobSet)
		f.sync(reportPollInterval, getJobSet)
		f.ExpectEvents("Warning WaitingForJob The deadline has expired, but the main containers have succeeded. " +
			"Waiting up to five minutes for kube-controller-manager to report that.")
		f.Step(5 * time.Minute)
		f.sync(0, getJobSet, writeStatus)
		ct.Expect(t, "state", trainer.TrainJobComplete, f.job().Status.State)
	})

	runDeadlineTest(t, "waits five minutes for a sidecar", func(t *testing.T, f *deadlineFixture) {
		setupFinishedTraining(f, corev1.PodRunning)
		f.Step(5*time.Minute - time.Second)
		f.sync(time.Second, getJobSet)
		f.Step(time.Second)
		f.sync(0, getJobSet, writeStatus, deleteJobSet)
		ct.Expect(t, "reason", trainer.ReasonDeadlineExceeded, f.job().Status.Reason)
		ct.ExpectContains(t, f.job().Status.Message, "a sidecar was still running")
	})

	runDeadlineTest(t, "fails the TrainJob and then deletes the JobSet", func(t *testing.T, f *deadlineFixture) {
		setupExpiredJob(f, builders.State(trainer.TrainJobPending, trainer.ReasonWaitingForPods, builders.Epoch))
		f.Clock.SetTime(builders.Time(45))
		f.sync(15 * time.Second)
		f.Clock.SetTime(builders.Time(62))
		f.sync(0, getJobSet, writeStatus, deleteJobSet)
		const message = "The TrainJob did not finish within 60 seconds (activeDeadlineSeconds) of being created at 2026-03-01T12:00:00Z." +
			" It was last seen Pending (WaitingForPods): WaitingForPods."
		ct.Expect(t, "message", message, f.job().Status.Message)
		ct.Expect(t, "jobsStatus", []trainer.JobStatus{{Name: "node", Active: 1}}, f.job().Status.JobsStatus)
		f.ExpectEvents("Warning DeadlineExceeded " + message)
		_, delay := f.Metric("deadline_enforcement_delay_seconds")
		ct.Expect(t, "enforcement delay", 2, delay)

		f.expectBackgroundDeletion(deleteJobSet)
		f.sync(0)
	})

	runDeadlineTest(t, "reports that the deadline is the runtime's default", func(t *testing.T, f *deadlineFixture) {
		job := builders.TrainJob("a")
		job.Status.Lifecycle = &trainer.LifecycleLimits{ActiveDeadlineSeconds: new(int64(60)), ActiveDeadlineFrom: trainer.DeadlineFromCreation}
		f.Set(job, builders.JobSet(job, builders.Jobs(builders.ActiveStatus("node"))))
		f.Step(time.Minute)
		f.sync(0, getJobSet, writeStatus, deleteJobSet)
		ct.ExpectContains(t, f.job().Status.Message, "within 60 seconds", "This deadline is the runtime's default.")
	})

	runDeadlineTest(t, "keeps that order while the namespace has a backlog", func(t *testing.T, f *deadlineFixture) {
		setupExpiredJob(f, builders.State(trainer.TrainJobRunning, trainer.ReasonPodsReady, builders.Epoch), func(job *trainer.TrainJob) {
			job.Status.Lifecycle = &trainer.LifecycleLimits{ActiveDeadlineSeconds: new(int64(60)), ActiveDeadlineFrom: trainer.DeadlineFromCreation}
			job.Status.FirstStartTime = &metav1.Time{Time: builders.Epoch}
		})
		f.c.deadlineQueue.Add(cache.NewObjectName(builders.Namespace, "other"))
		f.sync(0, getJobSet, writeStatus, deleteJobSet)
	})

	for queue, want := range map[string]string{"": " It was last seen suspended. ", "q": ` It was last seen waiting in Kueue queue "q". `} {
		runDeadlineTest(t, "explains why a suspended TrainJob did not run, queue="+queue, func(t *testing.T, f *deadlineFixture) {
			setupExpiredJob(f, builders.Suspend(true), builders.State(trainer.TrainJobSuspended, trainer.ReasonSuspended, builders.Epoch),
				func(job *trainer.TrainJob) { job.Labels = map[string]string{trainer.LabelKueueQueueName: queue} })
			f.sync(0, getJobSet, writeStatus, deleteJobSet)
			if got := f.job().Status.Message; !strings.Contains(got, want) {
				t.Errorf("got message %q, want it to contain %q", got, want)
			}
		})
	}

	runDeadlineTest(t, "completion takes precedence even if the cache is stale", func(t *testing.T, f *deadlineFixture) {
		js := setupExpiredJob(f)
		builders.MarkFinished(jobset.JobSetCompleted, "AllJobsCompleted", "")(js)
		f.SetLive(js)
		f.sync(0, getJobSet, writeStatus)
		ct.Expect(t, "state", trainer.TrainJobComplete, f.job().Status.State)
		f.ExpectCount(0, "deadline_enforcement_delay_seconds")
	})

	runDeadlineTest(t, "ignores the JobSet of an older TrainJob", func(t *testing.T, f *deadlineFixture) {
		setupExpiredJob(f)
		f.Set(builders.JobSet(builders.TrainJob("a", builders.UID("older")), builders.MarkFinished(jobset.JobSetCompleted, "Done", "")))
		f.sync(0, getJobSet, writeStatus)
		ct.Expect(t, "state", trainer.TrainJobFailed, f.job().Status.State)
		f.Set(builders.JobSet(builders.TrainJob("a", builders.UID("older"))))
		f.sync(0)
	})

	runDeadlineTest(t, "reports active Jobs while the pods of a deleted JobSet are running", func(t *testing.T, f *deadlineFixture) {
		active := []trainer.JobStatus{{Name: "node", Active: 1}}
		js := setupExpiredJob(f, builders.Suspend(true), func(job *trainer.TrainJob) {
			job.Status.State, job.Status.JobsStatus = trainer.TrainJobSuspended, active
		})
		f.Delete(js)
		f.Set(builders.Pod(js, "p0"))
		f.sync(0, getJobSet, writeStatus)
		ct.Expect(t, "reason", trainer.ReasonDeadlineExceeded, f.job().Status.Reason)
		ct.Expect(t, "jobsStatus", active, f.job().Status.JobsStatus)
	})

	runDeadlineTest(t, "only writes the status of a TrainJob with an external runtime", func(t *testing.T, f *deadlineFixture) {
		setupExpiredJob(f, withExternalRuntime)
		f.sync(0, writeStatus)
		f.sync(0)
	})

	runDeadlineTest(t, "does not fail the TrainJob if getting the JobSet fails", func(t *testing.T, f *deadlineFixture) {
		setupExpiredJob(f)
		f.Fail(getJobSet, ct.ErrUnavailable)
		f.expectSyncError(controller.Retryable, getJobSet)
	})

	runDeadlineTest(t, "does not fail a TrainJob that may have succeeded if listing its Jobs fails", func(t *testing.T, f *deadlineFixture) {
		js := setupExpiredJob(f)
		js.Spec.ReplicatedJobs = []jobset.ReplicatedJob{{Name: "node", Replicas: 1}}
		js.Status.ReplicatedJobsStatus[0].Active = 0
		f.Set(js)
		f.Fail("list jobs", ct.ErrUnavailable)
		f.expectSyncError(controller.Retryable, getJobSet, "list jobs")
	})

	runDeadlineTest(t, "does not fail a TrainJob that has changed", func(t *testing.T, f *deadlineFixture) {
		setupExpiredJob(f)
		f.SetLive(f.job())
		f.expectSyncError(controller.Stale, getJobSet, writeStatus)
		f.ExpectEvents()
		f.ExpectCount(0, "deadline_enforcement_delay_seconds")
	})

	runDeadlineTest(t, "does not delete a JobSet that has finished", func(t *testing.T, f *deadlineFixture) {
		js := setupExpiredJob(f, withDeadlineExceeded)
		builders.MarkFinished(jobset.JobSetCompleted, "AllJobsCompleted", "")(js)
		f.SetLive(js)
		f.expectSyncError(controller.Stale, deleteJobSet)
		f.SyncCaches()
		f.sync(0)
	})

	runDeadlineTest(t, "does not delete a JobSet again while it is still cached", func(t *testing.T, f *deadlineFixture) {
		setupExpiredJob(f, withDeadlineExceeded)
		_, err := f.trySync(deleteJobSet)
		f.Must(err)
		f.sync(0)
	})

	setupDefaultTTL := func(f *deadlineFixture) {
		runtime := builders.ClusterTrainingRuntime("torch", builders.TorchSpec())
		runtime.Spec.RunPolicy = &trainer.RunPolicy{TTLSecondsAfterFinished: new(int32(5))}
		snapshot, err := runtimesnapshot.Encode(f.job(), runtimesnapshot.FromClusterTrainingRuntime(runtime))
		f.Must(err)
		f.Set(snapshot)
	}

	runDeadlineTest(t, "applies no default to an adopted JobSet, even if it is not cached", func(t *testing.T, f *deadlineFixture) {
		js := setupExpiredJob(f)
		setupDefaultTTL(f)
		f.Delete(js)
		delete(js.Labels, trainer.LabelTrainJobName)
		f.SetLive(js)
		f.sync(0, getJobSet, writeStatus, deleteJobSet)
		ct.Expect(t, "reason", trainer.ReasonDeadlineExceeded, f.job().Status.Reason)
		ct.Expect(t, "TTL", nil, trainjob.Limits(f.job()).TTLSecondsAfterFinished)
	})

	runDeadlineTest(t, "records the runtime's default TTL if the TrainJob has no status yet", func(t *testing.T, f *deadlineFixture) {
		setupExpiredJob(f)
		setupDefaultTTL(f)
		f.sync(0, getJobSet, writeStatus, deleteJobSet)
		expiry, _ := trainjob.TTLExpiry(f.job())
		ct.Expect(t, "remaining TTL", 5*time.Second, expiry.Sub(f.Clock.Now()))
	})

	runDeadlineTest(t, "retries until the JobSet is deleted", func(t *testing.T, f *deadlineFixture) {
		js := setupExpiredJob(f, withDeadlineExceeded)
		f.Fail(deleteJobSet, ct.ErrWebhook)
		f.expectSyncError(controller.Permanent, deleteJobSet)
		f.Fail(deleteJobSet, nil)
		f.DeleteLive(js)
		f.sync(0, deleteJobSet)
	})

	for name, opt := range map[string]builders.TrainJobOption{
		"is complete":               withComplete,
		"failed for another reason": builders.State(trainer.TrainJobFailed, "FailedJobs", builders.Epoch),
		"is managed by MultiKueue":  managedByMultiKueue,
	} {
		runDeadlineTest(t, "ignores a TrainJob that "+name, func(t *testing.T, f *deadlineFixture) {
			setupExpiredJob(f, opt)
			f.sync(0)
		})
	}

	retention := func(policy jobset.RetentionPolicyType) []jobset.VolumeClaimPolicy {
		return []jobset.VolumeClaimPolicy{{RetentionPolicy: &jobset.VolumeRetentionPolicy{WhenDeleted: &policy}}}
	}
	for name, tc := range map[string]struct {
		policies []jobset.VolumeClaimPolicy
		want     string
	}{
		"suspends a JobSet that owns claims by default": {policies: []jobset.VolumeClaimPolicy{{}}, want: "patch jobsets"},
		"suspends a JobSet that owns claims":            {policies: retention(jobset.RetentionPolicyDelete), want: "patch jobsets"},
		"deletes a JobSet with retained claims":         {policies: retention(jobset.RetentionPolicyRetain), want: deleteJobSet},
	} {
		runDeadlineTest(t, name, func(t *testing.T, f *deadlineFixture) {
			js := setupExpiredJob(f)
			js.Spec.VolumeClaimPolicies = tc.policies
			f.Set(js)
			f.sync(0, getJobSet, writeStatus, tc.want)
			f.sync(0) // The cache must keep the policies too.
		})
	}

	runDeadlineTest(t, "measures the deadline from the last resume", func(t *testing.T, f *deadlineFixture) {
		f.c.deadlineFrom = trainer.DeadlineFromResume
		setupExpiredJob(f, builders.Suspend(true))
		f.sync(0)
		f.Set(builders.TrainJob("a", builders.Deadline(60), builders.State(trainer.TrainJobRunning, "PodsReady", builders.Time(50)),
			func(job *trainer.TrainJob) { job.Status.ResumeTime = &metav1.Time{Time: builders.Time(50)} }))
		f.sync(50 * time.Second)
		f.Step(50 * time.Second)
		f.sync(0, getJobSet, writeStatus, deleteJobSet)
		ct.ExpectContains(t, f.job().Status.Message, "of being resumed at 2026-03-01T12:00:50Z")
	})
}
