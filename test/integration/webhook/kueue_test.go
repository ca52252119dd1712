package webhook

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// simulateKueueUpdate updates the whole TrainJob as Kueue does, and checks that the time limits are preserved.
func simulateKueueUpdate(t *testing.T, namespace string, change func(spec map[string]any)) {
	t.Helper()
	env.UpdateAsKueue(t, namespace, "a", change)
	job := env.TrainJob(t, namespace, "a")
	if ptr.Deref(job.Spec.TTLSecondsAfterFinished, -1) != 2 || ptr.Deref(job.Spec.ActiveDeadlineSeconds, -1) != 3600 {
		t.Errorf("got TTL %v and deadline %v after Kueue's update, want 2 and 3600",
			job.Spec.TTLSecondsAfterFinished, job.Spec.ActiveDeadlineSeconds)
	}
}

func trainingPods(t *testing.T, namespace string) []corev1.Pod {
	t.Helper()
	list, err := env.Core.CoreV1().Pods(namespace).List(t.Context(), metav1.ListOptions{LabelSelector: jobset.JobSetNameKey + "=a"})
	if err != nil {
		t.Fatal(err)
	}
	return list.Items
}

// waitForPods waits for two running training pods, with or without the scheduling directives that Kueue injects.
func waitForPods(t *testing.T, namespace string, wantAdmitted bool) {
	t.Helper()
	harness.Eventually(t, harness.Timeout, func() string {
		running := 0
		for _, pod := range trainingPods(t, namespace) {
			if !pod.DeletionTimestamp.IsZero() || pod.Status.Phase != corev1.PodRunning {
				continue
			}
			running++
			if got := pod.Labels["kueue.x-k8s.io/podset"] == "node" && pod.Spec.NodeSelector[corev1.LabelOSStable] == "linux"; got != wantAdmitted {
				return fmt.Sprintf("pod %s has unexpected labels %v or node selector %v", pod.Name, pod.Labels, pod.Spec.NodeSelector)
			}
		}
		if running != 2 {
			return fmt.Sprintf("got %d running pods, want 2", running)
		}
		return ""
	})
}

func TestBackoffLimitSurvivesKueueUpdates(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, runtimeWithHeldPods())
	if out, err := apply(t, jobYAML(namespace, "a", "  backoffLimit: 3\n")); err != nil {
		t.Fatalf("failed to create the TrainJob: %v\n%s", err, out)
	}
	env.WaitForState(t, namespace, "a", trainer.TrainJobRunning, trainer.ReasonPodsReady, harness.Timeout)

	for _, limit := range []int32{50, 0} {
		env.Kubectl(t, "patch", "trainjob", "a", "-n", namespace, "--type=merge", "-p", fmt.Sprintf(`{"spec":{"backoffLimit":%d}}`, limit))
		env.UpdateAsKueue(t, namespace, "a", func(map[string]any) {})
		if got := ptr.Deref(env.TrainJob(t, namespace, "a").Spec.BackoffLimit, -1); got != limit {
			t.Errorf("got spec.backoffLimit %d after Kueue's update, want %d", got, limit)
		}
		harness.Eventually(t, harness.Timeout, func() string {
			if got := ptr.Deref(env.TrainJob(t, namespace, "a").Status.Lifecycle.BackoffLimit, -1); got != limit {
				return fmt.Sprintf("got status.lifecycle.backoffLimit %d, want %d", got, limit)
			}
			return ""
		})
	}
}

func TestKueueAdmissionAndEviction(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, runtimeWithHeldPods())
	job := env.NewTrainJob(t, namespace, "a", builders.Suspend(true), builders.TTL(2), builders.Deadline(3600),
		builders.Patches(trainer.RuntimePatch{Manager: harness.KueueManager}))
	env.WaitForState(t, namespace, "a", trainer.TrainJobSuspended, trainer.ReasonSuspended, harness.Timeout)
	for range 2 {
		simulateKueueUpdate(t, namespace, func(spec map[string]any) { spec["runtimePatches"] = harness.KueueAdmissionPatches() })
		simulateKueueUpdate(t, namespace, func(spec map[string]any) { spec["suspend"] = false })
		waitForPods(t, namespace, true)
		env.WaitForState(t, namespace, "a", trainer.TrainJobRunning, trainer.ReasonPodsReady, harness.Timeout)
		simulateKueueUpdate(t, namespace, func(spec map[string]any) { spec["suspend"] = true })
		env.WaitForJobSet(t, job, true)
		harness.Eventually(t, harness.Timeout, func() string {
			for _, counts := range env.TrainJob(t, namespace, "a").Status.JobsStatus {
				if counts.Active > 0 {
					return "expected no active Jobs in status.jobsStatus"
				}
			}
			return ""
		})
		simulateKueueUpdate(t, namespace, func(spec map[string]any) {
			spec["runtimePatches"] = []any{map[string]any{"manager": harness.KueueManager}}
		})
	}
	simulateKueueUpdate(t, namespace, func(spec map[string]any) { spec["suspend"] = false })
	waitForPods(t, namespace, false)
	release := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:null}}}`, cluster.HoldAnnotation)
	for _, pod := range trainingPods(t, namespace) {
		if _, err := env.Core.CoreV1().Pods(namespace).Patch(t.Context(), pod.Name, types.MergePatchType,
			release, metav1.PatchOptions{}); err != nil && !apierrors.IsNotFound(err) {
			t.Fatal(err)
		}
	}
	env.WaitForDeleted(t, namespace, "a") // The TrainJob completes and its TTL expires.
}

func TestImageChangeOfQueuedTrainJobIsRejected(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.TorchSpec())
	env.NewTrainJob(t, namespace, "a", builders.Suspend(true), harness.WithQueueName, builders.Trainer(trainer.Trainer{Image: new("old")}))
	out, err := env.TryKubectl(t.Context(), "-n", namespace, "patch", "trainjob", "a", "--type=merge", "-p", `{"spec":{"trainer":{"image":"new"}}}`)
	if err == nil || !strings.Contains(out, "immutable") {
		t.Errorf("got error %v and output %q, want the change to be rejected as immutable", err, out)
	}
}
