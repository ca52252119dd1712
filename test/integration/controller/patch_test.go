package controller

import (
	"encoding/json"
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// As in Kubeflow Trainer, a patch keeps the settings of a volume or mount that it omits.
func TestVolumePatchKeepsOmittedSettings(t *testing.T) {
	t.Parallel()
	env, namespace := setUpWithoutRuntime(t)
	spec := builders.TorchSpec()
	pod := &spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec
	pod.Volumes = []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{
		PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data", ReadOnly: true}}}}
	pod.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "data", MountPath: "/data", SubPath: "team", ReadOnly: true}}
	env.NewRuntime(t, namespace, spec)
	env.WaitForCaches(t)

	var raw map[string]any
	text := fmt.Sprintf(`{"apiVersion":%q,"kind":"TrainJob","metadata":{"name":"a"},`+
		`"spec":{"suspend":true,"runtimeRef":{"kind":"TrainingRuntime","name":%q},
		"runtimePatches":[{"manager":"example.com/me","trainingRuntimeSpec":{"template":{"spec":{"replicatedJobs":[
			{"name":"node","template":{"spec":{"template":{"spec":{
			"volumes":[{"name":"data","persistentVolumeClaim":{"claimName":"mine"}}],
			"containers":[{"name":"node","volumeMounts":[{"name":"data","mountPath":"/data"}]}]}}}}}]}}}}]}}`,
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
	env.UpdateTrainJob(t, namespace, "a", func(job *trainer.TrainJob) {
		job.Annotations = map[string]string{"example.com/written": "back"}
	})
	env.PatchTrainJob(t, namespace, "a", harness.ResumePatch)
	built := env.WaitForJobSet(t, env.TrainJob(t, namespace, "a"), false).Spec.ReplicatedJobs[0].Template.Spec.Template.Spec
	claim, mount := built.Volumes[0].PersistentVolumeClaim, built.Containers[0].VolumeMounts[0]
	if claim.ClaimName != "mine" || !claim.ReadOnly || !mount.ReadOnly || mount.SubPath != "team" {
		t.Errorf("got claim %+v and mount %+v, want the patch's claim name with the runtime's readOnly and subPath", claim, mount)
	}
	env.WaitForState(t, namespace, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, harness.Timeout)
}
