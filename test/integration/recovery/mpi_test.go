package recovery

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
)

const (
	// workerStartDelay is how long the pods take to start. A worker that started at once could get
	// the second node for its launcher before the other TrainJob's worker is scheduled.
	workerStartDelay = 15 * time.Second
	// shortestIdleTime and longestIdleTime bound how long idle MPI workers hold their nodes.
	shortestIdleTime = 15 * time.Minute
	longestIdleTime  = 17 * time.Minute
)

// Two MPI TrainJobs without a queue each need both nodes of a cluster. The test takes about 20 minutes.
func TestMPIDeadlock(t *testing.T) {
	harness.SkipUnlessLong(t)
	t.Parallel()

	t.Run("submitted together", func(t *testing.T) {
		t.Parallel()
		runtime, first, second := newRivals(t)
		first.createTrainJob(runtime)
		second.createTrainJob(runtime)

		expectDeadlockEnds(t, first, second)
		expectOnlySchedulingTimeouts(first, 0)
		expectOnlySchedulingTimeouts(second, 0)
	})

	t.Run("one crashes while the other waits", func(t *testing.T) {
		t.Parallel()
		runtime, first, second := newRivals(t)
		first.createTrainJob(runtime)
		_, pods := first.waitForAttempt(1)
		second.createTrainJob(runtime)
		second.waitFor("an unschedulable worker", func(s *trainer.TrainJobStatus) bool { return s.Reason == corev1.PodReasonUnschedulable })
		kubelet.exitContainer(pods[0], mainContainer, crash)

		expectDeadlockEnds(t, first, second)
		expectOnlySchedulingTimeouts(first, 1)
		expectOnlySchedulingTimeouts(second, 0)
	})
}

// newRivals returns an MPI runtime whose nodes fit only one TrainJob, and two fixtures to share them.
func newRivals(t *testing.T) (runtime *trainer.ClusterTrainingRuntime, first, second fixture) {
	t.Helper()
	runtime = bundledRuntime(t, mpiRuntime)
	useDedicatedNodes(t, runtime, numRanks)
	slowStart := behavior{startDelay: workerStartDelay}

	return runtime, newEmptyFixture(t, slowStart), newEmptyFixture(t, slowStart)
}

// expectDeadlockEnds checks that the TrainJobs block each other, that one gives up in time, and that both complete.
func expectDeadlockEnds(t *testing.T, rivals ...fixture) {
	t.Helper()
	for _, f := range rivals {
		f.waitForBlockedLauncher()
	}
	blocked := time.Now()
	t.Log("Both TrainJobs are blocked")

	var message string
	harness.Eventually(t, longestIdleTime+harness.Timeout, func() string {
		for _, f := range rivals {
			if s := f.status(); slices.ContainsFunc(s.Attempts, isSchedulingTimeout) {
				message = s.Message
				return ""
			}
		}
		return "want one TrainJob to give up its node, but both still wait: " + rivals[0].status().Message
	})
	t.Logf("After %v: %s", time.Since(blocked).Round(time.Second), message)

	// If both draw the same random delay, they give up together, and wait once more.
	harness.Eventually(t, longestIdleTime+timeout, func() string {
		var unfinished []string
		for _, f := range rivals {
			s := f.status()
			if s.State == trainer.TrainJobRunning {
				f.complete()
			} else if s.State != trainer.TrainJobComplete {
				unfinished = append(unfinished, fmt.Sprintf("got state %s/%s (%s), want Complete", s.State, s.Reason, s.Message))
			}
		}
		return strings.Join(unfinished, "; ")
	})
}

// waitForBlockedLauncher waits until the worker has a node, and the status reports that the launcher has none.
func (f fixture) waitForBlockedLauncher() {
	f.t.Helper()
	status := f.waitFor("a running worker and an unschedulable launcher", func(s *trainer.TrainJobStatus) bool {
		launchers := f.pods(func(pod *corev1.Pod) bool {
			return pod.Labels[jobset.ReplicatedJobNameKey] == "launcher" && pod.Spec.NodeName == ""
		})
		if len(launchers) != 1 || len(f.pods(isTraining)) != 1 {
			return false
		}
		return s.Reason == corev1.PodReasonUnschedulable && s.BlockedBy.Name == launchers[0].Name
	})

	f.t.Log(status.Message)
	if !containsAll(status.Message, []string{"workers already hold nodes", "Kueue"}) {
		f.t.Error("the message does not explain the wait")
	}
}

// expectOnlySchedulingTimeouts checks that the TrainJob has used a retry only for its crashes, and that each
// later attempt has waited long enough before it gave up.
func expectOnlySchedulingTimeouts(f fixture, crashes int32) {
	f.t.Helper()
	status := f.status()
	expectCounts(f.t, status, int32(len(status.Attempts)), crashes)

	for _, attempt := range status.Attempts[crashes:] {
		if !isSchedulingTimeout(attempt) || attempt.EndTime.Sub(attempt.StartTime.Time) < shortestIdleTime {
			f.t.Errorf("got attempt %+v, want a scheduling timeout after at least %v", attempt, shortestIdleTime)
		}
	}
}

func isSchedulingTimeout(attempt trainer.AttemptRecord) bool {
	return attempt.Rule == trainer.RuleUnschedulable
}
