package gang

import (
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// Each attempt is scheduled as a whole gang, even if a rank had succeeded in the previous attempt.
func TestGangRestart(t *testing.T) {
	t.Parallel()
	ns := createNamespaceWithNodes(t, emptyNodeLabels(3)...)
	env.NewRuntime(t, ns, harness.WithBackoffLimit(gangRuntime(t, ns, builders.TorchSpec(), 3, `{}`), 1))
	job := env.NewTrainJob(t, ns, "a")
	env.WaitForAttempt(t, ns, "a", 1)
	pods := waitForRunningPods(t, ns, "a", 3)
	env.ExitPod(t, pods[0], 0)
	waitForRunningPods(t, ns, "a", 2)

	t.Log("A node is drained, which leaves capacity for only two of the three pods")
	env.Kubectl(t, "drain", pods[1].Spec.NodeName, "--force")
	harness.Eventually(t, timeout, func() string {
		if s := env.TrainJob(t, ns, "a").Status; s.Restarts != 1 || !harness.HasReason(&s, trainer.ReasonWaitingForPods) {
			return fmt.Sprintf("got reason %s after %d restarts, want WaitingForPods after 1", s.Reason, s.Restarts)
		}
		if n := len(env.ListActivePods(t, ns, "a", "node")); n != 3 {
			return fmt.Sprintf("got %d pods, want 3", n)
		}
		return ""
	})
	harness.Consistently(t, 5*time.Second, func() string {
		if bound := listBoundPods(t, ns, "a"); len(bound) > 0 {
			return fmt.Sprintf("%d pods of the restarted gang are bound, want 0", len(bound))
		}
		return ""
	})

	env.Kubectl(t, "uncordon", pods[1].Spec.NodeName)
	env.WaitForAttempt(t, ns, "a", 2)
	_, group := getGangObjects(t, job)
	if count, _, _ := nestedInt(group, "spec", "schedulingPolicy", "gang", "minCount"); count != 3 {
		t.Errorf("got minCount %d, want 3", count)
	}
	env.ExitPod(t, waitForRunningPods(t, ns, "a", 3)[2], 1)
	env.WaitForAttempt(t, ns, "a", 3)
	waitForRunningPods(t, ns, "a", 3)
	env.ReleasePods(t, ns, "a", "node")
	env.WaitForState(t, ns, "a", trainer.TrainJobComplete, "", timeout)
}

// The scheduler preempts every pod of the gang, which is one disruption.
func TestGangRestartAfterPreemption(t *testing.T) {
	t.Parallel()
	ns := createNamespaceWithNodes(t, emptyNodeLabels(2)...)
	priorityClass := createPriorityClass(t, ns, 1000) // Admission needs a moment to see it.
	env.NewRuntime(t, ns, harness.WithBackoffLimit(gangRuntime(t, ns, builders.TorchSpec(), 2, `{}`), 0))
	env.NewTrainJob(t, ns, "a")
	env.WaitForAttempt(t, ns, "a", 1)

	victim := waitForRunningPods(t, ns, "a", 2)[0]
	preemptor := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: "preemptor"},
		Spec: corev1.PodSpec{
			PriorityClassName: priorityClass,
			NodeSelector:      victim.Spec.NodeSelector,
			Containers:        []corev1.Container{{Name: "main", Image: "none", Resources: victim.Spec.Containers[0].Resources}},
		},
	}
	if _, err := env.Core.CoreV1().Pods(ns).Create(t.Context(), preemptor, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, timeout)
	env.Kubectl(t, "-n", ns, "delete", "pod", preemptor.Name)
	failure := env.WaitForAttempt(t, ns, "a", 2).Status.LastFailure
	if failure == nil || failure.Category != trainer.CategoryDisruption || failure.Reason != trainer.FailurePreempted {
		t.Errorf("got lastFailure %+v, want a preemption", failure)
	}
}
