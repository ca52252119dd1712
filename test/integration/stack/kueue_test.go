package stack

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

func TestKueueSuspendAndResume(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	spec := harness.WithHeldPods(builders.TorchSpec())
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Tolerations = []corev1.Toleration{
		{Key: "spot", Operator: corev1.TolerationOpExists},
	}
	env.NewRuntime(t, namespace, spec)
	start := env.AuditPosition(t)
	job := env.NewTrainJob(t, namespace, "a", builders.Suspend(true), builders.TTL(2), builders.Deadline(harness.OneDay),
		builders.Patches(trainer.RuntimePatch{Manager: harness.KueueManager}))
	env.WaitForState(t, namespace, "a", trainer.TrainJobSuspended, trainer.ReasonSuspended, harness.Timeout)
	if env.GetJobSet(t, namespace, "a") != nil {
		t.Error("expected no JobSet before Kueue admits the TrainJob")
	}

	for range 2 {
		env.UpdateAsKueue(t, namespace, "a", func(spec map[string]any) { spec["runtimePatches"] = harness.KueueAdmissionPatches() })
		env.UpdateAsKueue(t, namespace, "a", func(spec map[string]any) { spec["suspend"] = false })
		for _, pod := range env.WaitForPods(t, namespace, "a", 2) {
			checkKueueAssignment(t, pod)
		}
		env.WaitForState(t, namespace, "a", trainer.TrainJobRunning, trainer.ReasonPodsReady, harness.Timeout)

		env.UpdateAsKueue(t, namespace, "a", func(spec map[string]any) { spec["suspend"] = true })
		env.WaitForJobSet(t, job, true)
		env.WaitForState(t, namespace, "a", trainer.TrainJobSuspended, trainer.ReasonSuspended, harness.Timeout)
		harness.Eventually(t, harness.Timeout, func() string {
			for _, counts := range env.TrainJob(t, namespace, "a").Status.JobsStatus {
				if counts.Active > 0 {
					return "expected no active Jobs in status.jobsStatus"
				}
			}
			return ""
		})
		env.UpdateAsKueue(t, namespace, "a", func(spec map[string]any) {
			spec["runtimePatches"] = []any{map[string]any{"manager": harness.KueueManager}}
		})
		waitForKueueAssignmentRemoved(t, namespace)
	}

	env.UpdateAsKueue(t, namespace, "a", func(spec map[string]any) { spec["suspend"] = false })
	for _, pod := range env.WaitForPods(t, namespace, "a", 2) {
		if len(pod.Spec.NodeSelector) > 0 || pod.Labels["kueue.x-k8s.io/podset"] != "" {
			t.Errorf("pod %s still has fields from the removed Kueue patch: %v, %v", pod.Name, pod.Spec.NodeSelector, pod.Labels)
		}
	}
	releasePods(t, namespace, "a")
	env.WaitForEvent(t, namespace, "a", "Normal/Completed")
	env.WaitForDeleted(t, namespace, "a") // The TTL is enforced even though Kueue's updates omit the field.
	expectNoRejectedWrites(t, start, namespace)
}

func checkKueueAssignment(t *testing.T, pod corev1.Pod) {
	t.Helper()
	if pod.Spec.NodeSelector[corev1.LabelOSStable] != "linux" {
		t.Errorf("pod %s has unexpected node selector %v", pod.Name, pod.Spec.NodeSelector)
	}
	if pod.Labels["kueue.x-k8s.io/podset"] != "node" || pod.Annotations["kueue.x-k8s.io/workload"] != "trainjob-a" {
		t.Errorf("pod %s is missing the Kueue label or annotation: got labels %v and annotations %v",
			pod.Name, pod.Labels, pod.Annotations)
	}
	keys := map[string]bool{}
	for _, toleration := range pod.Spec.Tolerations {
		keys[toleration.Key] = true
	}
	if !keys["gpu"] || !keys["spot"] {
		t.Errorf("pod %s has tolerations %v, want gpu from Kueue and spot from the runtime", pod.Name, pod.Spec.Tolerations)
	}
}

func waitForKueueAssignmentRemoved(t *testing.T, namespace string) {
	t.Helper()
	harness.Eventually(t, harness.Timeout, func() string {
		pod := env.GetJobSet(t, namespace, "a").Spec.ReplicatedJobs[0].Template.Spec.Template
		if len(pod.Spec.NodeSelector) > 0 || pod.Labels["kueue.x-k8s.io/podset"] != "" {
			return fmt.Sprintf("the JobSet still has fields from the removed Kueue patch: %v", pod.Spec.NodeSelector)
		}
		return ""
	})
}

// Kueue may suspend the JobSet briefly before it suspends the TrainJob. The TrainJob's spec.suspend takes
// precedence.
func TestJobSetSuspendPropagation(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, harness.WithHeldPods(builders.TorchSpec()))
	start := env.AuditPosition(t)
	job := env.NewTrainJob(t, namespace, "a")
	env.WaitForPods(t, namespace, "a", 2)
	if _, err := env.JobSet.JobsetV1alpha2().JobSets(namespace).Patch(t.Context(), "a", types.MergePatchType, []byte(harness.SuspendPatch),
		metav1.PatchOptions{}); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, harness.Timeout, func() string {
		if js := env.GetJobSet(t, namespace, "a"); js.Generation < 3 {
			return "the JobSet has not been resumed"
		}
		return ""
	})
	env.WaitForJobSet(t, job, false)
	env.WaitForPods(t, namespace, "a", 2)
	env.PatchTrainJob(t, namespace, "a", harness.SuspendPatch)
	env.WaitForJobSet(t, job, true)
	expectNoRejectedWrites(t, start, namespace)
}
