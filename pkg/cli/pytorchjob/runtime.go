package pytorchjob

import (
	"fmt"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"k8s.io/apimachinery/pkg/util/validation/field"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/artifacts"
)

// The bundled runtimes on which a converted PyTorchJob is based.
const (
	staticRuntime  = "torch-distributed"
	elasticRuntime = "torch-elastic"
)

const sharedMemoryPath = "/dev/shm"

// maxTrainerItems is the CRD's limit for the command, args and env of spec.trainer. A runtime has none.
const maxTrainerItems = 128

// loadBundledRuntime returns a new copy of the bundled runtime for a PyTorchJob.
func loadBundledRuntime(source *pyTorchJob) (*trainer.TrainingRuntime, error) {
	name := staticRuntime
	if source.Spec.ElasticPolicy != nil {
		name = elasticRuntime
	}

	data, err := artifacts.Runtimes.ReadFile("runtimes/" + name + ".yaml")
	if err != nil {
		return nil, err
	}

	bundled := &trainer.TrainingRuntime{}
	if err := yaml.UnmarshalStrict(data, bundled); err != nil {
		return nil, fmt.Errorf("failed to decode the bundled runtime %s: %w", name, err)
	}

	return bundled, nil
}

// moveSettingsToTrainJob moves the settings that spec.trainer can hold out of the only pod
// template. The image also stays in the template, because the Kubeflow SDK cannot list a TrainJob
// whose runtime has none.
func (c *converter) moveSettingsToTrainJob() {
	node := c.groups[0].node()
	settings := c.Job.Spec.Trainer
	settings.Image = new(node.Image)

	if len(node.Command) <= maxTrainerItems && len(node.Args) <= maxTrainerItems {
		settings.Command = node.Command
		settings.Args = node.Args
		node.Command = nil
		node.Args = nil
	}
	if len(node.Env) <= maxTrainerItems {
		settings.Env = node.Env
		node.Env = nil
	}

	if len(node.Resources.Claims) == 0 && len(node.Resources.Requests)+len(node.Resources.Limits) > 0 {
		settings.ResourcesPerNode = new(node.Resources)
		node.Resources = corev1.ResourceRequirements{}
	}
}

// buildReplicatedJobs replaces the bundled runtime's replicated job with a copy for each group.
func (c *converter) buildReplicatedJobs() {
	spec := &c.Runtime.Spec.Template.Spec

	var rjobs []jobset.ReplicatedJob
	for _, group := range c.groups {
		rjob := spec.ReplicatedJobs[0].DeepCopy()
		job := &rjob.Template.Spec
		if err := mergeTemplate(&job.Template, &group.template); err != nil {
			c.errs = append(c.errs, field.Invalid(group.path, field.OmitValueType{}, err.Error()))
		}
		if job.BackoffLimitPerIndex != nil {
			job.BackoffLimitPerIndex = c.Job.Spec.BackoffLimit
		}

		if !c.isUniform() {
			rjob.Name = group.name
			rjob.Replicas = group.replicas
			job.Parallelism = new(int32(1))
			job.Completions = new(int32(1))

			// Neither is the trainer job, which would have to run all nodes. The Kubeflow SDK
			// requires the label, with any value.
			rjob.Template.Labels[trainer.LabelAncestorStep] = group.name
		}

		rjobs = append(rjobs, *rjob)
	}

	spec.ReplicatedJobs = rjobs
}

// mergeTemplate merges a PyTorchJob's pod template into the bundled one. The PyTorchJob's settings
// take precedence.
func mergeTemplate(bundled, own *corev1.PodTemplateSpec) error {
	removeConflictingVolumes(&bundled.Spec, &own.Spec)

	// A strategic merge replaces the list of tolerations.
	tolerations := slices.Clone(own.Spec.Tolerations)
	for _, added := range bundled.Spec.Tolerations {
		overrides := func(t corev1.Toleration) bool {
			sameKey := t.Key == "" || t.Key == added.Key
			sameEffect := t.Effect == "" || t.Effect == added.Effect
			return sameKey && sameEffect
		}
		if !slices.ContainsFunc(own.Spec.Tolerations, overrides) {
			tolerations = append(tolerations, added)
		}
	}

	merged, err := strategicpatch.StrategicMergeMapPatch(toUnstructured(bundled), toUnstructured(own), bundled)
	if err != nil {
		return err
	}

	*bundled = corev1.PodTemplateSpec{}
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(merged, bundled); err != nil {
		return err
	}

	bundled.Spec.Tolerations = tolerations
	return nil
}

// removeConflictingVolumes removes the bundled volumes whose name or path the PyTorchJob uses.
func removeConflictingVolumes(bundled, own *corev1.PodSpec) {
	node := &bundled.Containers[0]
	for _, mount := range slices.Clone(node.VolumeMounts) {
		sameName := func(volume corev1.Volume) bool { return volume.Name == mount.Name }
		coversPath := func(other corev1.VolumeMount) bool {
			dir := path.Clean(other.MountPath)
			return dir == mount.MountPath || dir == path.Dir(mount.MountPath)
		}
		isMounted := slices.ContainsFunc(own.Containers, func(container corev1.Container) bool {
			return slices.ContainsFunc(container.VolumeMounts, coversPath)
		})

		// A volume would hide the shared memory of the host or of the pod's other containers.
		sharesMemory := own.HostIPC || len(own.Containers) > 1
		hidesMemory := sharesMemory && mount.MountPath == sharedMemoryPath

		if isMounted || hidesMemory || slices.ContainsFunc(own.Volumes, sameName) {
			bundled.Volumes = slices.DeleteFunc(bundled.Volumes, sameName)
			node.VolumeMounts = slices.DeleteFunc(node.VolumeMounts, func(other corev1.VolumeMount) bool { return other.Name == mount.Name })
		}
	}
}

// useSharedRuntimeIfPossible drops the runtime if the PyTorchJob adds nothing to the bundled one.
func (c *converter) useSharedRuntimeIfPossible() {
	group := c.groups[0]
	node := corev1.Container{Name: trainer.ContainerNode, Image: group.node().Image}
	empty := corev1.PodTemplateSpec{Spec: corev1.PodSpec{Containers: []corev1.Container{node}}}
	hasPolicy := c.source.Spec.ElasticPolicy != nil || c.Runtime.Spec.PodGroupPolicy != nil || c.completesWithMaster()
	if !c.isUniform() || hasPolicy || !equality.Semantic.DeepEqual(group.template, empty) {
		return
	}

	c.Runtime = nil
	c.Job.Spec.RuntimeRef = trainer.RuntimeRef{Name: staticRuntime}
	c.warn(group.path, "the TrainJob requires ClusterTrainingRuntime %s, and gets any pod settings that an administrator has added to it",
		staticRuntime)
}
