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

// applyPreflight implements trainer.AnnotationPreflightInherit for the trainer job. The pod's effective requests and
// Kueue quota usage are unchanged, because init containers do not run concurrently with the training container.
func applyPreflight(objects *Objects, job *trainer.TrainJob, runtime *trainer.TrainingRuntimeSpec) field.ErrorList {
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
	check.Env = upsert(append(inherited, preflightEnv(job, pod, node)...), check.Env, envName)
	check.VolumeMounts = upsert(node.VolumeMounts, check.VolumeMounts, mountPath)
	return nil
}

// preflightEnv returns the environment variables that pass the training container's configuration to the preflight checks.
func preflightEnv(job *trainer.TrainJob, pod *corev1.PodSpec, node *corev1.Container) []corev1.EnvVar {
	writable := map[string]bool{}
	for i := range pod.Volumes {
		writable[pod.Volumes[i].Name] = isWritableDataVolume(&pod.Volumes[i])
	}
	var mounts []string
	for _, mount := range node.VolumeMounts {
		// If the volume is not in the pod spec, JobSet adds it later from volumeClaimPolicies.
		switch canWrite, found := writable[mount.Name]; {
		case strings.ContainsAny(mount.MountPath, ",:$"):
		case mount.ReadOnly || found && !canWrite:
			mounts = append(mounts, mount.MountPath+":ro")
		default:
			mounts = append(mounts, mount.MountPath)
		}
	}
	env := []corev1.EnvVar{
		{Name: "PREFLIGHT_MOUNTS", Value: strings.Join(mounts, ",")},
		{Name: "PREFLIGHT_TRAINJOB_UID", Value: string(job.UID)},
	}

	// The GPU count is unknown if the container uses resource claims or other devices. In that case, the checks detect the GPUs.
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
	return env
}

// isWritableDataVolume reports whether preflight may run write checks on a volume. A hostPath volume may be a device or
// system directory.
func isWritableDataVolume(v *corev1.Volume) bool {
	switch {
	case v.HostPath != nil, v.CSI != nil, v.Image != nil:
		return false
	case v.ConfigMap != nil, v.Secret != nil, v.Projected != nil, v.DownwardAPI != nil:
		return false
	case v.PersistentVolumeClaim != nil:
		return !v.PersistentVolumeClaim.ReadOnly
	case v.NFS != nil:
		return !v.NFS.ReadOnly
	}
	return true
}
