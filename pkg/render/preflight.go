package render

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render/framework"
)

const (
	// preflightVolume holds the preflight binary. The preflight container mounts it at preflightDir.
	preflightVolume = "preflight"
	preflightDir    = "/preflight"
)

// applyPreflight implements trainer.AnnotationPreflightInherit for the trainer job. The pod's effective requests and
// Kueue quota usage are unchanged, because init containers do not run concurrently with the training container.
func applyPreflight(objects *Objects, job *trainer.TrainJob, runtime *trainer.TrainingRuntimeSpec, claimedGPUs int64) field.ErrorList {
	// Read the annotation from the runtime, because a TrainJob can patch the JobSet's annotations.
	value := runtime.Template.Annotations[trainer.AnnotationPreflightInherit]
	if value == "" || value == "false" {
		return nil
	}
	pod := &framework.FindReplicatedJob(&objects.JobSet.Spec, objects.TrainerJob).Template.Spec.Template.Spec
	check := framework.FindContainer(pod.InitContainers, trainer.ContainerPreflight)
	node := framework.FindContainer(pod.Containers, trainer.ContainerNode).DeepCopy()
	path := field.NewPath("spec", "template", "metadata", "annotations").Key(trainer.AnnotationPreflightInherit)
	if value != "true" {
		return field.ErrorList{field.NotSupported(path, value, []string{"true", "false"})}
	}
	if objects.Elastic != nil {
		return field.ErrorList{field.Invalid(path, value, "cannot be combined with mlPolicy.torch.elasticPolicy, because preflight "+
			"checks all pods together and elastic pods start at different times: remove the annotation or the elasticPolicy")}
	}
	if check == nil || node == nil || ptr.Deref(check.RestartPolicy, "") == corev1.ContainerRestartPolicyAlways {
		return field.ErrorList{field.Invalid(path, value, fmt.Sprintf(
			"replicatedJob %s must have a container named %s and an init container named %s that is not a sidecar",
			objects.TrainerJob, trainer.ContainerNode, trainer.ContainerPreflight))}
	}

	check.Image, check.ImagePullPolicy, check.WorkingDir = node.Image, node.ImagePullPolicy, node.WorkingDir
	check.Resources, check.SecurityContext, check.VolumeDevices = node.Resources, node.SecurityContext, node.VolumeDevices
	check.EnvFrom = append(node.EnvFrom, check.EnvFrom...)
	inherited := slices.DeleteFunc(node.Env, func(env corev1.EnvVar) bool { return strings.HasPrefix(env.Name, "PREFLIGHT_") })
	check.Env = upsert(append(inherited, preflightEnv(job, node, claimedGPUs)...), check.Env, envName)
	check.VolumeMounts = upsert(node.VolumeMounts, check.VolumeMounts, mountPath)
	applyDNSFallback(check, framework.FindContainer(pod.Containers, trainer.ContainerNode))
	return nil
}

// applyDNSFallback lets preflight write the training container's /etc/hosts, if it has a fallback address for rank 0.
func applyDNSFallback(check, node *corev1.Container) {
	const hostsPath, hostsFile = "/etc/hosts", "hosts"
	hasFallback := slices.ContainsFunc(check.Env, func(env corev1.EnvVar) bool { return env.Name == "PREFLIGHT_DNS_FALLBACK_ADDR" })
	hasOwnHosts := slices.ContainsFunc(node.VolumeMounts, func(mount corev1.VolumeMount) bool { return mount.MountPath == hostsPath })
	if !hasFallback || hasOwnHosts {
		return
	}
	check.Env = append(check.Env, corev1.EnvVar{Name: "PREFLIGHT_HOSTS_FILE", Value: preflightDir + "/" + hostsFile})
	node.VolumeMounts = append(node.VolumeMounts, corev1.VolumeMount{Name: preflightVolume, MountPath: hostsPath, SubPath: hostsFile})
}

// preflightEnv returns the environment variables that pass the training container's configuration to the preflight checks.
func preflightEnv(job *trainer.TrainJob, node *corev1.Container, claimedGPUs int64) []corev1.EnvVar {
	var mounts []string
	for _, mount := range node.VolumeMounts {
		// These characters would be interpreted as a separator, a quote or a variable reference.
		if !strings.ContainsAny(mount.MountPath, `,"$`) {
			mounts = append(mounts, mount.MountPath)
		}
	}
	env := []corev1.EnvVar{
		{Name: "PREFLIGHT_MOUNTS", Value: strings.Join(mounts, ",")},
		{Name: "PREFLIGHT_TRAINJOB_UID", Value: string(job.UID)},
	}

	// The number of NVIDIA GPUs is unknown if the container uses resource claims or other devices.
	// In that case, the checks detect the GPUs.
	var gpus int64
	otherDevices := false
	for name, limit := range node.Resources.Limits {
		if name == "nvidia.com/gpu" || name == "nvidia.com/gpu.shared" || strings.HasPrefix(string(name), "nvidia.com/mig-") {
			gpus += limit.Value()
		} else if IsExtendedResource(name) {
			otherDevices = true
		}
	}
	if gpus > 0 || !otherDevices && len(node.Resources.Claims) == 0 {
		env = append(env, corev1.EnvVar{Name: "PREFLIGHT_GPU_COUNT", Value: strconv.FormatInt(gpus, 10)})
	}
	if gpus == 0 && claimedGPUs > 0 {
		env = append(env, corev1.EnvVar{Name: "PREFLIGHT_CLAIMED_GPUS", Value: strconv.FormatInt(claimedGPUs, 10)})
	}
	return env
}
