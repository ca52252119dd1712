package render

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	resourcehelper "k8s.io/component-helpers/resource"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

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

func TestPreflightImage(t *testing.T) {
	for name, tc := range map[string]struct{ runtime, controller, want string }{
		"default":             {want: DefaultPreflightImage},
		"from the controller": {controller: "example.com/preflight:v2", want: "example.com/preflight:v2"},
		"from the runtime":    {runtime: "example.com/checks:v7", controller: "example.com/preflight:v2", want: "example.com/checks:v7"},
	} {
		t.Run(name, func(t *testing.T) {
			job := trainJob()
			runtime := loadRuntime(t, job, defaultPreflightRuntime)
			runtime.PreflightImage = tc.controller
			getPodSpec(&runtime.Spec.Template.Spec.ReplicatedJobs[0]).InitContainers[0].Image = tc.runtime

			if got := trainerPod(t, mustRender(t, job, runtime)).InitContainers[0].Image; got != tc.want {
				t.Errorf("got installer image %q, want %q", got, tc.want)
			}
		})
	}
}

func TestPreflightOmitsMountsThatAListCannotHold(t *testing.T) {
	node := &corev1.Container{}
	for _, path := range []string{"/a,b", "/a\nb", "/a ", "/$(A)", "/my data"} {
		node.VolumeMounts = append(node.VolumeMounts, corev1.VolumeMount{MountPath: path})
	}

	env := envValues(corev1.Container{Env: preflightEnv(trainJob(), node, 0)})
	if got := env["PREFLIGHT_MOUNTS"]; got != "/my data" {
		t.Errorf("got PREFLIGHT_MOUNTS %q, want only /my data", got)
	}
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
	delete(wantEnv, trainer.EnvAttempt)
	wantEnv = mergeMaps(wantEnv, map[string]string{
		"NVIDIA_DISABLE_REQUIRE": "1", "PREFLIGHT_GPU_COUNT": "8", "PREFLIGHT_MOUNTS": "/out,/in,/token,/dev/shm,/var/run/trainjob-hook",
		"PREFLIGHT_NODE": "", "PREFLIGHT_TRAINJOB_UID": "u1",
	})
	if diff := cmp.Diff(wantEnv, envValues(check)); diff != "" {
		t.Errorf("unexpected preflight environment (-want +got):\n%s", diff)
	}
	// The installer needs the security context to be admitted under the same Pod Security Standard.
	wantInstall := renderPreflight(t).InitContainers[0]
	wantInstall.SecurityContext = node.SecurityContext
	if diff := cmp.Diff(wantInstall, install); diff != "" {
		t.Errorf("unexpected installer (-want +got):\n%s", diff)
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

func TestPreflightRejectsElasticPolicy(t *testing.T) {
	runtime := loadRuntime(t, trainJob(), defaultPreflightRuntime)
	runtime.Spec.MLPolicy.Torch.ElasticPolicy = &trainer.ElasticPolicy{MinNodes: 1, MaxNodes: 2}
	if _, err := Render(trainJob(), runtime); err == nil || !strings.Contains(err.Error(), "remove the annotation or the elasticPolicy") {
		t.Errorf("got error %v, want one that explains the combination", err)
	}
}

func TestPreflightReservedNames(t *testing.T) {
	job := trainJob(withPodSpecPatch(trainer.PodSpecPatch{Volumes: []corev1.Volume{{Name: "preflight"}}}))
	if _, err := Render(job, loadRuntime(t, job, defaultPreflightRuntime)); err == nil || !strings.Contains(err.Error(), "the controller adds") {
		t.Errorf("got error %v, want one about the name of the volume", err)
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
		getPodSpec(&runtime.Spec.Template.Spec.ReplicatedJobs[0]).InitContainers[0].Name = tc.container
		objects, err := Render(trainJob(), runtime)
		if (err != nil) != (tc.wantErr != "") || err != nil && !strings.Contains(err.Error(), tc.wantErr) {
			t.Errorf("%q: got error %v, want %q", tc.value, err, tc.wantErr)
		} else if err == nil && len(trainerPod(t, objects).InitContainers) != 1 {
			t.Errorf("%q: expected the pod to be unchanged when inheritance is disabled", tc.value)
		}
	}
}

func TestPreflightDNSFallback(t *testing.T) {
	pod := renderPreflight(t, withPodSpecPatch(trainer.PodSpecPatch{InitContainers: []trainer.ContainerPatch{{
		Name: "preflight",
		Env:  []corev1.EnvVar{{Name: "PREFLIGHT_DNS_FALLBACK_ADDR", Value: "rank0"}},
	}}}))
	hosts := corev1.VolumeMount{Name: "preflight", MountPath: "/etc/hosts", SubPath: "hosts"}
	check, node := pod.InitContainers[1], pod.Containers[0]
	isHosts := func(mount corev1.VolumeMount) bool { return cmp.Equal(mount, hosts) }
	if !slices.ContainsFunc(node.VolumeMounts, isHosts) || slices.ContainsFunc(check.VolumeMounts, isHosts) {
		t.Errorf("got training mounts %v and preflight mounts %v, want %v in only the former", node.VolumeMounts, check.VolumeMounts, hosts)
	}
	if got := envValues(check)["PREFLIGHT_HOSTS_FILE"]; got != "/preflight/hosts" {
		t.Errorf("PREFLIGHT_HOSTS_FILE = %q, want /preflight/hosts", got)
	}
}

func TestPreflightMountPathSpellings(t *testing.T) {
	volume := corev1.Volume{Name: "own", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}}
	pod := renderPreflight(t, withPodSpecPatch(trainer.PodSpecPatch{
		Volumes: []corev1.Volume{volume},
		InitContainers: []trainer.ContainerPatch{{
			Name:         "preflight",
			Env:          []corev1.EnvVar{{Name: "PREFLIGHT_DNS_FALLBACK_ADDR", Value: "rank0"}},
			VolumeMounts: []corev1.VolumeMount{{Name: "own", MountPath: "/data"}},
		}},
		Containers: []trainer.ContainerPatch{{
			Name: "node",
			VolumeMounts: []corev1.VolumeMount{
				{Name: "own", MountPath: "data"}, {Name: "own", MountPath: "etc/hosts"}, {Name: "own", MountPath: "/preflight/"},
			},
		}},
	}))
	check, node := pod.InitContainers[1], pod.Containers[0]
	hasMount := func(c corev1.Container, path string) bool {
		return slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.MountPath == path })
	}

	if hasMount(node, "/etc/hosts") {
		t.Error("the DNS fallback hides the training container's own hosts file")
	}
	if hasMount(check, "data") || !hasMount(check, "/data") {
		t.Errorf("got mounts %v, want the preflight container's own /data to replace that of training", check.VolumeMounts)
	}
	if hasMount(check, "/preflight/") || !hasMount(check, "/preflight") {
		t.Errorf("got mounts %v, want only the binary's volume at /preflight", check.VolumeMounts)
	}
}

func TestPreflightClaimedGPUs(t *testing.T) {
	job := trainJob(withTrainer(trainer.Trainer{
		ResourceClaimsPerNode: []trainer.TrainerResourceClaim{{Name: "gpus", ResourceClaimTemplateName: "eight"}},
	}))
	job.Status.Resources.ClaimTemplates = []trainer.ClaimTemplateStatus{{Name: "eight", GPUs: 8}}
	pod := trainerPod(t, mustRender(t, job, loadRuntime(t, job, defaultPreflightRuntime)))
	if got := envValues(pod.InitContainers[1])["PREFLIGHT_CLAIMED_GPUS"]; got != "8" {
		t.Errorf("PREFLIGHT_CLAIMED_GPUS = %q, want 8", got)
	}

	// A user can correct the count if it includes a network device.
	withPodSpecPatch(trainer.PodSpecPatch{InitContainers: []trainer.ContainerPatch{{
		Name: "preflight",
		Env:  []corev1.EnvVar{{Name: "PREFLIGHT_CLAIMED_GPUS", Value: "0"}},
	}}})(&job.Spec)
	pod = trainerPod(t, mustRender(t, job, loadRuntime(t, job, defaultPreflightRuntime)))
	if got := envValues(pod.InitContainers[1])["PREFLIGHT_CLAIMED_GPUS"]; got != "0" {
		t.Errorf("PREFLIGHT_CLAIMED_GPUS = %q, want the patch's value of 0", got)
	}
}
