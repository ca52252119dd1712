package main

import (
	"context"
	"fmt"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
)

// runtimeNames lists the runtimes that are assigned to TrainJobs in round-robin order.
var runtimeNames = []string{"bench-a", "bench-b", "bench-c"}

const (
	jobNodes     = 2
	gpusPerNode  = 8
	datasetClaim = "datasets"
	jobImage     = "registry.example.com/team/training:2026.11"
)

// newRuntime returns a runtime of realistic size.
func newRuntime(name string) *trainer.ClusterTrainingRuntime {
	spec := builders.TorchSpec()
	template := &spec.Template.Spec.ReplicatedJobs[0].Template
	template.Spec.BackoffLimit = new(int32(3))
	pod := &template.Spec.Template
	pod.Labels = map[string]string{"app.kubernetes.io/part-of": "training", "team": name}
	pod.Annotations = map[string]string{"cluster-autoscaler.kubernetes.io/safe-to-evict": "false"}
	pod.Spec.PriorityClassName = "batch-training"
	pod.Spec.NodeSelector = map[string]string{"accelerator": "h200"}
	pod.Spec.Tolerations = []corev1.Toleration{{Key: "nvidia.com/gpu", Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule}}
	pod.Spec.Volumes = []corev1.Volume{
		{Name: "shm", VolumeSource: corev1.VolumeSource{
			EmptyDir: &corev1.EmptyDirVolumeSource{Medium: corev1.StorageMediumMemory, SizeLimit: new(resource.MustParse("32Gi"))},
		}},
		{Name: "data", VolumeSource: corev1.VolumeSource{
			PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: datasetClaim, ReadOnly: true},
		}},
	}
	node := &pod.Spec.Containers[0]
	node.Env = []corev1.EnvVar{
		{Name: "NCCL_DEBUG", Value: "WARN"}, {Name: "NCCL_IB_DISABLE", Value: "0"}, {Name: "HF_HOME", Value: "/data/huggingface"},
		{Name: "POD_IP", ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: "status.podIP"}}},
	}
	node.VolumeMounts = []corev1.VolumeMount{{Name: "shm", MountPath: "/dev/shm"}, {Name: "data", MountPath: "/data", ReadOnly: true}}
	node.Resources = corev1.ResourceRequirements{Requests: corev1.ResourceList{
		corev1.ResourceCPU: resource.MustParse("8"), corev1.ResourceMemory: resource.MustParse("64Gi"),
	}}
	return builders.ClusterTrainingRuntime(name, spec)
}

func (env *environment) createRuntimes(ctx context.Context) error {
	for _, name := range runtimeNames {
		_, err := env.trainer.TrainerV1alpha1().ClusterTrainingRuntimes().Create(ctx, newRuntime(name), metav1.CreateOptions{})
		if err != nil {
			return fmt.Errorf("failed to create runtime %s: %w", name, err)
		}
	}
	return nil
}

// jobName returns the name of the i-th TrainJob. The index is zero-padded to six digits, so that names with the same
// prefix have the same length.
func jobName(prefix string, i int) string { return fmt.Sprintf("%s-%06d", prefix, i) }

// newTrainJob returns the i-th TrainJob in a namespace, as if created with kubectl apply.
func newTrainJob(namespace, prefix string, i int) *trainer.TrainJob {
	job := &trainer.TrainJob{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: namespace, Name: jobName(prefix, i),
			Labels:      map[string]string{"team": "vision", "experiment": fmt.Sprintf("sweep-%03d", i/100)},
			Annotations: map[string]string{},
		},
		Spec: trainer.TrainJobSpec{
			RuntimeRef: trainer.RuntimeRef{Name: runtimeNames[i%len(runtimeNames)]},
			Trainer: &trainer.Trainer{
				Image: new(jobImage), Command: []string{"torchrun", "train.py"},
				Args:     []string{"--epochs=10", "--batch-size=256", fmt.Sprintf("--seed=%d", i)},
				Env:      []corev1.EnvVar{{Name: "WANDB_MODE", Value: "offline"}, {Name: "LEARNING_RATE", Value: "0.0003"}},
				NumNodes: new(int32(jobNodes)),
				ResourcesPerNode: &corev1.ResourceRequirements{Limits: corev1.ResourceList{
					"nvidia.com/gpu": *resource.NewQuantity(gpusPerNode, resource.DecimalSI), corev1.ResourceMemory: resource.MustParse("512Gi"),
				}},
			},
		},
	}
	// The annotation that kubectl apply adds roughly doubles the size of the object.
	job.Annotations[corev1.LastAppliedConfigAnnotation] = fmt.Sprintf(
		`{"apiVersion":"trainer.kubeflow.org/v1alpha1","kind":"TrainJob",`+
			`"metadata":{"annotations":{},"labels":{"experiment":"sweep-%03d","team":"vision"},"name":%q,"namespace":%q},`+
			`"spec":{"runtimeRef":{"name":%q},"trainer":{"args":["--epochs=10","--batch-size=256","--seed=%d"],`+
			`"command":["torchrun","train.py"],"image":%q,"numNodes":%d,"resourcesPerNode":{"limits":{"memory":"512Gi","nvidia.com/gpu":"8"}}}}}`,
		i/100, job.Name, namespace, job.Spec.RuntimeRef.Name, i, jobImage, jobNodes)
	return job
}

// newTrainJobs returns n sequentially named TrainJobs in a namespace.
func newTrainJobs(namespace, prefix string, n int) []*trainer.TrainJob {
	jobs := make([]*trainer.TrainJob, n)
	for i := range jobs {
		jobs[i] = newTrainJob(namespace, prefix, i)
	}
	return jobs
}

// create creates TrainJobs concurrently and records when each request started.
func (env *environment) create(ctx context.Context, jobs []*trainer.TrainJob) error {
	return env.parallelize(ctx, len(jobs), func(ctx context.Context, i int) error { return env.createTrainJob(ctx, jobs[i]) })
}

func (env *environment) createTrainJob(ctx context.Context, job *trainer.TrainJob) error {
	env.observer.recordCreateStart(job)
	_, err := env.trainer.TrainerV1alpha1().TrainJobs(job.Namespace).Create(ctx, job, metav1.CreateOptions{})
	return err
}

// parallelize calls fn for each index in [0, n), with one worker per client. It stops at the first error.
func (env *environment) parallelize(ctx context.Context, n int, fn func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	next := make(chan int)
	var wg sync.WaitGroup
	for range env.bench.options.clients {
		wg.Go(func() {
			for i := range next {
				if err := fn(ctx, i); err != nil {
					cancel(err)
				}
			}
		})
	}
	for i := 0; i < n && ctx.Err() == nil; i++ {
		next <- i
	}
	close(next)
	wg.Wait()
	return context.Cause(ctx)
}
