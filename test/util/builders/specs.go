package builders

import (
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// PlainSpec returns a runtime spec without an ML policy. It has one replicated job "node", labeled as the
// trainer, with one container "node".
func PlainSpec() trainer.TrainingRuntimeSpec {
	return newRuntimeSpec(nil, ReplicatedJob("node", trainer.StepTrainer, "node"))
}

// TorchSpec returns PlainSpec with a PyTorch policy for two training pods.
func TorchSpec() trainer.TrainingRuntimeSpec {
	spec := PlainSpec()
	spec.MLPolicy = &trainer.MLPolicy{
		NumNodes:       new(int32(2)),
		MLPolicySource: trainer.MLPolicySource{Torch: &trainer.TorchMLPolicySource{}},
	}
	return spec
}

// InitializerSpec returns TorchSpec with dataset and model initializers that run before the trainer.
// All pods mount the volume "initializer".
func InitializerSpec() trainer.TrainingRuntimeSpec {
	spec := TorchSpec()
	node := spec.Template.Spec.ReplicatedJobs[0]
	spec.Template.Spec.ReplicatedJobs = nil
	for _, step := range []string{trainer.StepDatasetInitializer, trainer.StepModelInitializer} {
		spec.Template.Spec.ReplicatedJobs = append(spec.Template.Spec.ReplicatedJobs, ReplicatedJob(step, step, step))
		node.DependsOn = append(node.DependsOn, jobset.DependsOn{Name: step, Status: jobset.DependencyComplete})
	}
	spec.Template.Spec.ReplicatedJobs = append(spec.Template.Spec.ReplicatedJobs, node)
	for i := range spec.Template.Spec.ReplicatedJobs {
		pod := &spec.Template.Spec.ReplicatedJobs[i].Template.Spec.Template.Spec
		pod.Volumes = []corev1.Volume{{Name: "initializer", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}}}
		pod.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "initializer", MountPath: "/workspace"}}
	}
	return spec
}

// MPISpec returns an OpenMPI runtime spec for two training pods. The replicated job "launcher" is labeled
// as the trainer, and "node" is unlabeled and runs sshd.
func MPISpec() trainer.TrainingRuntimeSpec {
	workers := ReplicatedJob("node", "", "node")
	workers.Template.Spec.Template.Spec.Containers[0].Command = []string{"/usr/sbin/sshd", "-De"}
	return newRuntimeSpec(&trainer.MLPolicy{
		NumNodes: new(int32(2)),
		MLPolicySource: trainer.MLPolicySource{MPI: &trainer.MPIMLPolicySource{
			NumProcPerNode:    new(int32(1)),
			MPIImplementation: new(trainer.MPIImplementationOpenMPI),
			SSHAuthMountPath:  new("/root/.ssh"),
			RunLauncherAsNode: new(false),
		}},
	}, ReplicatedJob("launcher", trainer.StepTrainer, "node"), workers)
}

// ReplicatedJob returns a replicated job with one replica, one pod and the given containers. If step is not
// empty, it is the value of the ancestor step label.
func ReplicatedJob(name, step string, containers ...string) jobset.ReplicatedJob {
	job := jobset.ReplicatedJob{Name: name, GroupName: "default", Replicas: 1, Template: batchv1.JobTemplateSpec{}}
	if step != "" {
		job.Template.Labels = map[string]string{trainer.LabelAncestorStep: step}
	}
	pod := &job.Template.Spec.Template.Spec
	pod.RestartPolicy = corev1.RestartPolicyNever
	for _, container := range containers {
		pod.Containers = append(pod.Containers, corev1.Container{Name: container, Image: container + ":test"})
	}
	return job
}

func newRuntimeSpec(policy *trainer.MLPolicy, jobs ...jobset.ReplicatedJob) trainer.TrainingRuntimeSpec {
	return trainer.TrainingRuntimeSpec{
		MLPolicy: policy,
		Template: trainer.JobSetTemplateSpec{Spec: jobset.JobSetSpec{ReplicatedJobs: jobs}},
	}
}

// WithLongArguments adds a container with count arguments of 60 kB each to the first replicated job.
func WithLongArguments(spec trainer.TrainingRuntimeSpec, count int) trainer.TrainingRuntimeSpec {
	pod := &spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec
	pod.Containers = append(pod.Containers, corev1.Container{Name: "more", Image: "more", Args: LongArguments(count)})
	return spec
}

// LongArguments returns count arguments of 60 kB each.
func LongArguments(count int) []string {
	return slices.Repeat([]string{strings.Repeat("x", 60_000)}, count)
}
