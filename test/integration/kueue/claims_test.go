package kueue

import (
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

func withClaim(spec trainer.TrainingRuntimeSpec) trainer.TrainingRuntimeSpec {
	spec.Template.Spec.VolumeClaimPolicies = []jobset.VolumeClaimPolicy{{Templates: []corev1.PersistentVolumeClaim{{
		ObjectMeta: metav1.ObjectMeta{Name: "checkpoints"},
		Spec: corev1.PersistentVolumeClaimSpec{
			AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteMany},
			Resources:   corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}},
		},
	}}}}
	podSpec(&spec, "node").Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "checkpoints", MountPath: "/checkpoints"}}
	return spec
}

func listClaims(t *testing.T, namespace string) []corev1.PersistentVolumeClaim {
	t.Helper()
	list, err := env.Core.CoreV1().PersistentVolumeClaims(namespace).List(t.Context(), metav1.ListOptions{})
	harness.Must(t, err)
	return list.Items
}

// Without a backoffLimit, the JobSet owns the claims, so deleting it would delete the checkpoints.
func TestDeadlineKeepsClaims(t *testing.T) {
	t.Parallel()
	env.ProvisionVolumes(t)

	for name, remove := range map[string]func(t *testing.T, namespace string){
		"until the TTL expires":         func(t *testing.T, namespace string) { env.ExpireTTL(t, namespace, "a") },
		"until the TrainJob is deleted": func(t *testing.T, namespace string) { env.DeleteTrainJob(t, namespace, "a") },
	} {
		t.Run(name, func(t *testing.T) {
			namespace := env.Namespace(t)
			createQueues(t, namespace, "spot")
			env.NewRuntime(t, namespace, withCPU(harness.WithHeldPods(builders.TorchSpec()), "1"))
			env.NewNamedRuntime(t, namespace, "claims", withClaim(withCPU(harness.WithHeldPods(builders.TorchSpec()), "1")))

			createQueuedTrainJob(t, namespace, "a", builders.Runtime(trainer.TrainingRuntimeKind, "claims"),
				builders.Deadline(harness.OneDay), builders.TTL(harness.OneDay))
			waitForRunningInPool(t, namespace, "a", "spot", 2)
			before := listClaims(t, namespace)
			if len(before) != 1 || !metav1.IsControlledBy(&before[0], env.GetJobSet(t, namespace, "a")) {
				t.Fatalf("got claims %+v, want one that the JobSet owns", before)
			}
			createQueuedTrainJob(t, namespace, "next", builders.Deadline(harness.OneDay))
			waitForSuspended(t, namespace, "next")

			env.ExceedDeadline(t, namespace, "a")
			waitForWorkload(t, namespace, "a", "Finished")
			waitForRunningInPool(t, namespace, "next", "spot", 2)
			env.WaitForPods(t, namespace, "a", 0)
			harness.Consistently(t, 3*time.Second, func() string {
				if js := env.GetJobSet(t, namespace, "a"); js == nil || js.DeletionTimestamp != nil || !ptr.Deref(js.Spec.Suspend, false) {
					return fmt.Sprintf("got JobSet %+v, want a suspended one", js)
				}
				if claims := listClaims(t, namespace); len(claims) != 1 || claims[0].UID != before[0].UID || claims[0].DeletionTimestamp != nil {
					return fmt.Sprintf("got claims %+v, want the original one", claims)
				}
				if pods := env.ListActivePods(t, namespace, "a", ""); len(pods) > 0 {
					return fmt.Sprintf("got %d pods, want none", len(pods))
				}
				return ""
			})

			// The second TrainJob has no claims, so its deadline deletes its JobSet.
			env.ExceedDeadline(t, namespace, "next")
			remove(t, namespace)
			env.WaitForDeleted(t, namespace, "a")
			harness.Eventually(t, 2*harness.Timeout, func() string {
				for _, name := range []string{"a", "next"} {
					if env.GetJobSet(t, namespace, name) != nil || len(env.ListPods(t, namespace, name, "")) > 0 {
						return "TrainJob " + name + " still has its JobSet or pods"
					}
				}
				if len(listClaims(t, namespace)) > 0 {
					return "the claim still exists"
				}
				return ""
			})
		})
	}
}
