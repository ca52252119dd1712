package render

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
)

const progressServerURL = "https://progress.system.svc"

// removeProgressFields removes the fields added by EnableProgressReporting.
func removeProgressFields(objects *Objects) {
	js := objects.JobSet
	delete(js.Annotations, trainer.AnnotationProgress)
	for i := range js.Spec.ReplicatedJobs {
		pod := getPodSpec(&js.Spec.ReplicatedJobs[i])
		pod.Volumes = deleteMatching(pod.Volumes, func(v corev1.Volume) bool { return v.Name == ProgressVolume })
		for k := range pod.Containers {
			c := &pod.Containers[k]
			c.VolumeMounts = deleteMatching(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.MountPath == ProgressMountPath })
			for _, name := range []string{EnvProgressURL, EnvProgressCA, EnvProgressToken} {
				c.Env = deleteMatching(c.Env, func(e corev1.EnvVar) bool { return e.Name == name })
			}
		}
	}
}

// deleteMatching is like slices.DeleteFunc, but returns nil instead of an empty list.
func deleteMatching[T any](list []T, drop func(T) bool) []T {
	var rest []T
	for _, item := range list {
		if !drop(item) {
			rest = append(rest, item)
		}
	}
	return rest
}

func TestProgressReportingPreservesUnrelatedFields(t *testing.T) {
	for _, runtime := range []string{"plain", "torch", "mpi"} {
		job, from := loadTestdata(t, runtime, "bare")
		want, got := mustRender(t, job, from), mustRender(t, job, from)
		got.EnableProgressReporting(job, progressServerURL)
		if cmp.Equal(want, got) {
			t.Errorf("%s: expected EnableProgressReporting to modify the objects", runtime)
		}
		removeProgressFields(got)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: unexpected changes to unrelated fields (-want +got):\n%s", runtime, diff)
		}
	}
}

func TestEnableProgressReporting(t *testing.T) {
	runtime := runtimeWithInitializers()
	training := &runtime.Spec.Template.Spec.ReplicatedJobs[2]
	getPodSpec(training).Containers = append(getPodSpec(training).Containers, corev1.Container{Name: "sidecar", Image: "runtime"})
	job := trainJob()
	objects := mustRender(t, job, runtime)
	objects.EnableProgressReporting(job, progressServerURL)
	pod := trainerPod(t, objects)
	want := corev1.Volume{Name: "kubeflow-trainer-token", VolumeSource: corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{
		Sources: []corev1.VolumeProjection{
			{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{
				Audience: "trainer.kubeflow.org/v1alpha1/namespaces/research/trainjobs/bert/status", ExpirationSeconds: new(int64(3600)), Path: "token"}},
			{ConfigMap: &corev1.ConfigMapProjection{
				LocalObjectReference: corev1.LocalObjectReference{Name: "bert-tls-config"}, Optional: new(true),
				Items: []corev1.KeyToPath{{Key: "ca.crt", Path: "ca.crt"}}}},
		},
	}}}
	if diff := cmp.Diff([]corev1.Volume{want}, pod.Volumes); diff != "" {
		t.Errorf("unexpected volumes (-want +got):\n%s", diff)
	}
	variables := []corev1.EnvVar{
		{Name: "KUBEFLOW_TRAINER_SERVER_URL", Value: progressServerURL + "/apis/trainer.kubeflow.org/v1alpha1/namespaces/research/trainjobs/bert/status"},
		{Name: "KUBEFLOW_TRAINER_SERVER_CA_CERT", Value: "/var/run/secrets/kubeflow/trainer/ca.crt"},
		{Name: "KUBEFLOW_TRAINER_SERVER_TOKEN", Value: "/var/run/secrets/kubeflow/trainer/token"},
	}
	for _, container := range pod.Containers {
		if diff := cmp.Diff(variables, container.Env[:3]); diff != "" {
			t.Errorf("%s: unexpected environment variables at the start of the list (-want +got):\n%s", container.Name, diff)
		}
		if diff := cmp.Diff([]corev1.VolumeMount{{Name: "kubeflow-trainer-token", MountPath: "/var/run/secrets/kubeflow/trainer", ReadOnly: true}},
			container.VolumeMounts); diff != "" {
			t.Errorf("%s: unexpected volume mounts (-want +got):\n%s", container.Name, diff)
		}
	}
	for _, rjob := range objects.JobSet.Spec.ReplicatedJobs[:2] {
		if pod := getPodSpec(&rjob); len(pod.Volumes) > 0 || len(pod.Containers[0].Env) > 0 {
			t.Errorf("initializer %s has volumes %v and env %v, want none", rjob.Name, pod.Volumes, pod.Containers[0].Env)
		}
	}
}

func TestProgressReportingPrecedence(t *testing.T) {
	runtime := torchRuntime(func(spec *trainer.TrainingRuntimeSpec) {
		trainerContainer(spec).Env = []corev1.EnvVar{{Name: EnvProgressURL, Value: "https://elsewhere"}, {Name: "KEPT", Value: "$(" + EnvProgressURL + ")"}}
		trainerContainer(spec).VolumeMounts = []corev1.VolumeMount{{Name: "own", MountPath: ProgressMountPath}}
		getPodSpec(&spec.Template.Spec.ReplicatedJobs[0]).Volumes = []corev1.Volume{{Name: ProgressVolume}, {Name: "own"}}
	})
	job := trainJob()
	objects := mustRender(t, job, runtime)
	objects.EnableProgressReporting(job, progressServerURL)
	pod := trainerPod(t, objects)
	found := map[string]int{}
	for _, env := range pod.Containers[0].Env {
		found[env.Name]++
		if env.Value == "https://elsewhere" {
			t.Error("expected the runtime's URL to be overridden")
		}
	}
	if found[EnvProgressURL] != 1 || found["KEPT"] != 1 {
		t.Errorf("got environment variable counts %v, want no missing or duplicate variables", found)
	}
	if mounts := pod.Containers[0].VolumeMounts; len(mounts) != 1 || mounts[0].Name != ProgressVolume {
		t.Errorf("got mounts %v, want only the progress mount", mounts)
	}
	if len(pod.Volumes) != 2 || pod.Volumes[0].Projected == nil {
		t.Errorf("got volumes %v, want the projected volume and one other", pod.Volumes)
	}
}

func TestProgressReportingWithoutTrainerJob(t *testing.T) {
	runtime := torchRuntime()
	runtime.Spec.Template.Spec.ReplicatedJobs[0].Template.Labels = nil
	runtime.Spec.Template.Annotations = map[string]string{trainer.AnnotationProgress: "true"} // Simulates a spoofed annotation.
	job := trainJob()
	want, got := mustRender(t, job, runtime), mustRender(t, job, runtime)
	got.EnableProgressReporting(job, progressServerURL)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected objects (-want +got):\n%s", diff)
	}
	if got.JobSet.Annotations[trainer.AnnotationProgress] != "" {
		t.Error("expected the JobSet not to have the progress annotation")
	}
}

func TestCABundleConfigMap(t *testing.T) {
	job := builders.TrainJob("a")
	cm := CABundleConfigMap(job, "PEM")
	if cm.Name != "a-tls-config" || cm.OwnerReferences[0].UID != job.UID || cm.Data["ca.crt"] != "PEM" {
		t.Errorf("got ConfigMap %+v, want a CA bundle owned by TrainJob a", cm)
	}
}
