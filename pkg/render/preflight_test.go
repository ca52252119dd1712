package render

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	resourcehelper "k8s.io/component-helpers/resource"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func TestPreflightLabel(t *testing.T) {
	for name, checked := range map[string]bool{"preflight": true, "other": false} {
		runtime := preflightRuntime()
		for i := range runtime.Spec.Template.Spec.ReplicatedJobs {
			pod := getPodSpec(&runtime.Spec.Template.Spec.ReplicatedJobs[i])
			pod.InitContainers = nil
			if i == 0 {
				pod.InitContainers = []corev1.Container{{Name: name, Image: "check"}}
			}
		}
		js := mustRender(t, trainJob(), runtime).JobSet
		if got := js.Labels[trainer.LabelPreflight] == "preflight"; got != checked {
			t.Errorf("%s: JobSet has preflight label = %t, want %t", name, got, checked)
		}
		first := runtime.Spec.Template.Spec.ReplicatedJobs[0].Name
		for _, rjob := range js.Spec.ReplicatedJobs {
			want := checked && rjob.Name == first
			if got := rjob.Template.Spec.Template.Labels[trainer.LabelPreflight] == "preflight"; got != want {
				t.Errorf("%s: pod template of %s has preflight label = %t, want %t", name, rjob.Name, got, want)
			}
		}
	}
}

const defaultPreflightRuntime = "torch-distributed-preflight"

// renderPreflight renders a TrainJob with the default preflight runtime, and returns the trainer pod.
func renderPreflight(t *testing.T, changes ...func(*trainer.TrainJobSpec)) *corev1.PodSpec {
	t.Helper()
	job := trainJob(changes...)
	return trainerPod(t, mustRender(t, job, loadRuntime(t, job, defaultPreflightRuntime)))
}

func envValues(container corev1.Container) map[string]string {
	values := map[string]string{}
	for _, env := range container.Env {
		values[env.Name] = env.Value
	}
	return values
}

func TestPreflightInherit(t *testing.T) {
	pod := renderPreflight(t,
		withTrainer(trainer.Trainer{
			Image:   new("example.com/cuda:13"),
			Command: []string{"train"},
			Env: []corev1.EnvVar{
				{Name: "NCCL_DEBUG", Value: "INFO"}, {Name: "NVIDIA_DISABLE_REQUIRE", Value: "0"},
				{Name: "PREFLIGHT_SKIP", Value: "all"}, {Name: "PREFLIGHT_GPU_COUNT", Value: "0"},
			},
			ResourcesPerNode:      &corev1.ResourceRequirements{Limits: corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("8")}},
			ResourceClaimsPerNode: []trainer.TrainerResourceClaim{{Name: "nic", ResourceClaimTemplateName: "nic"}},
		}),
		withPodSpecPatch(trainer.PodSpecPatch{
			Volumes: []corev1.Volume{
				{Name: "data", VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}},
				{Name: "token", VolumeSource: corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: "token"}}},
			},
			Containers: []trainer.ContainerPatch{{
				Name:            "node",
				SecurityContext: &corev1.SecurityContext{RunAsUser: new(int64(1000))},
				VolumeMounts: []corev1.VolumeMount{
					{Name: "data", MountPath: "/out"}, {Name: "data", MountPath: "/in", ReadOnly: true}, {Name: "token", MountPath: "/token"},
				},
			}},
		}))
	install, check, node := pod.InitContainers[0], pod.InitContainers[1], pod.Containers[0]

	want := node.DeepCopy()
	want.Name, want.Command, want.Ports, want.Env = "preflight", []string{"/preflight/preflight", "run"}, nil, check.Env
	want.VolumeMounts = append(want.VolumeMounts, corev1.VolumeMount{Name: "preflight", MountPath: "/preflight"})
	if diff := cmp.Diff(*want, check); diff != "" {
		t.Errorf("unexpected preflight container (-want +got):\n%s", diff)
	}
	wantEnv := envValues(node)
	delete(wantEnv, "PREFLIGHT_SKIP")
	wantEnv = mergeMaps(wantEnv, map[string]string{
		"NVIDIA_DISABLE_REQUIRE": "1", "PREFLIGHT_GPU_COUNT": "8", "PREFLIGHT_MOUNTS": "/dev/shm,/out,/in:ro,/token:ro",
		"PREFLIGHT_NODE": "", "PREFLIGHT_NUM_NODES": "", "PREFLIGHT_RESCHEDULES": "", "PREFLIGHT_TRAINJOB_UID": "u1",
	})
	if diff := cmp.Diff(wantEnv, envValues(check)); diff != "" {
		t.Errorf("unexpected preflight environment (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(renderPreflight(t).InitContainers[0], install); diff != "" {
		t.Errorf("unexpected change to another init container (-want +got):\n%s", diff)
	}

	// Kueue ignores the annotation when it computes quota usage, so inheriting the training container's
	// resources must not change the pod's effective resources.
	uninherited := pod.DeepCopy()
	uninherited.InitContainers[1].Resources = install.Resources
	for _, sum := range []func(*corev1.Pod, resourcehelper.PodResourcesOptions) corev1.ResourceList{
		resourcehelper.PodRequests, resourcehelper.PodLimits,
	} {
		var options resourcehelper.PodResourcesOptions
		if diff := cmp.Diff(sum(&corev1.Pod{Spec: *uninherited}, options), sum(&corev1.Pod{Spec: *pod}, options)); diff != "" {
			t.Errorf("the pod's effective resources changed (-before +after):\n%s", diff)
		}
	}
}

func TestPreflightGPUCount(t *testing.T) {
	for name, want := range map[corev1.ResourceName]string{
		"memory": "0", "nvidia.com/gpu": "2", "nvidia.com/gpu.shared": "2", "nvidia.com/mig-1g.5gb": "2", "amd.com/gpu": "", "nvidia.com/gpumem": "",
	} {
		limits := corev1.ResourceList{name: resource.MustParse("2")}
		pod := renderPreflight(t, withTrainer(trainer.Trainer{ResourcesPerNode: &corev1.ResourceRequirements{Limits: limits}}))
		if got := envValues(pod.InitContainers[1])["PREFLIGHT_GPU_COUNT"]; got != want {
			t.Errorf("%s: PREFLIGHT_GPU_COUNT = %q, want %q", name, got, want)
		}
	}
	pod := renderPreflight(t, withTrainer(trainer.Trainer{
		ResourceClaimsPerNode: []trainer.TrainerResourceClaim{{Name: "a", ResourceClaimTemplateName: "a"}},
	}))
	if got, found := envValues(pod.InitContainers[1])["PREFLIGHT_GPU_COUNT"]; found {
		t.Errorf("PREFLIGHT_GPU_COUNT = %q, want it unset for a container with a resource claim", got)
	}
}

func TestPreflightAffinityPatch(t *testing.T) {
	term := func(key string) corev1.NodeSelectorTerm {
		return corev1.NodeSelectorTerm{MatchExpressions: []corev1.NodeSelectorRequirement{{Key: key, Operator: corev1.NodeSelectorOpExists}}}
	}
	pod := renderPreflight(t, withPodSpecPatch(trainer.PodSpecPatch{Affinity: &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{
		RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{term("a"), term("b")}},
	}}}))
	var got []string
	for _, term := range pod.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms {
		got = append(got, fmt.Sprint(term.MatchExpressions))
	}
	const avoid = "{preflight.trainer.kubeflow.org/quarantined DoesNotExist []} {preflight.trainer.kubeflow.org/trainjob-u1-excluded DoesNotExist []}]"
	if want := []string{"[{a Exists []} " + avoid, "[{b Exists []} " + avoid}; !slices.Equal(got, want) {
		t.Errorf("got terms %q, want %q", got, want)
	}
}

func TestPreflightOptIn(t *testing.T) {
	for _, tc := range []struct{ value, container, wantErr string }{
		{value: "", container: "preflight"},
		{value: "false", container: "preflight"},
		{value: "yes", container: "preflight", wantErr: `Unsupported value: "yes"`},
		{value: "true", container: "other", wantErr: "an init container named preflight"},
	} {
		runtime := loadRuntime(t, trainJob(), defaultPreflightRuntime)
		runtime.Spec.Template.Annotations[trainer.AnnotationPreflightInherit] = tc.value
		getPodSpec(&runtime.Spec.Template.Spec.ReplicatedJobs[0]).InitContainers[1].Name = tc.container
		objects, err := Render(trainJob(), runtime)
		if (err != nil) != (tc.wantErr != "") || err != nil && !strings.Contains(err.Error(), tc.wantErr) {
			t.Errorf("%q: got error %v, want %q", tc.value, err, tc.wantErr)
		} else if err == nil && (trainerPod(t, objects).InitContainers[1].Image != "" || trainerPod(t, objects).Affinity != nil) {
			t.Errorf("%q: expected the pod to be unchanged when inheritance is disabled", tc.value)
		}
	}
}
