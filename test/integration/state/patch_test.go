package state

import (
	"encoding/json"
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/harness"
)

// A patched volume or mount replaces the runtime's entry, so `readOnly: false` takes effect even
// if a typed Go client omits the field on update.
func TestWritableVolumePatch(t *testing.T) {
	t.Parallel()
	env, namespace := setUpWithoutRuntime(t)
	spec := builders.TorchSpec()
	pod := &spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec
	pod.Volumes = []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{
		PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data", ReadOnly: true}}}}
	pod.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "data", MountPath: "/data", ReadOnly: true}}
	env.NewRuntime(t, namespace, spec)
	env.WaitForCaches(t)

	var raw map[string]any
	text := fmt.Sprintf(`{"apiVersion":%q,"kind":"TrainJob","metadata":{"name":"a"},`+
		`"spec":{"suspend":true,"runtimeRef":{"kind":"TrainingRuntime","name":%q},
		"runtimePatches":[{"manager":"example.com/me","trainingRuntimeSpec":{"template":{"spec":{"replicatedJobs":[
			{"name":"node","template":{"spec":{"template":{"spec":{
			"volumes":[{"name":"data","persistentVolumeClaim":{"claimName":"data","readOnly":false}}],
			"containers":[{"name":"node","volumeMounts":[{"name":"data","mountPath":"/data","readOnly":false}]}]}}}}}]}}}}]}}`,
		trainer.SchemeGroupVersion, harness.RuntimeName)
	if err := json.Unmarshal([]byte(text), &raw); err != nil {
		t.Fatal(err)
	}
	jobs := env.Dynamic.Resource(trainer.SchemeGroupVersion.WithResource("trainjobs")).Namespace(namespace)
	if _, err := jobs.Create(t.Context(), &unstructured.Unstructured{Object: raw}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	env.WaitForState(t, namespace, "a", trainer.TrainJobSuspended, "", harness.Timeout)
	// Update the whole TrainJob as a typed Go client would.
	job := env.TrainJob(t, namespace, "a")
	job.Annotations = map[string]string{"example.com/written": "back"}
	if _, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Update(t.Context(), job, metav1.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
	env.PatchTrainJob(t, namespace, "a", harness.ResumePatch)
	built := env.WaitForJobSet(t, env.TrainJob(t, namespace, "a"), false).Spec.ReplicatedJobs[0].Template.Spec.Template.Spec
	if built.Volumes[0].PersistentVolumeClaim.ReadOnly || built.Containers[0].VolumeMounts[0].ReadOnly {
		t.Errorf("volumes %v and mounts %v are still read-only", built.Volumes, built.Containers[0].VolumeMounts)
	}
	env.WaitForState(t, namespace, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, harness.Timeout)
}
