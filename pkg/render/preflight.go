package render

import (
	"cmp"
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
	preflightConfigMapSuffix = "-preflight"
	reschedulesKey           = "reschedules"
	nodesKey                 = "nodes"
)

// PreflightConfigMap returns the ConfigMap that passes status.preflight.reschedules and an elastic TrainJob's number
// of nodes to new pods. The counts cannot be stored in the pod template, because the template is immutable.
func PreflightConfigMap(job *trainer.TrainJob, nodes int32) *corev1.ConfigMap {
	return newConfigMap(job, job.Name+preflightConfigMapSuffix, map[string]string{
		reschedulesKey: fmt.Sprint(ptr.Deref(job.Status.Preflight, trainer.PreflightStatus{}).Reschedules),
		nodesKey:       fmt.Sprint(nodes),
	})
}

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
	if check == nil || node == nil || check.RestartPolicy != nil && *check.RestartPolicy == corev1.ContainerRestartPolicyAlways {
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

	pod.Affinity = cmp.Or(pod.Affinity, &corev1.Affinity{})
	affinity := cmp.Or(pod.Affinity.NodeAffinity, &corev1.NodeAffinity{})
	required := cmp.Or(affinity.RequiredDuringSchedulingIgnoredDuringExecution,
		&corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{}}})
	pod.Affinity.NodeAffinity, affinity.RequiredDuringSchedulingIgnoredDuringExecution = affinity, required
	for i := range required.NodeSelectorTerms { // The terms are ORed, so add the requirements to every term.
		term := &required.NodeSelectorTerms[i]
		term.MatchExpressions = append(term.MatchExpressions,
			corev1.NodeSelectorRequirement{Key: trainer.LabelQuarantined, Operator: corev1.NodeSelectorOpDoesNotExist},
			corev1.NodeSelectorRequirement{Key: fmt.Sprintf(trainer.LabelExcludedFormat, job.UID), Operator: corev1.NodeSelectorOpDoesNotExist})
	}
	return nil
}

// preflightEnv returns the environment variables that pass the training container's configuration to the preflight checks.
func preflightEnv(job *trainer.TrainJob, pod *corev1.PodSpec, node *corev1.Container) []corev1.EnvVar {
	// Run write checks only on data volumes. A hostPath volume may be a device or system directory.
	writable := map[string]bool{}
	for _, v := range pod.Volumes {
		writable[v.Name] = v.HostPath == nil && v.ConfigMap == nil && v.Secret == nil && v.Projected == nil && v.DownwardAPI == nil &&
			v.Image == nil && v.CSI == nil && (v.PersistentVolumeClaim == nil || !v.PersistentVolumeClaim.ReadOnly) && (v.NFS == nil || !v.NFS.ReadOnly)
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
	fromConfigMap := func(key string) *corev1.EnvVarSource {
		return &corev1.EnvVarSource{ConfigMapKeyRef: &corev1.ConfigMapKeySelector{
			LocalObjectReference: corev1.LocalObjectReference{Name: job.Name + preflightConfigMapSuffix},
			Key:                  key,
			Optional:             new(true),
		}}
	}
	env := []corev1.EnvVar{
		{Name: "PREFLIGHT_MOUNTS", Value: strings.Join(mounts, ",")},
		{Name: "PREFLIGHT_TRAINJOB_UID", Value: string(job.UID)},
		{Name: "PREFLIGHT_RESCHEDULES", ValueFrom: fromConfigMap(reschedulesKey)},
		{Name: "PREFLIGHT_NUM_NODES", ValueFrom: fromConfigMap(nodesKey)},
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
