package recovery

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/podstatus"
)

// Evictions are not counted, but a loop of them slows down.
func TestRepeatedEvictions(t *testing.T) {
	t.Parallel()
	f := newFixture(t, bundledRuntime(t, torchRuntime), withBackoffLimit(0))

	var evictions, backoffStep int32
	for backoffStep < 3 {
		attempt := evictions + 1
		running, pods := f.waitForAttempt(attempt)
		victim := pods[attempt%numRanks]
		want := corev1.EnvVar{Name: trainer.EnvAttempt, Value: strconv.Itoa(int(attempt))}
		if attemptLabel(victim) != int(attempt) || !slices.Contains(victim.Spec.Containers[0].Env, want) {
			t.Errorf("got labels %v and environment %v, want attempt %d in both", victim.Labels, victim.Spec.Containers[0].Env, attempt)
		}

		f.evict(victim, exit{code: 143})
		evictions++
		restarted := f.waitForFirst("a restart", func(s *trainer.TrainJobStatus) bool { return s.Restarts == evictions })
		// The controller measures until the TrainJob leaves Running, which can be long after the eviction.
		if ran := restarted.LastTransitionTime.Sub(running.Training.ReadyTime.Time); ran >= time.Minute {
			t.Logf("Attempt %d ran for %v before the test evicted it, so it is not part of the loop", attempt, ran)
			continue
		}

		backoffStep++
		if backoffStep > 1 {
			f.waitForBackoff(evictions, backoffStep)
		}
	}

	t.Log("An attempt that has run for a minute restarts without a backoff")
	_, pods := f.waitForAttempt(evictions + 1)
	time.Sleep(time.Minute + time.Second)
	f.evict(pods[0], exit{code: 143})
	status := f.waitFor("a restart", func(s *trainer.TrainJobStatus) bool { return s.Restarts > evictions })
	if next := recoveryStatus(status).NextAttemptTime; next != nil && time.Until(next.Time) > time.Second {
		t.Errorf("got next attempt time %v, want no backoff", next)
	}
	f.waitForAttempt(evictions + 2)
	expectCounts(t, f.complete(), evictions+1, 0)
}

// Every bundled runtime recovers from an eviction: through the controller or the Job.
func TestBundledRuntimesSurviveEviction(t *testing.T) {
	t.Parallel()
	env.ProvisionVolumes(t)
	files, err := filepath.Glob(harness.ArtifactPath("runtimes/*.yaml"))
	if harness.Must(t, err); len(files) == 0 {
		t.Fatal("found no runtimes")
	}
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".yaml")
		if name == "kustomization" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, bundledRuntime(t, name))
			_, pods := f.waitForAttempt(1)
			f.evict(pods[0], exit{code: 143})
			status, _ := f.waitForAttempt(2)
			expectFailure(t, status, trainer.CategoryDisruption, trainer.FailureEvicted, pods[0])
			expectCounts(t, status, 1, 0)
		})
	}
}

func TestTorchtuneKeepsItsDownloads(t *testing.T) {
	t.Parallel()
	env.ProvisionVolumes(t)
	f := newFixture(t, bundledRuntime(t, "torchtune-llama3.2-1b"))
	claimUID := func() types.UID {
		claim, err := env.Core.CoreV1().PersistentVolumeClaims(f.namespace).Get(t.Context(), "initializer-"+jobName, metav1.GetOptions{})
		harness.Must(t, err)
		return claim.UID
	}
	f.waitForAttempt(1)
	first := claimUID()

	const evictions = 5
	for attempt := int32(1); attempt <= evictions; attempt++ {
		_, pods := f.waitForAttempt(attempt)
		env.SkipNextBackoff(t, f.namespace, jobName)
		f.evict(pods[0], exit{code: 143})
	}
	f.waitForAttempt(evictions + 1)
	status := f.complete()
	expectCounts(t, status, evictions, 0)

	downloads := slices.DeleteFunc(slices.Clone(f.podsEverCreated()), func(pod *corev1.Pod) bool {
		return !isInitializer(pod.Labels[jobset.ReplicatedJobNameKey])
	})
	if len(downloads) != 2 || claimUID() != first {
		t.Errorf("got %d initializer pods and claim %s, want one pod for each of the two initializers, and claim %s", len(downloads), claimUID(), first)
	}
	if len(status.JobsStatus) != 3 || slices.ContainsFunc(status.JobsStatus, func(s trainer.JobStatus) bool { return s.Succeeded != 1 }) {
		t.Errorf("got jobsStatus %+v, want three replicated jobs that have succeeded", status.JobsStatus)
	}
}

// A drain of all nodes makes the JobSet complete if its Job has a podFailurePolicy and every rank exits with code 0.
func TestAllPodsEvictedWithExitCodeZero(t *testing.T) {
	t.Parallel()
	f := newFixture(t, bundledRuntime(t, torchRuntime, withIgnoredDisruptions))
	_, pods := f.waitForAttempt(1)
	for _, pod := range pods {
		f.evict(pod, exit{delay: 3 * time.Second})
	}
	f.waitForAttempt(2)
	expectCounts(t, f.complete(), 1, 0)
}

// A drain also evicts pods that have already succeeded.
func TestEvictionOfSucceededPod(t *testing.T) {
	t.Parallel()
	f := newFixture(t, bundledRuntime(t, torchRuntime))
	_, pods := f.waitForAttempt(1)
	finishTraining(pods[1:])
	time.Sleep(2 * time.Second) // Timestamps have a resolution of one second.
	f.evict(pods[1], exit{})
	f.waitForDeleted(pods[1])
	expectCounts(t, f.complete(), 0, 0)
}

// The test is not parallel because it stops the controller.
func TestDisruptionWhileControllerIsDown(t *testing.T) {
	evicted := newFixture(t, bundledRuntime(t, torchRuntime))
	shutDown := newFixture(t, bundledRuntime(t, torchRuntime))
	_, evictedPods := evicted.waitForAttempt(1)
	_, shutDownPods := shutDown.waitForAttempt(1)
	env.StopControllerForTest(t)

	evicted.evict(evictedPods[1], exit{code: 143})
	var kills sync.WaitGroup
	for _, pod := range shutDownPods {
		kills.Go(func() { kubelet.kill(pod, exit{}, &podstatus.NodeShutdown) })
	}
	kills.Wait()
	evicted.waitForDeleted(evictedPods...)
	evicted.waitForJobSetState(jobset.JobSetFailed)
	shutDown.waitForJobSetState(jobset.JobSetCompleted)
	env.EnsureController(t)
	harness.Must(t, env.WaitForWebhooks(t.Context()))

	for _, f := range []fixture{evicted, shutDown} {
		status, _ := f.waitForAttempt(2)
		expectCounts(t, status, 1, 0)
		if status.LastFailure == nil || status.LastFailure.Category != trainer.CategoryDisruption {
			t.Errorf("got lastFailure %+v, want a disruption", status.LastFailure)
		}
	}
}

func (f fixture) waitForJobSetState(state jobset.JobSetConditionType) {
	f.t.Helper()
	f.waitUntil(fmt.Sprintf("the JobSet to be %s", state), func() bool {
		js := f.jobSet()
		return js != nil && js.Status.TerminalState == string(state)
	})
}

// crashAttempt waits until an attempt is Running and makes rank 1 crash. It returns that pod.
func (f fixture) crashAttempt(number int32) *corev1.Pod {
	f.t.Helper()
	_, pods := f.waitForAttempt(number)
	kubelet.exitContainer(pods[1], mainContainer, crash)
	return pods[1]
}

// waitForBackoff waits until the given number of restarts has been decided, and returns the time of the next attempt.
// It checks that the backoff is the one for the given number of short attempts.
func (f fixture) waitForBackoff(restarts, backoffStep int32) time.Time {
	f.t.Helper()
	status := f.waitForFirst("a backoff", func(s *trainer.TrainJobStatus) bool { return s.Restarts == restarts })
	next := recoveryStatus(status).NextAttemptTime
	if status.State != trainer.TrainJobPending || status.Reason != trainer.ReasonRestarting || next == nil || len(status.Conditions) > 0 {
		f.t.Fatalf("got state %s/%s, next attempt time %v and conditions %v, want Pending/Restarting with a time and no conditions",
			status.State, status.Reason, next, status.Conditions)
	}
	// The backoff starts with the decision to restart, which waits for the JobSet and can be long after the failure.
	backoff := 10 * time.Second << (backoffStep - 2)
	if start := next.Add(-backoff); start.Before(status.LastTransitionTime.Time) || start.After(time.Now()) {
		f.t.Errorf("got next attempt time %v, want %v after a time between %v and now", next, backoff, status.LastTransitionTime)
	}
	return next.Time
}

func TestBackoff(t *testing.T) {
	t.Parallel()
	f := newFixture(t, bundledRuntime(t, torchRuntime))
	f.crashAttempt(1)
	for attempt := int32(2); attempt <= 3; attempt++ {
		crashed := f.crashAttempt(attempt)
		next := f.waitForBackoff(attempt, attempt)
		f.waitForDeleted(crashed)
		if early := time.Until(next); early > 0 {
			t.Errorf("the failed pod was deleted %v before the end of the backoff", early)
		}
		status, _ := f.waitForAttempt(attempt + 1)
		created := env.GetJobSet(t, f.namespace, jobName).CreationTimestamp
		if created.Time.Before(next) || recoveryStatus(status).NextAttemptTime != nil {
			t.Errorf("got a JobSet created at %v and status.recovery %+v, want %v or later and no next attempt", created, status.Recovery, next)
		}
	}

	t.Log("A disruption restarts the TrainJob even though no retries remain")
	f.evict(f.waitForPods(numRanks)[0], exit{code: 143})
	f.waitForAttempt(5)
	expectCounts(t, f.complete(), 4, 3)
}

func TestSuspendDuringBackoff(t *testing.T) {
	t.Parallel()
	f := newFixture(t, bundledRuntime(t, torchRuntime))
	f.waitForAttempt(1)
	env.LengthenNextBackoff(t, f.namespace, jobName)
	f.crashAttempt(1)
	f.waitFor("a backoff", harness.IsInBackoff)

	env.PatchTrainJob(t, f.namespace, jobName, harness.SuspendPatch)
	status := f.waitFor("Suspended", func(s *trainer.TrainJobStatus) bool { return s.State == trainer.TrainJobSuspended })
	if harness.IsInBackoff(status) {
		t.Fatalf("got status.recovery %+v, want the suspension to end the backoff", status.Recovery)
	}
	f.waitForPods(0)
	harness.Consistently(t, 5*time.Second, func() string {
		if state, pods := f.status().State, f.pods(isTraining); state != trainer.TrainJobSuspended || len(pods) > 0 {
			return fmt.Sprintf("got state %s and %d running pods, want Suspended and none", state, len(pods))
		}
		return ""
	})
	env.PatchTrainJob(t, f.namespace, jobName, harness.ResumePatch)
	f.waitForAttempt(2)
	expectCounts(t, f.complete(), 1, 1)
}

// Suspension deletes the pods, which then exit with code 143.
func TestSuspensionIsNotAFailure(t *testing.T) {
	t.Parallel()
	for _, runtime := range []string{torchRuntime, elasticRuntime, mpiRuntime} {
		t.Run(runtime, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, bundledRuntime(t, runtime), withBackoffLimit(0))
			_, pods := f.waitForAttempt(1)
			env.PatchTrainJob(t, f.namespace, jobName, harness.SuspendPatch)
			f.waitFor("Suspended", func(s *trainer.TrainJobStatus) bool { return s.State == trainer.TrainJobSuspended })
			f.waitForDeleted(pods...)
			env.PatchTrainJob(t, f.namespace, jobName, harness.ResumePatch)
			f.waitForAttempt(1)
			status := f.complete()
			expectCounts(t, status, 0, 0)
			if status.LastFailure != nil {
				t.Errorf("got lastFailure %+v, want none", status.LastFailure)
			}
		})
	}
}

func TestChangeBackoffLimit(t *testing.T) {
	t.Parallel()
	setLimit := func(f fixture, limit int32) {
		env.PatchTrainJob(f.t, f.namespace, jobName, fmt.Sprintf(`{"spec":{"backoffLimit":%d}}`, limit))
		f.waitFor("the new limit in status.lifecycle", func(s *trainer.TrainJobStatus) bool { return *s.Lifecycle.BackoffLimit == limit })
	}
	t.Run("a higher limit allows more restarts and survives an update that omits it", func(t *testing.T) {
		t.Parallel()
		f := newFixture(t, bundledRuntime(t, torchRuntime), withBackoffLimit(0))
		f.waitForAttempt(1)
		setLimit(f, 1)
		env.UpdateAsKueue(t, f.namespace, jobName, func(map[string]any) {})
		f.crashAttempt(1)
		f.crashAttempt(2)
		expectCounts(t, f.waitForFinished(trainer.TrainJobFailed, trainer.ReasonBackoffLimitExceeded, exception), 1, 2)
	})
	t.Run("a lower limit applies to the next failure and does not stop the running attempt", func(t *testing.T) {
		t.Parallel()
		f := newFixture(t, bundledRuntime(t, torchRuntime))
		f.crashAttempt(1)
		f.waitForAttempt(2)
		setLimit(f, 0)
		harness.Consistently(t, 5*time.Second, func() string {
			if state, pods := f.status().State, f.pods(isTraining); state != trainer.TrainJobRunning || len(pods) != numRanks {
				return fmt.Sprintf("got state %s and %d running pods, want Running and %d", state, len(pods), numRanks)
			}
			return ""
		})
		f.crashAttempt(2)
		expectCounts(t, f.waitForFinished(trainer.TrainJobFailed, trainer.ReasonBackoffLimitExceeded, exception), 1, 2)
	})
}

// A terminal pod cannot interfere with the next attempt, so the controller does not wait for its finalizer.
func TestRestartWithFinalizer(t *testing.T) {
	t.Parallel()
	f := newFixture(t, bundledRuntime(t, torchRuntime))
	_, pods := f.waitForAttempt(1)
	patch := []byte(`{"metadata":{"finalizers":["example.com/hold"]}}`)
	_, err := env.Core.CoreV1().Pods(f.namespace).Patch(t.Context(), pods[0].Name, types.StrategicMergePatchType, patch, metav1.PatchOptions{})
	harness.Must(t, err)
	crashed := f.crashAttempt(1)

	status, _ := f.waitForAttempt(2)
	expectFailure(t, status, trainer.CategoryError, trainer.FailureError, crashed)
	f.waitForWarning(trainjob.EventRestarted, describePod(crashed))
	expectCounts(t, f.complete(), 1, 1)
}

// A user deletes the JobSet in the foreground, and one pod cannot be killed.
func TestJobSetDeletionWaitsForPod(t *testing.T) {
	t.Parallel()
	f := newFixture(t, bundledRuntime(t, torchRuntime), withBackoffLimit(0))
	_, pods := f.waitForAttempt(1)
	stop := ignoreSIGTERM(t, pods[1])
	env.Kubectl(t, "-n", f.namespace, "delete", "jobset", jobName, "--cascade=foreground", "--wait=false")

	f.waitFor("Pending", func(s *trainer.TrainJobStatus) bool {
		return s.State == trainer.TrainJobPending && strings.Contains(s.Message, `JobSet "a" and its pods to be deleted`)
	})
	status := f.waitFor("the stuck pod", func(s *trainer.TrainJobStatus) bool {
		return s.Reason == trainer.ReasonPodStuckTerminating && strings.Contains(s.Message, pods[1].Name)
	})
	t.Log(status.Message)

	stop()
	f.waitForAttempt(1)
	expectCounts(t, f.complete(), 0, 0)
}
