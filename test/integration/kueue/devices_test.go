package kueue

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

func withPodPatch(pod trainer.PodSpecPatch) builders.TrainJobOption {
	return builders.Patches(builders.PodPatch("example.com/me", "node", pod))
}

// Kueue is not aware of resource claims, some runtime patch fields, or multiple replicas of the trainer's replicated job.
func TestFieldsUnknownToKueue(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	spec := withCPU(harness.WithHeldPods(builders.TorchSpec()), "500m")
	spec.Template.Spec.ReplicatedJobs[0].Replicas = 2
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.SchedulerName = "not-installed"
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Command = []string{"train"}
	env.NewRuntime(t, namespace, spec)

	createQueuedTrainJob(t, namespace, "a", builders.Trainer(trainer.Trainer{NumNodes: new(int32(4))}),
		withPodPatch(trainer.PodSpecPatch{SchedulerName: new(corev1.DefaultSchedulerName), TerminationGracePeriodSeconds: new(int64(7))}))
	waitForRunningInPool(t, namespace, "a", "spot", 4)
	if pod := env.ListActivePods(t, namespace, "a", "node")[0]; *pod.Spec.TerminationGracePeriodSeconds != 7 {
		t.Errorf("got a grace period of %d seconds, want 7 from the patch", *pod.Spec.TerminationGracePeriodSeconds)
	}
	if podSets := getWorkload(t, namespace, "a").Spec.PodSets; len(podSets) != 1 || podSets[0].Count != 4 {
		t.Errorf("got pod sets %+v, want one pod set with count 4", podSets)
	}

	limits := &corev1.ResourceRequirements{Limits: corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("8")}}
	for field, option := range map[string]builders.TrainJobOption{
		"resourceClaimsPerNode": builders.Trainer(trainer.Trainer{
			ResourceClaimsPerNode: []trainer.TrainerResourceClaim{{Name: "gpus", ResourceClaimTemplateName: "t"}},
		}),
		"resourceClaims": withPodPatch(trainer.PodSpecPatch{
			ResourceClaims: []corev1.PodResourceClaim{{Name: "gpus", ResourceClaimTemplateName: new("t")}},
		}),
		"resources": withPodPatch(trainer.PodSpecPatch{Containers: []trainer.ContainerPatch{{Name: "node", Resources: limits}}}),
	} {
		job := builders.TrainJob("b", option)
		job.ObjectMeta, job.Spec.RuntimeRef = metav1.ObjectMeta{Name: "b"}, env.TrainJob(t, namespace, "a").Spec.RuntimeRef
		client, dryRun := env.Trainer.TrainerV1alpha1().TrainJobs(namespace), metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}
		if _, err := client.Create(t.Context(), job, dryRun); err != nil {
			t.Errorf("failed to create a TrainJob with %s and no queue label: %v", field, err)
		}
		harness.WithQueueName(job)
		if _, err := client.Create(t.Context(), job, dryRun); err == nil || !strings.Contains(err.Error(), field+": Forbidden: may not be set when Kueue") {
			t.Errorf("got error %v, want %s to be rejected", err, field)
		}
	}
	completeTrainJob(t, namespace, "a")
}

// The webhook rejects MPI TrainJobs for which Kueue would reserve too little quota.
func TestMPIQuota(t *testing.T) {
	t.Parallel()
	gpu := &corev1.ResourceRequirements{Limits: corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("1")}}
	gpusOnlyInWorkers := func(spec *trainer.TrainingRuntimeSpec) {
		spec.MLPolicy.NumNodes = new(int32(4))
		trainjob.FindNodeContainer(&spec.Template.Spec, "node").Resources = *gpu
	}
	labelWorkers := func(spec *trainer.TrainingRuntimeSpec) {
		spec.Template.Spec.ReplicatedJobs[1].Template.Labels = spec.Template.Spec.ReplicatedJobs[0].Template.Labels
	}
	fourWorkers := func(spec *trainer.TrainingRuntimeSpec) {
		spec.Template.Spec.ReplicatedJobs[1].Template.Spec.Parallelism = new(int32(4))
	}

	for name, tc := range map[string]struct {
		launcherIsNode bool
		change         func(*trainer.TrainingRuntimeSpec)
		trainer        trainer.Trainer
		wantErr        string
		wantWorkers    int32
	}{
		"resources with runLauncherAsNode": {launcherIsNode: true, trainer: trainer.Trainer{ResourcesPerNode: gpu}, wantWorkers: 1},
		"resources without runLauncherAsNode": {
			trainer: trainer.Trainer{NumNodes: new(int32(2)), ResourcesPerNode: gpu},
			wantErr: "spec.trainer.resourcesPerNode: Forbidden",
		},
		"numNodes in the TrainJob": {trainer: trainer.Trainer{NumNodes: new(int32(2))}, wantWorkers: 2},
		"numNodes in the runtime":  {wantErr: "spec.trainer.numNodes: Required"},
		"workers in the template":  {change: fourWorkers, wantWorkers: 4},
		"labeled workers":          {change: labelWorkers, trainer: trainer.Trainer{ResourcesPerNode: gpu}, wantWorkers: 2},
		"launcher without GPUs":    {launcherIsNode: true, change: gpusOnlyInWorkers, wantErr: "spec.trainer.numNodes: Required"},
		"launcher without GPUs, and numNodes in the TrainJob": {
			launcherIsNode: true,
			change:         gpusOnlyInWorkers,
			trainer:        trainer.Trainer{NumNodes: new(int32(4))},
			wantWorkers:    3,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			namespace, spec := env.Namespace(t), builders.MPISpec()
			spec.MLPolicy.MPI.RunLauncherAsNode = &tc.launcherIsNode
			if tc.change != nil {
				tc.change(&spec)
			}
			hasGPUs := tc.trainer.ResourcesPerNode != nil || trainjob.FindNodeContainer(&spec.Template.Spec, "node").Resources.Limits != nil
			env.NewNamedRuntime(t, namespace, "mpi", spec)
			job := builders.TrainJob("a", builders.Runtime(trainer.TrainingRuntimeKind, "mpi"), builders.Trainer(tc.trainer))
			job.ObjectMeta = metav1.ObjectMeta{Name: "a"}
			harness.WithQueueName(job)
			// Kueue's webhook rejects the TrainJob until it has cached the runtime.
			harness.Eventually(t, harness.Timeout, func() string {
				_, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Create(t.Context(), job, metav1.CreateOptions{})
				if (err == nil) != (tc.wantErr == "") || err != nil && !strings.Contains(err.Error(), tc.wantErr) {
					return fmt.Sprintf("got error %v, want %q", err, tc.wantErr)
				}
				return ""
			})
			if tc.wantErr != "" {
				return
			}
			harness.Eventually(t, 2*harness.Timeout, func() string {
				workload := getWorkload(t, namespace, "a")
				if workload == nil {
					return "the TrainJob has no Workload"
				}
				workers := workload.Spec.PodSets[1]
				limits := workers.Template.Spec.Containers[0].Resources.Limits
				if workers.Count != tc.wantWorkers || hasGPUs != (len(limits) > 0) {
					return fmt.Sprintf("unexpected worker pod set: count %d, limits %v", workers.Count, limits)
				}
				return ""
			})
		})
	}
}
