package kueue

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// Most of the defaults for recovery are immutable in a JobSet, and Kueue does not see them in the runtime.
func TestResumeWithRecoveryDefaults(t *testing.T) {
	t.Parallel()
	newNamespace := func(t *testing.T) string {
		namespace := env.Namespace(t)
		spec := withCPU(harness.WithHeldPods(builders.TorchSpec()), "100m")
		spec.RunPolicy = &trainer.RunPolicy{BackoffLimit: new(int32(3))}
		podSpec(&spec, "node").RestartPolicy = ""
		env.NewRuntime(t, namespace, spec)
		return namespace
	}

	t.Run("a JobSet without the defaults resumes", func(t *testing.T) {
		t.Parallel()
		namespace := newNamespace(t)
		env.CreateQueuedTrainJob(t, namespace, "a", func(job *trainer.TrainJob) { delete(job.Labels, trainer.LabelKueueQueueName) })
		env.WaitForAttempt(t, namespace, "a", 1)
		env.PatchTrainJob(t, namespace, "a", harness.SuspendPatch)
		waitForSuspended(t, namespace, "a")
		uid := removeRecoveryDefaults(t, namespace)

		env.PatchTrainJob(t, namespace, "a", harness.ResumePatch)
		expectResumed(t, namespace, uid)
	})

	t.Run("Kueue readmits a JobSet with and without the defaults", func(t *testing.T) {
		t.Parallel()
		namespace := newNamespace(t)
		createQueues(t, namespace, "spot")
		env.Kubectl(t, "patch", "resourceflavor", namespace+"-spot", "--type=merge", "-p",
			`{"spec":{"tolerations":[{"key":"spot","operator":"Exists","effect":"NoSchedule"}]}}`)
		createQueuedTrainJob(t, namespace, "a")
		env.WaitForAttempt(t, namespace, "a", 1)
		first := getWorkload(t, namespace, "a").UID
		uid := env.GetJobSet(t, namespace, "a").UID

		for _, hasDefaults := range []bool{true, false} {
			setWorkloadActive(t, namespace, "a", false)
			waitForSuspended(t, namespace, "a")
			if !hasDefaults {
				uid = removeRecoveryDefaults(t, namespace)
			}

			setWorkloadActive(t, namespace, "a", true)
			expectResumed(t, namespace, uid)
			for _, pod := range env.WaitForPods(t, namespace, "a", 2) {
				if !slices.ContainsFunc(pod.Spec.Tolerations, func(t corev1.Toleration) bool { return t.Key == "spot" }) {
					t.Errorf("got the tolerations %v, want that of the flavor", pod.Spec.Tolerations)
				}
				if got := pod.Spec.RestartPolicy; (got == corev1.RestartPolicyNever) != hasDefaults {
					t.Errorf("got restartPolicy %s, want Never: %t", got, hasDefaults)
				}
			}
		}

		completeTrainJob(t, namespace, "a")
		got := env.Kubectl(t, "-n", namespace, "get", "workloads", "-o", "jsonpath={.items[*].metadata.uid}")
		if strings.TrimSpace(got) != string(first) {
			t.Errorf("got the Workloads %q, want only %s", got, first)
		}
	})
}

// removeRecoveryDefaults replaces the JobSet of the suspended TrainJob "a" with the one that a version of the controller without
// these defaults would have left. It returns the new UID.
func removeRecoveryDefaults(t *testing.T, namespace string) types.UID {
	t.Helper()
	js := env.GetJobSet(t, namespace, "a")
	env.Kubectl(t, "-n", namespace, "delete", "jobset", "a", "--cascade=foreground")

	js.UID = ""
	js.ResourceVersion = ""
	job := &js.Spec.ReplicatedJobs[0].Template.Spec
	job.BackoffLimit = nil
	pod := &job.Template.Spec
	pod.RestartPolicy = ""
	pod.Containers[0].TerminationMessagePolicy = ""
	pod.Tolerations = slices.DeleteFunc(pod.Tolerations, func(t corev1.Toleration) bool { return t.TolerationSeconds != nil })

	js, err := env.JobSet.JobsetV1alpha2().JobSets(namespace).Create(t.Context(), js, metav1.CreateOptions{})
	harness.Must(t, err)
	return js.UID
}

// expectResumed checks that TrainJob "a" continues its first attempt in the given JobSet.
func expectResumed(t *testing.T, namespace string, jobSet types.UID) {
	t.Helper()
	env.WaitForAttempt(t, namespace, "a", 1)
	if got := env.GetJobSet(t, namespace, "a").UID; got != jobSet {
		t.Errorf("got JobSet %s, want %s", got, jobSet)
	}
}
