package recovery

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/test/cluster"
	"github.com/trainjob/controller/test/harness"
)

const (
	exception = "ZeroDivisionError: division by zero"
	traceback = "Traceback (most recent call last):\n  File \"train.py\", line 7, in <module>\n" + exception
)

func TestLastFailure(t *testing.T) {
	t.Parallel()
	runtime := torchRuntime(t, 1)
	trainingPodTemplates(runtime)[0].Spec.Containers[0].Resources.Limits = corev1.ResourceList{
		corev1.ResourceMemory: resource.MustParse("2Gi"),
	}
	f := newFixture(t, runtime)
	_, pods := f.waitForRunning(0)

	t.Log("Rank 2 raises an exception, but the resulting connection error of rank 0 is reported first")
	f.setHoldAnnotation(pods[2], cluster.HoldTerminating)
	f.setNotReady(pods[2], nil)
	// Timestamps have a resolution of one second. An exit in the second of the pod's deletion is attributed to the deletion.
	crashed := metav1.NewTime(time.Now().Add(-time.Second))
	f.terminatePod(pods[0], 1, "Error", "RuntimeError: Connection closed by peer")
	f.setNotReady(pods[2], func(status *corev1.PodStatus) {
		status.Phase = corev1.PodFailed
		status.ContainerStatuses[0].State = corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{
			ExitCode: 1, Reason: "Error", Message: traceback, FinishedAt: crashed,
		}}
	})
	f.setHoldAnnotation(pods[2], "")
	f.waitForDeleted(pods...)
	status, restarted := f.waitForRunning(1)
	want := &trainer.Failure{
		Reason:        trainer.FailureError,
		Message:       traceback,
		ReplicatedJob: "node",
		Rank:          new(int32(2)),
		Pod:           pods[2].Name,
		Node:          pods[2].Spec.NodeName,
		Container:     "node",
		ExitCode:      new(int32(1)),
	}
	if diff := cmp.Diff(want, status.LastFailure, cmpopts.IgnoreFields(trainer.Failure{}, "Time")); diff != "" {
		t.Errorf("unexpected lastFailure (-want +got):\n%s", diff)
	}
	f.waitForWarning(controller.EventRestarted, describePod(pods[2]), "exit code 1", exception)

	t.Log("Rank 1 runs out of memory in the last attempt")
	f.terminatePod(restarted[1], 137, "OOMKilled", "")
	status = f.waitForFinished(trainer.TrainJobFailed, "ReachedMaxRestarts", describePod(restarted[1]), "OOMKilled", "memory limit is 2Gi")
	expectFailure(t, status, trainer.FailureOOMKilled, restarted[1])
	if status.LastFailure.Attempt != 1 {
		t.Errorf("lastFailure.attempt = %d, want 1", status.LastFailure.Attempt)
	}
}

func TestCrashLoop(t *testing.T) {
	t.Parallel()
	t.Run("the JobSet restarts all pods", func(t *testing.T) {
		t.Parallel()
		runtime := torchRuntime(t, 2)
		trainingPodTemplates(runtime)[0].Annotations = map[string]string{cluster.ExitCodeAnnotation: "7", cluster.RunForAnnotation: "1ms"}
		f := newFixture(t, runtime)
		f.waitFor("a status message that includes the exit code", func(s *trainer.TrainJobStatus) bool {
			return s.State == trainer.TrainJobPending && strings.Contains(s.Message, "exit code 7")
		})
		status := f.waitForFinished(trainer.TrainJobFailed, "ReachedMaxRestarts", "Cause: rank ", "exit code 7")
		if status.LastFailure.Attempt != 2 {
			t.Errorf("got lastFailure %+v, want attempt 2", status.LastFailure)
		}
		f.waitForWarning(controller.EventRestarted, "Restarting after a failure", "exit code 7")
		f.waitForWarning(controller.EventRestarted, "Restarting after 2 failures", "exit code 7")
	})
	t.Run("the kubelet restarts a container", func(t *testing.T) {
		t.Parallel()
		runtime := torchRuntime(t, 0)
		runtime.Spec.Template.Spec.ReplicatedJobs[0].Template.Spec.BackoffLimit = new(int32(6))
		trainingPodTemplates(runtime)[0].Spec.RestartPolicy = corev1.RestartPolicyOnFailure
		f := newFixture(t, runtime)
		_, pods := f.waitForRunning(0)
		f.setNotReady(pods[1], func(status *corev1.PodStatus) {
			container := &status.ContainerStatuses[0]
			container.RestartCount = 2
			container.State = corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}}
			container.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{
				ExitCode: 1, Reason: "Error", Message: traceback, FinishedAt: metav1.Now(),
			}
		})
		status := f.waitFor("a status message that reports the crash loop", func(s *trainer.TrainJobStatus) bool {
			return containsAll(s.Message, []string{"(" + exception + ") and is crash looping", describePod(pods[1])})
		})
		t.Log(status.Message)
		expectFailure(t, status, trainer.FailureError, pods[1])
	})
}

// preflightRuntime is the name of a default runtime that has a podFailurePolicy.
const preflightRuntime = "torch-distributed-preflight"

// A Job with a podFailurePolicy counts an evicted pod that exits with code 0 as succeeded.
func TestEvictionWithExitCodeZero(t *testing.T) {
	t.Parallel()
	wantRestart := func(f fixture, pods []corev1.Pod) *trainer.TrainJobStatus {
		f.t.Helper()
		f.waitForDeleted(pods...)
		status, _ := f.waitForRunning(1)
		if got := status.LastFailure; got == nil || got.Reason != trainer.FailureEvicted || ptr.Deref(got.ExitCode, -1) != 0 {
			f.t.Fatalf("got lastFailure %+v, want an eviction with exit code 0", got)
		}
		return status
	}
	t.Run("one pod is evicted", func(t *testing.T) {
		t.Parallel()
		f := newFixture(t, defaultRuntime(t, preflightRuntime))
		_, pods := f.waitForRunning(0)
		f.evict(pods[1])
		f.terminatePod(pods[1], 0, "Completed", "")
		f.setHoldAnnotation(pods[1], "")
		expectFailure(t, wantRestart(f, pods), trainer.FailureEvicted, pods[1])
		f.waitForWarning(controller.EventRestarted, describePod(pods[1]), "Evicted")
	})
	t.Run("all pods are evicted and rank 0 exits last", func(t *testing.T) {
		t.Parallel()
		f := newFixture(t, defaultRuntime(t, preflightRuntime))
		_, pods := f.waitForRunning(0)
		for _, pod := range pods {
			f.evict(pod)
		}
		for _, pod := range pods[1:] {
			f.terminatePod(pod, 0, "Completed", "")
			f.setHoldAnnotation(pod, "")
		}
		harness.Eventually(t, harness.Timeout, func() string {
			job, err := env.Core.BatchV1().Jobs(f.namespace).Get(t.Context(), jobName+"-node-0", metav1.GetOptions{})
			if must(t, err); len(job.Status.Conditions) == 0 {
				return "the Job has no failure condition yet"
			}
			return ""
		})
		f.terminatePod(pods[0], 0, "Completed", "")
		f.setHoldAnnotation(pods[0], "")
		wantRestart(f, pods)
	})
	t.Run("all pods are evicted and exit simultaneously", func(t *testing.T) {
		t.Parallel()
		f := newFixture(t, defaultRuntime(t, preflightRuntime))
		_, pods := f.waitForRunning(0)
		for _, pod := range pods {
			f.evict(pod)
		}
		for _, pod := range pods {
			f.terminatePod(pod, 0, "Completed", "")
		}
		for _, pod := range pods {
			f.setHoldAnnotation(pod, "")
		}
		// The TrainJob controller races with the Job controller. Regardless of the order, the TrainJob must not be Complete.
		status := f.waitFor("a restart or a failure", func(s *trainer.TrainJobStatus) bool { return s.Restarts > 0 || s.State == trainer.TrainJobFailed })
		if status.Restarts > 0 {
			wantRestart(f, pods)
		} else {
			f.waitForFinished(trainer.TrainJobFailed, trainer.ReasonPodDisrupted, "Evicted")
		}
	})
}

// The test is not parallel because it stops the controller.
func TestEvictedPodsFailTrainJob(t *testing.T) {
	f := newFixture(t, defaultRuntime(t, preflightRuntime))
	_, pods := f.waitForRunning(0)
	env.StopControllerForTest(t)
	for _, pod := range pods {
		f.evict(pod)
		f.terminatePod(pod, 0, "Completed", "")
	}
	harness.Eventually(t, harness.Timeout, func() string {
		if env.GetJobSet(t, f.namespace, jobName).Status.TerminalState != "Completed" {
			return "the JobSet has not completed"
		}
		return ""
	})
	env.EnsureController(t)
	status := f.waitForFinished(trainer.TrainJobFailed, trainer.ReasonPodDisrupted, describePod(pods[0]), "Evicted", "exit code 0")
	expectFailure(t, status, trainer.FailureEvicted, pods[0])
}
