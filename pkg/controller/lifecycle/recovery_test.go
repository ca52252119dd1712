package lifecycle

import (
	"context"
	"errors"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clienttesting "k8s.io/client-go/testing"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/test/builders"
	ct "github.com/trainjob/controller/test/controllertest"
)

const (
	getTrainJob = "get trainjobs"
	listPods    = "list pods"
	patchJob    = "patch jobs"
	getNode     = "get nodes"
	deletePod   = "delete pods"
)

// recoveryFixture has a JobSet with two ready pods, and a progress server that has always been available.
type recoveryFixture struct {
	fixture
	js     *jobset.JobSet
	server ProgressServerState
}

func runWithRecoveryFixture(t *testing.T, name string, test func(*testing.T, *recoveryFixture)) {
	ct.Run(t, name, func(t *testing.T, base *ct.Fixture) {
		f := &recoveryFixture{
			fixture: fixture{Fixture: base},
			js:      builders.JobSet(trainingJob(), withTwoRanks, builders.Jobs(builders.ReadyStatus("node"))),
			server:  ProgressServerState{AvailableSince: builders.Epoch, MaxReportDelay: reportDelay},
		}
		f.restart()
		f.Set(f.js, builders.Job(f.js, "node"), builders.Pod(f.js, "p0"), builders.Pod(f.js, "p1"))
		test(t, f)
	})
}

// restart simulates a controller restart, which discards all in-memory state.
func (f *recoveryFixture) restart() {
	f.c = NewController(f.Config, RecoveryOptions{ProgressServerState: func() ProgressServerState { return f.server }})
	f.ShutDownOnCleanup(f.c.deadlineQueue, f.c.recoveryQueue, f.c.ttlQueue)
}

// syncAt runs a sync at the given time and verifies that the next sync is scheduled at nextSync. If nextSync is 0,
// the TrainJob must not be requeued. Both times are in seconds since builders.Epoch.
func (f *recoveryFixture) syncAt(second, nextSync int, requests ...string) {
	f.T.Helper()
	f.Clock.SetTime(builders.Time(second))
	f.sync(f.c.syncRecovery, time.Duration(max(nextSync-second, 0))*time.Second, requests...)
}

func (f *recoveryFixture) expectSyncErrorAt(second int, want controller.ErrorClass, requests ...string) {
	f.T.Helper()
	f.Clock.SetTime(builders.Time(second))
	f.expectSyncError(f.c.syncRecovery, want, requests...)
}

// jobWithProgress returns the current TrainJob with lastProgressTime set to the given time, in seconds.
func (f *recoveryFixture) jobWithProgress(second int) *trainer.TrainJob {
	job := f.job()
	withLastProgressTime(second)(job)
	return job
}

// markPodNotReady marks a pod as not ready at t=100s.
func (f *recoveryFixture) markPodNotReady(opts ...builders.PodOption) {
	builders.Jobs(builders.ActiveStatus("node"))(f.js)
	f.Set(trainingJob(withPendingState(100)), f.js, builders.Pod(f.js, "p1", append([]builders.PodOption{withPodNotReady}, opts...)...))
}

func (f *recoveryFixture) batchJob() *batchv1.Job {
	return ct.Live(f.Fixture, builders.Job(f.js, "node"))
}

func TestSyncRecovery(t *testing.T) {
	runWithRecoveryFixture(t, "emits a warning, records the failure and patches the Job only once", func(t *testing.T, f *recoveryFixture) {
		f.Set(trainingJob(withLastProgressTime(100)))
		f.syncAt(100, 155)
		f.syncAt(155, 185, writeStatus)
		f.ExpectEvents("Warning Stalled Training is stalled: the training code has not reported progress since 2026-03-01T12:01:40Z")
		f.syncAt(184, 185)
		f.syncAt(185, 0, getJobSet, listPods, writeStatus)
		f.ExpectEvents("Warning ProgressDeadlineExceeded " +
			"Progress deadline of 60 seconds exceeded, stopping the current attempt. Training is stalled")
		ct.Expect(t, "cause", "NoProgress", f.job().Status.LastFailure.Reason)

		f.syncAt(185, 0, getTrainJob, patchJob)
		ct.Expect(t, "activeDeadlineSeconds", new(int64(1)), f.batchJob().Spec.ActiveDeadlineSeconds)
		f.syncAt(186, 0)

		f.js.Status.Restarts++
		f.Set(f.js, builders.Job(f.js, "node", func(job *batchv1.Job) { job.UID = "next" }))
		f.syncAt(190, 0)
		f.ExpectEvents()
	})

	runWithRecoveryFixture(t, "tolerates a controller restart at every step", func(t *testing.T, f *recoveryFixture) {
		f.markPodNotReady()
		f.syncAt(110, 130)
		f.restart()
		f.syncAt(130, 160, writeStatus)
		f.restart()
		f.syncAt(160, 0, getJobSet, listPods, writeStatus)
		f.restart()
		f.syncAt(160, 0, getTrainJob, patchJob)
		f.restart()
		f.syncAt(160, 0)
		f.ExpectEvents(`Warning Stalled Training is stalled because of pod "p1"`, "Warning ProgressDeadlineExceeded")
	})

	runWithRecoveryFixture(t, "clears a stall when progress reports resume", func(t *testing.T, f *recoveryFixture) {
		f.Set(trainingJob(withLastProgressTime(100)))
		f.syncAt(155, 185, writeStatus)
		f.Set(f.jobWithProgress(170))
		f.syncAt(170, 225, writeStatus)
		ct.Expect(t, "stall", nil, f.job().Status.Stall)
		f.ExpectEvents("Warning Stalled", "Normal StallCleared")
	})

	for name, change := range map[string]func(*recoveryFixture){
		"the pod is ready again": func(f *recoveryFixture) { f.SetLive(builders.Pod(f.js, "p1")) },
		"the JobSet has completed": func(f *recoveryFixture) {
			builders.MarkFinished(jobset.JobSetCompleted, "AllJobsCompleted", "")(f.js)
			f.SetLive(f.js)
		},
		"the JobSet is suspended": func(f *recoveryFixture) {
			builders.RequestSuspend()(f.js)
			f.SetLive(f.js)
		},
		"the JobSet has restarted": func(f *recoveryFixture) {
			f.js.Status.Restarts++
			f.SetLive(f.js)
		},
	} {
		runWithRecoveryFixture(t, "does not stop a TrainJob if a live read shows that "+name, func(t *testing.T, f *recoveryFixture) {
			f.markPodNotReady()
			change(f)
			f.expectSyncErrorAt(160, controller.Stale, getJobSet, listPods)
		})
	}

	runWithRecoveryFixture(t, "does not fail a new attempt because the previous attempt stalled", func(t *testing.T, f *recoveryFixture) {
		f.Set(trainingJob(withLastProgressTime(100)))
		f.js.Status.Restarts++
		f.SetLive(f.js, builders.Pod(f.js, "p0"), builders.Pod(f.js, "p1"))
		f.expectSyncErrorAt(185, controller.Stale, getJobSet, listPods)
	})

	runWithRecoveryFixture(t, "does not stop a TrainJob whose pods have succeeded", func(t *testing.T, f *recoveryFixture) {
		f.Set(trainingJob(withLastProgressTime(100)))
		f.SetLive(builders.Pod(f.js, "p0", builders.Phase(corev1.PodSucceeded)), builders.Pod(f.js, "p1", builders.Phase(corev1.PodSucceeded)))
		f.expectSyncErrorAt(185, controller.Stale, getJobSet, listPods)
	})

	runWithRecoveryFixture(t, "does not stop a TrainJob if listing its pods fails", func(t *testing.T, f *recoveryFixture) {
		f.markPodNotReady()
		f.Fail(listPods, ct.ErrUnavailable)
		f.expectSyncErrorAt(160, controller.Retryable, getJobSet, listPods)
	})

	runWithRecoveryFixture(t, "does not patch the Job of a TrainJob that has just been suspended", func(t *testing.T, f *recoveryFixture) {
		f.markPodNotReady()
		f.syncAt(160, 0, getJobSet, listPods, writeStatus)
		job := f.job()
		job.Spec.Suspend = new(true)
		f.SetLive(job)
		f.expectSyncErrorAt(160, controller.Stale, getTrainJob)
	})

	for name, opt := range map[string]func(*batchv1.Job){
		"resumed":   func(job *batchv1.Job) { job.Status.StartTime = new(timeAt(161)) },
		"recreated": func(job *batchv1.Job) { job.CreationTimestamp = timeAt(161) },
	} {
		runWithRecoveryFixture(t, "does not patch a Job that was "+name+" after the stall", func(t *testing.T, f *recoveryFixture) {
			f.markPodNotReady()
			f.syncAt(160, 0, getJobSet, listPods, writeStatus)
			f.Set(builders.Job(f.js, "node", opt))
			f.syncAt(162, 0)
		})
	}

	runWithRecoveryFixture(t, "does not patch a Job that has been replaced", func(t *testing.T, f *recoveryFixture) {
		f.markPodNotReady()
		f.syncAt(160, 0, getJobSet, listPods, writeStatus)
		f.SetLive(builders.Job(f.js, "node", func(job *batchv1.Job) { job.UID = "next" }))
		f.expectSyncErrorAt(160, controller.Stale, getTrainJob, patchJob)
		ct.Expect(t, "activeDeadlineSeconds", nil, f.batchJob().Spec.ActiveDeadlineSeconds)
	})

	runWithRecoveryFixture(t, "fails a TrainJob whose restart is blocked, and deletes its JobSet", func(t *testing.T, f *recoveryFixture) {
		f.markPodNotReady(withLostNode, builders.MarkTerminating(builders.Time(130)))
		f.Set(builders.Job(f.js, "node", withJobFailure))
		f.syncAt(160, 190, getJobSet, listPods, writeStatus)
		f.syncAt(190, 0, getJobSet, listPods, writeStatus)
		status := f.job().Status
		ct.Expect(t, "reason", trainer.ReasonProgressDeadlineExceeded, status.Reason)
		ct.ExpectContains(t, status.Message, "could not restart within 60 seconds (progressDeadlineSeconds) while waiting for the failed pod "+
			`to terminate. Cause: pod "p1" on node "node-p1" failed with reason NodeLost: the node stopped responding`)
		f.syncAt(190, 0)
		f.sync(f.c.syncDeadline, 0, deleteJobSet)
	})

	runWithRecoveryFixture(t, "does not fail a TrainJob if the blocking pod has been deleted", func(t *testing.T, f *recoveryFixture) {
		f.markPodNotReady(builders.MarkTerminating(builders.Time(130)))
		f.Set(builders.Job(f.js, "node", withJobFailure))
		f.syncAt(160, 190, getJobSet, listPods, writeStatus)
		f.DeleteLive(builders.Pod(f.js, "p1"))
		f.expectSyncErrorAt(190, controller.Stale, getJobSet, listPods)
	})

	for name, opt := range map[string]builders.TrainJobOption{
		"is suspended":             builders.Suspend(true),
		"has finished":             withComplete,
		"has an external runtime":  withExternalRuntime,
		"is managed by MultiKueue": managedByMultiKueue,
		"does not own the JobSet":  builders.UID("newer"),
	} {
		runWithRecoveryFixture(t, "ignores a TrainJob that "+name, func(t *testing.T, f *recoveryFixture) {
			f.Set(trainingJob(withLastProgressTime(100), opt))
			f.syncAt(1000, 0)
		})
	}
}

// TestNoProgressFalsePositives covers cases in which a healthy TrainJob appears to have stopped reporting.
func TestNoProgressFalsePositives(t *testing.T) {
	runWithRecoveryFixture(t, "ignores pod timestamps and reports from an earlier attempt", func(t *testing.T, f *recoveryFixture) {
		f.Set(trainingJob(withLastProgressTime(20), func(job *trainer.TrainJob) {
			job.Status.TrainerStatus = &trainer.TrainerStatus{LastUpdatedTime: timeAt(-3600)}
			job.Status.Attempt.ReadyTime = timeAt(1000)
		}))
		f.syncAt(1000, 1055)
		f.Set(f.jobWithProgress(1050))
		f.syncAt(1055, 1105)
	})

	runWithRecoveryFixture(t, "an outage or a leader change resets the deadline", func(t *testing.T, f *recoveryFixture) {
		f.Set(trainingJob(withLastProgressTime(100)))
		f.server.AvailableSince = builders.Time(1000)
		f.syncAt(1000, 1055)
		f.server.AvailableSince = builders.Time(1010)
		f.syncAt(1055, 1065)
		f.syncAt(1065, 1095, writeStatus)
		f.syncAt(1095, 0, getJobSet, listPods, writeStatus)
	})

	runWithRecoveryFixture(t, "a rejected status write resets the deadline", func(t *testing.T, f *recoveryFixture) {
		f.Set(trainingJob(withLastProgressTime(100)))
		f.Fail(writeStatus, apierrors.NewInternalError(errors.New("failed calling webhook")))
		f.expectSyncErrorAt(185, controller.Permanent, getJobSet, listPods, writeStatus)
		f.Fail(writeStatus, nil)
		f.syncAt(186, 240)
	})

	runWithRecoveryFixture(t, "a delayed report does not exceed the deadline", func(t *testing.T, f *recoveryFixture) {
		f.Set(trainingJob(withLastProgressTime(100)))
		f.syncAt(184, 185, writeStatus)
		// Another replica buffered this report for the maximum delay, and the cache is also stale.
		f.SetLive(f.jobWithProgress(159))
		f.expectSyncErrorAt(185, controller.Stale, getJobSet, listPods, writeStatus)
		f.SyncCaches()
		f.syncAt(185, 214, writeStatus)
		f.ExpectEvents("Warning Stalled", "Normal StallCleared")
	})

	runWithRecoveryFixture(t, "does not fail a TrainJob during model evaluation or after a CA rotation", func(t *testing.T, f *recoveryFixture) {
		f.Set(trainingJob(withLastProgressTime(100)))
		f.syncAt(160, 185, writeStatus)
		f.Set(f.jobWithProgress(160))
		f.syncAt(160, 215, writeStatus)
		f.server.CACreationTime = builders.Time(170)
		f.syncAt(9999, 0)
		ct.Expect(t, "lastFailure", nil, f.job().Status.LastFailure)
	})
}

func TestForceDeletePods(t *testing.T) {
	node := func(ready corev1.ConditionStatus) *corev1.Node {
		return &corev1.Node{
			ObjectMeta: metav1.ObjectMeta{Name: "node-p1"},
			Status:     corev1.NodeStatus{Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: ready}}},
		}
	}
	stuckPod := func(f *recoveryFixture, name string, opts ...builders.PodOption) *corev1.Pod {
		onNode := func(pod *corev1.Pod) { pod.Spec.NodeName = "node-p1" }
		return builders.Pod(f.js, name, append(opts, onNode, builders.MarkTerminating(builders.Time(130)))...)
	}

	runWithRecoveryFixture(t, "is disabled by default", func(t *testing.T, f *recoveryFixture) {
		f.Set(trainingJob(), stuckPod(f, "p1"), node(corev1.ConditionUnknown))
		f.syncAt(1000, 0)
	})

	runWithRecoveryFixture(t, "deletes stuck pods on an unreachable node even if the TrainJob has finished", func(t *testing.T, f *recoveryFixture) {
		f.c.recovery.ForceDeletePods = true
		f.Set(trainingJob(withComplete), stuckPod(f, "p1"), stuckPod(f, "p2"), node(corev1.ConditionUnknown))
		f.syncAt(100, 130)
		f.syncAt(130, 0, getNode, deletePod, getNode, deletePod)
		action := f.Last(deletePod).(clienttesting.DeleteAction)
		ct.Expect(t, "options", metav1.DeleteOptions{
			GracePeriodSeconds: new(int64(0)),
			Preconditions:      metav1.NewUIDPreconditions(action.GetName() + "-uid"),
		}, action.GetDeleteOptions())
		f.ExpectEvents("Warning PodForceDeleted", "Warning PodForceDeleted")
		f.syncAt(131, 0)
	})

	runWithRecoveryFixture(t, "does not delete pods if the node is reachable or not found", func(t *testing.T, f *recoveryFixture) {
		f.c.recovery.ForceDeletePods = true
		f.Set(trainingJob(), stuckPod(f, "p1"))
		f.syncAt(130, 160, getNode)
		f.Set(node(corev1.ConditionFalse))
		f.syncAt(160, 190, getNode)
		f.Fail(getNode, ct.ErrUnavailable)
		f.expectSyncErrorAt(190, controller.Retryable, getNode)
	})

	runWithRecoveryFixture(t, "skips pods that are blocked only by a finalizer", func(t *testing.T, f *recoveryFixture) {
		f.c.recovery.ForceDeletePods = true
		deleted := stuckPod(f, "p1", func(pod *corev1.Pod) { pod.DeletionGracePeriodSeconds = new(int64(0)) })
		f.Set(trainingJob(), deleted, stuckPod(f, "p2", builders.Phase(corev1.PodFailed)), node(corev1.ConditionUnknown))
		f.syncAt(130, 0)
	})

	runWithRecoveryFixture(t, "enforces the progress deadline even if getting the node is forbidden", func(t *testing.T, f *recoveryFixture) {
		f.c.recovery.ForceDeletePods = true
		f.markPodNotReady(builders.MarkTerminating(builders.Time(130)))
		f.Fail(getNode, ct.ErrQuota)
		f.expectSyncErrorAt(160, controller.Permanent, getNode, getJobSet, listPods, writeStatus)
	})
}

func TestRunRecovery(t *testing.T) {
	run := func(f *recoveryFixture) { f.Start(func(ctx context.Context) { f.c.Run(ctx, 1) }) }

	runWithRecoveryFixture(t, "makes no API requests until progress reports stop", func(t *testing.T, f *recoveryFixture) {
		f.Set(trainingJob(withLastProgressTime(10)))
		f.Clock.SetTime(builders.Time(10))
		run(f)
		for second := 20; second <= 300; second += 10 {
			f.Step(10 * time.Second)
			f.Set(f.jobWithProgress(second))
		}
		f.Step(54 * time.Second)
		f.ExpectRequests()
		f.Step(time.Second)
		f.ExpectRequests(writeStatus)
		f.Step(30 * time.Second)
		f.ExpectRequests(getJobSet, listPods, writeStatus, getTrainJob, patchJob)
	})

	runWithRecoveryFixture(t, "fails the Job of a pod on a lost node even if no progress deadline is set", func(t *testing.T, f *recoveryFixture) {
		f.Set(
			trainingJob(func(job *trainer.TrainJob) { job.Spec.ProgressDeadlineSeconds = nil }),
			builders.Job(f.js, "node", func(job *batchv1.Job) { job.Spec.PodReplacementPolicy = new(batchv1.Failed) }),
		)
		run(f)
		f.Set(builders.Pod(f.js, "p1", withLostNode, builders.MarkTerminating(builders.Time(30))))
		f.Step(29 * time.Second)
		f.ExpectRequests()
		f.Step(time.Second)
		f.ExpectRequests(getTrainJob, patchJob)
	})
}
