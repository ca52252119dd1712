package stack

import (
	"context"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// These node selectors match both cluster nodes.
var (
	osSelector   = map[string]string{corev1.LabelOSStable: "linux"}
	archSelector = map[string]string{corev1.LabelArchStable: "amd64"}
)

func labelNodes(t *testing.T, labels map[string]string) {
	t.Helper()
	nodes, err := env.Core.CoreV1().Nodes().List(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for _, node := range nodes.Items {
		for key, value := range labels {
			patch := fmt.Appendf(nil, `{"metadata":{"labels":{%q:%q}}}`, key, value)
			if _, err := env.Core.CoreV1().Nodes().Patch(t.Context(), node.Name, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// runtimeWithClaim returns a runtime with initializers, a volume claim and training pods that run until they are released. It also
// creates the PersistentVolume, because the cluster has no provisioner.
func runtimeWithClaim(t *testing.T, namespace, job string) trainer.TrainingRuntimeSpec {
	t.Helper()
	volumes, capacity := env.Core.CoreV1().PersistentVolumes(), corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	volume := &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: namespace},
		Spec: corev1.PersistentVolumeSpec{
			Capacity: capacity, AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteMany},
			PersistentVolumeSource: corev1.PersistentVolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/checkpoints"}},
			ClaimRef:               &corev1.ObjectReference{Namespace: namespace, Name: "checkpoints-" + job},
		},
	}
	if _, err := volumes.Create(t.Context(), volume, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = volumes.Delete(context.Background(), namespace, metav1.DeleteOptions{}) })
	spec := harness.WithHeldPods(builders.InitializerSpec())
	node := &spec.Template.Spec.ReplicatedJobs[2].Template.Spec.Template.Spec.Containers[0]
	node.VolumeMounts = append(node.VolumeMounts, corev1.VolumeMount{Name: "checkpoints", MountPath: "/checkpoints"})
	spec.Template.Spec.VolumeClaimPolicies = []jobset.VolumeClaimPolicy{{
		Templates: []corev1.PersistentVolumeClaim{{
			ObjectMeta: metav1.ObjectMeta{Name: "checkpoints"},
			Spec: corev1.PersistentVolumeClaimSpec{
				AccessModes:      []corev1.PersistentVolumeAccessMode{corev1.ReadWriteMany},
				StorageClassName: new(""),
				Resources:        corev1.VolumeResourceRequirements{Requests: capacity},
			},
		}},
		RetentionPolicy: &jobset.VolumeRetentionPolicy{WhenDeleted: new(jobset.RetentionPolicyDelete)},
	}}
	return spec
}

// The JobSet controller merges the pod template into existing Jobs, so a removed key would remain in the pods unless the
// controller recreates the Job.
func TestRuntimePatchUpdatePropagatesToPods(t *testing.T) {
	t.Parallel()
	labelNodes(t, archSelector)
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, runtimeWithClaim(t, namespace, "a"))
	start := env.AuditPosition(t)
	job := env.NewTrainJob(t, namespace, "a", builders.Patches(nodeSelectorPatch("example.com/m", osSelector)))
	env.WaitForPods(t, namespace, "a", 2)
	objectUIDs := preservedUIDs(t, namespace)

	for _, round := range []struct {
		waitForPods bool
		selector    map[string]string
	}{{true, archSelector}, {false, osSelector}} {
		env.PatchTrainJob(t, namespace, "a", harness.SuspendPatch)
		env.WaitForJobSet(t, job, true)
		if round.waitForPods {
			env.WaitForPods(t, namespace, "a", 0)
		}
		env.UpdateTrainJob(t, namespace, "a", func(job *trainer.TrainJob) {
			job.Spec.RuntimePatches = []trainer.RuntimePatch{nodeSelectorPatch("example.com/m", round.selector)}
			job.Spec.Suspend = new(false)
		})
		env.WaitForJobSet(t, job, false)
		for _, pod := range env.WaitForPods(t, namespace, "a", 2) {
			if diff := cmp.Diff(round.selector, pod.Spec.NodeSelector); diff != "" {
				t.Errorf("unexpected node selector for pod %s (-want +got):\n%s", pod.Name, diff)
			}
		}
		if diff := cmp.Diff(objectUIDs, preservedUIDs(t, namespace)); diff != "" {
			t.Errorf("objects were recreated (-before +after):\n%s", diff)
		}
	}
	releasePods(t, namespace, "a")
	env.WaitForState(t, namespace, "a", trainer.TrainJobComplete, "AllJobsCompleted", harness.Timeout)
	expectNoRejectedWrites(t, start, namespace)
}

// preservedUIDs returns the UIDs of the objects that must be preserved on resume: the JobSet, the volume claim,
// and the finished initializer Jobs and their pods.
func preservedUIDs(t *testing.T, namespace string) map[string]types.UID {
	t.Helper()
	objectUIDs := map[string]types.UID{"JobSet": env.GetJobSet(t, namespace, "a").UID}
	claims, err := env.Core.CoreV1().PersistentVolumeClaims(namespace).List(t.Context(), metav1.ListOptions{})
	if err != nil || len(claims.Items) != 1 {
		t.Fatalf("got PersistentVolumeClaims %v (error: %v), want one", claims, err)
	}
	objectUIDs["claim "+claims.Items[0].Name] = claims.Items[0].UID
	jobs := childJobs(t, namespace, "a")
	for _, step := range []string{trainer.StepDatasetInitializer, trainer.StepModelInitializer} {
		if jobs[step].Status.Succeeded != 1 {
			t.Errorf("Job %s has not finished: %+v", step, jobs[step].Status)
		}
		objectUIDs["Job "+step] = jobs[step].UID
		for _, pod := range env.ListPods(t, namespace, "a", step) {
			objectUIDs["pod of "+step] = pod.UID
		}
	}
	return objectUIDs
}
