package recovery_test

import (
	"slices"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/jobstatus"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/pkg/trainjob/recovery"
	"github.com/trainjob/controller/test/util/builders"
)

// These tests check that the decision and the status agree on what is lost, succeeded and ready.

// sync updates the status as the controllers do, and returns the pod summary's requeue delay.
// failure may be nil.
func (w *world) sync(now int, failure *trainjob.ReasonError) time.Duration {
	in := w.input(now)
	pods, requeueAfter := podinfo.Summarize(w.job, in.JobSet, in.Children, in.Now)
	w.job.Status = *jobstatus.Next(w.job, jobstatus.Observed{JobSet: in.JobSet, Pods: pods, Decision: recovery.Decide(in), Failure: failure}, in.Now)

	return requeueAfter
}

func TestLostPod(t *testing.T) {
	longGracePeriod := func(pod *corev1.Pod) {
		pod.DeletionTimestamp = new(timeAt(355))
		pod.DeletionGracePeriodSeconds = new(int64(300))
	}
	terminating := with(pod("p0", lostPeer(54)), jobFailing(55), pod("p1", longGracePeriod))
	onDeadNode := slices.Concat(terminating, with(pod("p1", unreachable)))
	runCases(t, map[string]testCase{
		"a healthy node gets the whole grace period": {now: 160, opts: terminating, want: "None Error/PeerFailed p0", requeue: 225},
		"a dead node has a minute to recover":        {now: 159, opts: onDeadNode, want: "None Disruption/NodeLost p1", requeue: 1},
		"a dead node gets no grace period":           {now: 160, opts: onDeadNode, want: "Restart Disruption/NodeLost p1"},
	})

	t.Run("it holds no quota", func(t *testing.T) {
		w := newWorld(append(onDeadNode, suspended)...)
		w.jobSet = nil
		w.job.Status.JobsStatus = []trainer.JobStatus{{Name: "node", Active: 1}}

		expect(t, "requeue delay", 10*time.Second, w.sync(150, nil))
		expect(t, "active Jobs while the pod terminates", 1, w.job.Status.JobsStatus[0].Active)

		w.sync(160, nil)
		expect(t, "active Jobs once it is lost", 0, w.job.Status.JobsStatus[0].Active)
	})
}

func TestStatusWhileJobIsBehind(t *testing.T) {
	w := newWorld(withoutRetries, status(func(s *trainer.TrainJobStatus) { s.Lifecycle.BackoffLimit = new(int32(0)) }),
		pod("p0", exited(3, 100)), pod("p1", deleted(101), exited(143, 101), deletionConfirmed(101)))

	w.sync(161, nil)
	expect(t, "reason", trainer.ReasonWaitingForJob, w.job.Status.Reason)
	expect(t, "message", `Exit code 3 (pod 0, node node-p0). Job "a-node-0" has not reported its deleted pods for over a minute. `+
		"Ask your administrator to check kube-controller-manager.", w.job.Status.Message)

	failedAt(170)(w)
	w.sync(170, nil)
	expect(t, "state once the Job has reported", trainer.TrainJobFailed, w.job.Status.State)
	expect(t, "blocker once the Job has reported", nil, w.job.Status.BlockedBy)
}

func TestOlderDeletionDoesNotMakeJobLate(t *testing.T) {
	resumed := editJob("node", func(job *batchv1.Job) { job.Status.StartTime = new(timeAt(20)) })
	w := newWorld(withoutRetries, resumed,
		pod("b1", deletedBySuspension(10)), pod("p0", createdAt(20), exited(3, 200)), pod("p1", createdAt(20)))

	w.sync(201, nil)
	expect(t, "blocker just after the crash", nil, w.job.Status.BlockedBy)
	expect(t, "requeue delay", 59*time.Second, w.decide(201).RequeueAfter)

	w.sync(260, nil)
	expect(t, "reason a minute after the crash", trainer.ReasonWaitingForJob, w.job.Status.Reason)
}

func TestSuccessIsFinal(t *testing.T) {
	deadline := &trainjob.ReasonError{Reason: trainer.ReasonDeadlineExceeded}
	trained := pod("p0", exited(0, 100))
	for name, tc := range map[string]struct {
		opts    []option
		failure *trainjob.ReasonError
		want    trainer.TrainJobState
	}{
		"the other pod is still stopping":    {opts: with(trained), want: trainer.TrainJobRunning},
		"a deadline":                         {opts: with(trained), failure: deadline, want: trainer.TrainJobComplete},
		"a deadline without a backoffLimit":  {opts: with(trained, handsOff), failure: deadline, want: trainer.TrainJobComplete},
		"a suspension":                       {opts: with(trained, suspended), want: trainer.TrainJobComplete},
		"a deadline after an interruption":   {opts: with(trained, pod("p0", evicted(90))), failure: deadline, want: trainer.TrainJobFailed},
		"a suspension after an interruption": {opts: with(trained, pod("p0", evicted(90)), suspended), want: trainer.TrainJobSuspended},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(append(tc.opts, elastic, pod("p1", deleted(101)), succeededPods("node", 1),
				jobCondition("node", batchv1.JobSuccessCriteriaMet, 101))...)
			w.sync(110, tc.failure)
			expect(t, "state", tc.want, w.job.Status.State)
		})
	}
}

func TestInterruptedWorkerIsNotReady(t *testing.T) {
	w := newWorld(mpi, handsOff, progressDeadline, pod("p1", exited(0, 100), nodeShutdown(102)), succeededPods("node", 1))
	builders.Jobs(builders.ReadyStatus("node"), builders.ReadyStatus("launcher"))(w.jobSet)

	w.sync(200, nil)
	expect(t, "state", trainer.TrainJobPending, w.job.Status.State)
	expect(t, "decision before the deadline", "None Disruption/NodeShutdown p1", describe(w, w.decide(259)))
	expect(t, "decision at the deadline", "Fail ProgressDeadlineExceeded Disruption/NodeShutdown p1", describe(w, w.decide(260)))
}

func TestCrashWithoutRetries(t *testing.T) {
	noRetries := status(func(s *trainer.TrainJobStatus) { s.Lifecycle.BackoffLimit = new(int32(0)) })
	for name, mode := range map[string]option{"backoffLimit is exhausted": noRetries, "no backoffLimit": handsOff} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(mode, withoutRetries, pod("p1", exited(1, 100)))
			w.job.Status.TimeSpent = &trainer.TimeSpent{LastUpdateTime: timeAt(10)}
			const message = "Exit code 1 (pod 1, node node-p1). Attempt 1 has failed. Waiting for its pods to stop"

			w.sync(100, nil)
			expect(t, "message before the Job fails", message, w.job.Status.Message)

			jobFailing(101)(w)
			pod("p0", deleted(101))(w)
			w.sync(101, nil)
			expect(t, "message while the other pod stops", message, w.job.Status.Message)

			failedAt(101)(w)
			w.sync(130, nil)
			expect(t, "state", trainer.TrainJobFailed, w.job.Status.State)
			expect(t, "time spent", &trainer.TimeSpent{RunningSeconds: 120, LastUpdateTime: timeAt(130)}, w.job.Status.TimeSpent)
		})
	}
}

// kube-controller-manager or JobSet is behind, so the JobSet still counts the Job as ready.
func TestCrashBeforeJobSetReportsIt(t *testing.T) {
	const crash = "Exit code 1 (pod 1, node node-p1). Attempt 1 has failed. Waiting for its pods to stop"
	for name, tc := range map[string]struct {
		opts    []option
		state   trainer.TrainJobState
		message string
	}{
		"the Job has not failed yet": {opts: with(withoutRetries), state: trainer.TrainJobPending, message: crash},
		"the Job has failed":         {opts: with(jobFailing(101)), state: trainer.TrainJobPending, message: crash},
		"without a backoffLimit":     {opts: with(handsOff, withoutRetries), state: trainer.TrainJobPending, message: crash},
		"elastic training survives":  {opts: with(elastic), state: trainer.TrainJobRunning, message: "All training pods are ready"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(append(tc.opts, jobsStatus(builders.ReadyStatus("node")), pod("p1", exited(1, 100)))...)
			w.sync(102, nil)
			expect(t, "state", tc.state, w.job.Status.State)
			expect(t, "message", tc.message, w.job.Status.Message)
			expect(t, "jobsStatus", []trainer.JobStatus{{Name: "node", Ready: 1, Active: 1}}, w.job.Status.JobsStatus)
		})
	}
}
