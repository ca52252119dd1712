package gang

import (
	"fmt"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// setHoldAnnotation sets the annotation that keeps a simulated pod in the given phase. Pass the JSON value null to remove the annotation.
func setHoldAnnotation(t *testing.T, pod *corev1.Pod, phase string) {
	t.Helper()
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:%s}}}`, cluster.HoldAnnotation, phase)
	if _, err := env.Core.CoreV1().Pods(pod.Namespace).Patch(t.Context(), pod.Name, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
		t.Fatal(err)
	}
}

// setUpGangWithSucceededRank starts a two-pod gang, lets rank 0 exit, and returns the rank 1 pod.
func setUpGangWithSucceededRank(t *testing.T) corev1.Pod {
	t.Helper()
	ns := createNamespaceWithNodes(t, emptyNodeLabels(2)...)
	env.NewRuntime(t, ns, gangRuntime(t, ns, builders.TorchSpec(), 2, `{}`))
	env.NewTrainJob(t, ns, "a")
	waitForNodes(t, ns, "a", 2)
	for _, pod := range listBoundPods(t, ns, "a") {
		if pod.Annotations[batchv1.JobCompletionIndexAnnotation] == "0" {
			setHoldAnnotation(t, &pod, "null")
		}
	}
	harness.Eventually(t, timeout, func() string {
		job, err := env.Core.BatchV1().Jobs(ns).Get(t.Context(), "a-node-0", metav1.GetOptions{})
		if err != nil || job.Status.Succeeded != 1 {
			return fmt.Sprintf("rank 0 has not succeeded (error: %v)", err)
		}
		return ""
	})
	return waitForRunningPods(t, ns, "a", 1)[0]
}

func TestGangWithSucceededRanks(t *testing.T) {
	t.Parallel()
	lost := setUpGangWithSucceededRank(t)
	ns := lost.Namespace
	if err := env.Core.CoreV1().Pods(ns).Delete(t.Context(), lost.Name, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	if replacement := waitForRunningPods(t, ns, "a", 1)[0]; replacement.UID == lost.UID {
		t.Fatal("the rank 1 pod was not replaced")
	}
	env.ReleasePods(t, ns, "a", "node")
	env.WaitForState(t, ns, "a", trainer.TrainJobComplete, "", timeout)
}

func TestResumeWithSucceededRanks(t *testing.T) {
	t.Parallel()
	ns := setUpGangWithSucceededRank(t).Namespace
	env.PatchTrainJob(t, ns, "a", harness.SuspendPatch)
	waitForRunningPods(t, ns, "a", 0)
	env.PatchTrainJob(t, ns, "a", harness.ResumePatch)
	waitForNodes(t, ns, "a", 2)
}

func TestResumeWithTerminatingPods(t *testing.T) {
	t.Parallel()
	ns := createNamespaceWithNodes(t, emptyNodeLabels(4)...)
	spec := harness.WithPodAnnotation(gangRuntime(t, ns, builders.TorchSpec(), 2, `{}`), "node", cluster.RunForAnnotation, "1h")
	pod := &spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template
	pod.Annotations[cluster.HoldAnnotation] = cluster.HoldTerminating
	pod.Spec.TerminationGracePeriodSeconds = new(int64(600))
	env.NewRuntime(t, ns, spec)
	env.NewTrainJob(t, ns, "a")
	old := waitForRunningPods(t, ns, "a", 2)

	env.PatchTrainJob(t, ns, "a", harness.SuspendPatch)
	waitForRunningPods(t, ns, "a", 0)
	env.PatchTrainJob(t, ns, "a", harness.ResumePatch)
	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, timeout)
	harness.Consistently(t, 3*time.Second, func() string {
		if pods := env.ListPods(t, ns, "a", "node"); len(pods) != len(old) {
			return fmt.Sprintf("got %d pods, want only the %d terminating ones", len(pods), len(old))
		}
		return ""
	})
	for i := range old {
		setHoldAnnotation(t, &old[i], "null")
	}
	waitForNodes(t, ns, "a", 2)
	env.ReleasePods(t, ns, "a", "node")
}

func TestGangPodsFinishAtDifferentTimes(t *testing.T) {
	t.Parallel()
	ns := createNamespaceWithNodes(t, emptyNodeLabels(3)...)
	env.NewRuntime(t, ns, gangRuntime(t, ns, builders.TorchSpec(), 3, `{}`))
	env.NewTrainJob(t, ns, "a")
	waitForNodes(t, ns, "a", 3)
	opts := metav1.ListOptions{ResourceVersion: env.TrainJob(t, ns, "a").ResourceVersion}
	watcher, err := env.Trainer.TrainerV1alpha1().TrainJobs(ns).Watch(t.Context(), opts)
	if err != nil {
		t.Fatal(err)
	}
	defer watcher.Stop()
	for i, pod := range listBoundPods(t, ns, "a") {
		setHoldAnnotation(t, &pod, "null")
		waitForRunningPods(t, ns, "a", 2-i)
	}
	env.WaitForState(t, ns, "a", trainer.TrainJobComplete, "", timeout)
	for event := range watcher.ResultChan() {
		switch status := event.Object.(*trainer.TrainJob).Status; status.State {
		case trainer.TrainJobComplete:
			return
		case trainer.TrainJobRunning:
		default:
			t.Fatalf("unexpected state %s between Running and Complete: %s", status.State, status.Message)
		}
	}
	t.Fatal("the watch ended before the TrainJob was Complete")
}

func TestRapidScaling(t *testing.T) {
	t.Parallel()
	ns := createNamespaceWithNodes(t, emptyNodeLabels(4)...)
	env.NewRuntime(t, ns, elasticRuntime(ns))
	env.NewTrainJob(t, ns, "a", withNumNodes(4))
	waitForNodes(t, ns, "a", 4)
	if err := patchNumNodes(t, ns, "a", 2); err != nil {
		t.Fatal(err)
	}
	// Scale back up as soon as the JobSet is scaled down, before the status reflects the change.
	for deadline := time.Now().Add(timeout); getParallelism(t, ns, "a") != 2; {
		if time.Now().After(deadline) {
			t.Fatal("the JobSet was not scaled down")
		}
	}
	if err := patchNumNodes(t, ns, "a", 4); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, timeout, func() string {
		if n := getParallelism(t, ns, "a"); n != 4 {
			return fmt.Sprintf("got JobSet parallelism %d, want 4", n)
		}
		return ""
	})
	waitForNodes(t, ns, "a", 4)
}

func TestUnschedulableGangIsNotPolled(t *testing.T) {
	t.Parallel()
	skipWithoutGangScheduling(t)
	ns := createNamespaceWithNodes(t)
	env.NewRuntime(t, ns, elasticRuntime(ns))
	for _, job := range env.NewTrainJobs(t, ns, 3) {
		harness.Eventually(t, timeout, func() string {
			if status := env.TrainJob(t, ns, job.Name).Status; status.BlockedBy == nil {
				return "status.blockedBy is not set: " + status.Message
			}
			return ""
		})
	}
	// Creating a JobSet may involve live reads, so only count the requests made while the TrainJobs are pending.
	waiting := env.AuditPosition(t)
	reads := cluster.AuditFilter{UserAgentPrefix: harness.ControllerAgent, Namespace: ns, Verbs: []string{"get", "list"}}
	harness.Consistently(t, 10*time.Second, func() string {
		if requests := env.Audit(t, waiting, reads); len(requests) > 0 {
			return fmt.Sprintf("unexpected read requests from the controller: %v", harness.CountRequests(requests))
		}
		return ""
	})
}
