package recovery

import (
	"fmt"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/progress"
	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/cluster"
	"github.com/trainjob/controller/test/harness"
)

func (f fixture) waitForStall(reason trainer.StallReason) *trainer.Stall {
	f.t.Helper()
	stall := f.waitFor("a stall", func(s *trainer.TrainJobStatus) bool { return s.Stall != nil }).Stall
	if stall.Reason != reason || stall.DeadlineExceeded || time.Since(stall.Since.Time) < deadline/2 {
		f.t.Errorf("got status.stall %+v, want reason %s halfway to the deadline", stall, reason)
	}
	return stall
}

// startReporting reports progress from a pod until stop is called. It returns once the status reflects a report.
func (f fixture) startReporting(pod corev1.Pod, interval time.Duration) (stop func()) {
	f.t.Helper()
	stop = env.NewReporter(f.t, &pod).Start(f.t, interval)
	f.waitFor("a progress report", func(s *trainer.TrainJobStatus) bool { return s.LastProgressTime != nil })
	return stop
}

func TestProgressDeadline(t *testing.T) {
	t.Parallel()
	for _, reason := range []trainer.StallReason{trainer.StallPodsNotReady, trainer.StallNoProgress, trainer.StallNodeLost} {
		for _, source := range []string{"runtime", "TrainJob"} {
			for maxRestarts, outcome := range []string{"fails", "restarts"} {
				t.Run(fmt.Sprintf("%s %s the TrainJob (deadline set in the %s)", reason, outcome, source), func(t *testing.T) {
					t.Parallel()
					runtime := torchRuntime(t, int32(maxRestarts))
					runtime.Spec.RunPolicy = &trainer.RunPolicy{ProgressDeadlineSeconds: new(int32(deadline.Seconds()))}
					var opts []builders.TrainJobOption
					if source == "TrainJob" {
						runtime.Spec.RunPolicy.ProgressDeadlineSeconds = new(int32(3600))
						opts = append(opts, withProgressDeadline(deadline))
					}
					testStall(t, reason, runtime, opts...)
				})
			}
		}
	}
}

func testStall(t *testing.T, reason trainer.StallReason, runtime *trainer.ClusterTrainingRuntime, opts ...builders.TrainJobOption) {
	var node string
	if reason == trainer.StallNodeLost {
		node = createDedicatedNode(t, runtime, 3600) // The attempt ends only when the deadline expires.
	}
	f := newFixture(t, runtime, opts...)
	_, pods := f.waitForRunning(0)

	var stalledPod corev1.Pod
	var cause string
	switch reason {
	case trainer.StallPodsNotReady:
		stalledPod, cause = pods[1], describePod(pods[1])
		f.setNotReady(stalledPod, nil)
	case trainer.StallNoProgress:
		cause = "has not reported progress"
		f.startReporting(pods[0], time.Second)()
	case trainer.StallNodeLost:
		stalledPod, _ = splitByNode(t, pods, node)
		cause = describePod(stalledPod)
		stopKubelet(t, node)
	}
	since := f.waitForStall(reason).Since.Time
	f.waitForWarning(controller.EventStalled, cause)
	f.waitFor("status.lastFailure to be set", func(s *trainer.TrainJobStatus) bool { return s.LastFailure != nil })
	stalled := time.Since(since)
	if t.Logf("the attempt failed after %v", stalled); stalled < deadline || stalled > deadline+time.Minute {
		t.Errorf("the attempt failed after %v, want between %v and %v", stalled, deadline, deadline+time.Minute)
	}
	f.waitForWarning(trainer.ReasonProgressDeadlineExceeded, cause)

	var status *trainer.TrainJobStatus
	if runtime.Spec.Template.Spec.FailurePolicy.MaxRestarts == 0 {
		status = f.waitForFinished(trainer.TrainJobFailed, trainer.ReasonProgressDeadlineExceeded, cause)
		expectSeconds(t, "stalledSeconds", status.TimeSpent.StalledSeconds, status.CompletionTime.Sub(since))
		f.waitForPods(0)
	} else {
		if reason == trainer.StallNodeLost {
			f.waitForPods(0)
			f.forceDelete(stalledPod)
		}
		status, _ = f.waitForRunning(1)
		f.waitForWarning(controller.EventRestarted, cause, string(reason))
	}
	expectFailure(t, status, string(reason), stalledPod)
}

func TestRestartWithFinalizer(t *testing.T) {
	t.Parallel()
	const finalizer = "example.com/hold"
	block := func(t *testing.T) (f fixture, crashed, stuck corev1.Pod) {
		f = newFixture(t, torchRuntime(t, 3), withProgressDeadline(deadline))
		_, pods := f.waitForRunning(0)
		crashed, stuck = pods[2], pods[1]
		f.patchPod(stuck, fmt.Sprintf(`{"metadata":{"finalizers":[%q]}}`, finalizer))
		f.terminatePod(crashed, 1, "Error", traceback)
		f.waitForStall(trainer.StallPodsNotReady)
		f.waitForWarning(controller.EventStalled, describePod(stuck), "finalizers")
		return f, crashed, stuck
	}
	t.Run("the TrainJob fails at the deadline", func(t *testing.T) {
		t.Parallel()
		f, crashed, stuck := block(t)
		status := f.waitForFinished(trainer.TrainJobFailed, trainer.ReasonProgressDeadlineExceeded, "could not restart", describePod(stuck), exception)
		expectFailure(t, status, trainer.FailureError, crashed)
		harness.Eventually(t, harness.Timeout, func() string {
			if js := env.GetJobSet(t, f.namespace, jobName); js != nil && js.DeletionTimestamp == nil {
				return "the JobSet is not being deleted"
			}
			return ""
		})
	})
	t.Run("the TrainJob restarts once the finalizer is removed", func(t *testing.T) {
		t.Parallel()
		f, crashed, stuck := block(t)
		f.patchPod(stuck, fmt.Sprintf(`{"metadata":{"$deleteFromPrimitiveList/finalizers":[%q]}}`, finalizer))
		status, _ := f.waitForRunning(1)
		expectFailure(t, status, trainer.FailureError, crashed)
	})
}

func TestTimeSpent(t *testing.T) {
	t.Parallel()
	runtime := torchRuntime(t, 0)
	template := trainingPodTemplates(runtime)[0]
	template.Annotations[cluster.HoldAnnotation] = cluster.HoldPending
	template.Spec.Containers[0].Resources.Limits = corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("2")}
	f := newFixture(t, runtime, builders.Suspend(true))
	created := env.TrainJob(t, f.namespace, jobName).CreationTimestamp.Time

	// waitAndSleep waits for a state, sleeps for d and returns the transition time. d must exceed the tolerance of expectSeconds.
	waitAndSleep := func(state trainer.TrainJobState, d time.Duration) time.Time {
		began := f.waitFor(string(state), func(s *trainer.TrainJobStatus) bool { return s.State == state }).LastTransitionTime.Time
		time.Sleep(d)
		return began
	}
	waitAndSleep(trainer.TrainJobSuspended, 5*time.Second)
	env.PatchTrainJob(t, f.namespace, jobName, harness.ResumePatch)
	pending := waitAndSleep(trainer.TrainJobPending, 10*time.Second)
	harness.Eventually(t, harness.Timeout, func() string {
		if n := len(env.ListPods(t, f.namespace, jobName, "")); n != numRanks {
			return fmt.Sprintf("got %d pods, want %d", n, numRanks)
		}
		return ""
	})
	env.ReleasePods(t, f.namespace, jobName, "")
	running := waitAndSleep(trainer.TrainJobRunning, 15*time.Second)
	for _, pod := range f.waitForPods(numRanks) {
		f.terminatePod(pod, 0, "Completed", "")
	}

	status := f.waitForFinished(trainer.TrainJobComplete, "AllJobsCompleted")
	spent := status.TimeSpent
	expectSeconds(t, "suspendedSeconds", spent.SuspendedSeconds, pending.Sub(created))
	expectSeconds(t, "pendingSeconds", spent.PendingSeconds, running.Sub(pending))
	expectSeconds(t, "runningSeconds", spent.RunningSeconds, status.CompletionTime.Sub(running))
	if spent.StalledSeconds != 0 || spent.GPUSeconds != spent.RunningSeconds*numRanks*2 || status.LastFailure != nil {
		t.Errorf("got timeSpent %+v and lastFailure %+v, want gpuSeconds = runningSeconds * %d, no stalled time and no failure",
			spent, status.LastFailure, numRanks*2)
	}
}

// A progress deadline must not fail a healthy TrainJob or cause extra API requests.
func TestProgressDeadlineIgnoresHealthyTrainJob(t *testing.T) {
	t.Parallel()
	for name, reports := range map[string]bool{"reports progress": true, "does not report progress": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, torchRuntime(t, 0), withProgressDeadline(deadline))
			_, pods := f.waitForRunning(0)
			const interval = 5 * time.Second
			if reports {
				f.startReporting(pods[0], interval)
			}
			f.waitFor("a ready Job", func(s *trainer.TrainJobStatus) bool { return s.JobsStatus[0].Ready == 1 })
			since, began := env.AuditPosition(t), time.Now()
			harness.Consistently(t, deadline+progress.MaxWriteDelay+interval, func() string {
				if s := env.TrainJob(t, f.namespace, jobName).Status; s.State != trainer.TrainJobRunning || s.Stall != nil {
					return fmt.Sprintf("got state %s and status.stall %+v, want Running and nil", s.State, s.Stall)
				}
				return ""
			})
			requests := env.Audit(t, since, cluster.AuditFilter{User: harness.ControllerUser, Namespace: f.namespace})
			// Startup events may still be queued.
			requests = slices.DeleteFunc(requests, func(e cluster.AuditEvent) bool { return e.Resource == "events" })
			allowed, summary := 0, harness.CountRequests(requests)
			if reports {
				allowed = int(time.Since(began)/interval) + 1
			}
			if len(requests) > allowed || summary["patch trainjobs/status"] != len(requests) {
				t.Errorf("got requests %v, want at most %d status patches and no other requests", summary, allowed)
			}
		})
	}
}
