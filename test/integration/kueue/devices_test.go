package kueue

import (
	"fmt"
	"os"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/version"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/render/gang"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

func withPodPatch(pod trainer.PodSpecPatch) builders.TrainJobOption {
	return builders.Patches(builders.PodPatch("example.com/me", "node", pod))
}

// Kueue before 0.21 is not aware of some runtime patch fields, or of multiple replicas of the trainer job.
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
	completeTrainJob(t, namespace, "a")
}

// The Workload covers what the pods request, or admission says why not.
func TestReservedQuota(t *testing.T) {
	t.Parallel()
	const (
		oneGPU      = `resourcesPerNode: {limits: {nvidia.com/gpu: 1}}`
		twoGPUNodes = `{trainer: {numNodes: 2, ` + oneGPU + `}}`
	)
	patch := func(pod string) string {
		return `{runtimePatches: [{manager: example.com/me, trainingRuntimeSpec: {template: {spec: {replicatedJobs: [
			{name: node, template: {spec: {template: {spec: ` + pod + `}}}}]}}}}]}`
	}
	edit := func(spec trainer.TrainingRuntimeSpec, changes ...func(*trainer.TrainingRuntimeSpec)) trainer.TrainingRuntimeSpec {
		for _, change := range changes {
			change(&spec)
		}
		return spec
	}
	launcherTrains := func(spec *trainer.TrainingRuntimeSpec) { spec.MLPolicy.MPI.RunLauncherAsNode = new(true) }
	labelWorkers := func(spec *trainer.TrainingRuntimeSpec) {
		spec.Template.Spec.ReplicatedJobs[1].Template.Labels = spec.Template.Spec.ReplicatedJobs[0].Template.Labels
	}
	limits := func(spec *trainer.TrainingRuntimeSpec) {
		podSpec(spec, "node").Containers[0].Resources.Limits = corev1.ResourceList{"nvidia.com/gpu": *newQuantity(1), "memory": resource.MustParse("2Gi")}
	}
	requestLimits := func(spec *trainer.TrainingRuntimeSpec) {
		resources := &podSpec(spec, "node").Containers[0].Resources
		resources.Requests = resources.Limits
	}
	fourWorkers := func(spec *trainer.TrainingRuntimeSpec) {
		spec.Template.Spec.ReplicatedJobs[1].Template.Spec.Parallelism = new(int32(4))
	}
	twoReplicas := func(spec *trainer.TrainingRuntimeSpec) { spec.Template.Spec.ReplicatedJobs[0].Replicas = 2 }

	for name, tc := range map[string]struct {
		runtime       trainer.TrainingRuntimeSpec
		spec, wantErr string
		needsNewKueue bool
	}{
		"MPI launcher that trains":    {runtime: edit(builders.MPISpec(), launcherTrains), spec: twoGPUNodes},
		"idle MPI launcher":           {runtime: builders.MPISpec(), spec: twoGPUNodes, needsNewKueue: true},
		"labeled MPI workers":         {runtime: edit(builders.MPISpec(), labelWorkers), spec: twoGPUNodes},
		"MPI workers in the template": {runtime: edit(builders.MPISpec(), fourWorkers, limits), spec: `{}`},
		"MPI workers in the TrainJob": {runtime: edit(builders.MPISpec(), limits), spec: `{trainer: {numNodes: 4}}`},
		"MPI workers in the mlPolicy": {runtime: edit(builders.MPISpec(), limits), spec: `{}`, wantErr: "numNodes: Forbidden: the pods request"},
		"request above the limit": {
			runtime: edit(builders.TorchSpec(), limits), spec: `{trainer: {resourcesPerNode: {requests: {memory: 8Gi}}}}`,
			wantErr: "set both the request and the limit",
		},
		"limit below the request": {
			runtime: withCPU(builders.TorchSpec(), "1"), spec: `{trainer: {resourcesPerNode: {limits: {cpu: 500m}}}}`,
			wantErr: "set both the request and the limit",
		},
		"limit of a device that the runtime requests": {
			runtime: edit(builders.TorchSpec(), limits, requestLimits), spec: `{trainer: {resourcesPerNode: {limits: {nvidia.com/gpu: 2}}}}`,
			wantErr: "the pods request 4 nvidia.com/gpu, but Kueue would reserve 2",
		},
		"no mlPolicy": {
			runtime: builders.PlainSpec(), spec: `{trainer: {` + oneGPU + `}}`, wantErr: "or set its mlPolicy.numNodes",
		},
		"request and limit": {
			runtime: edit(builders.TorchSpec(), limits), needsNewKueue: true,
			spec: `{trainer: {resourcesPerNode: {requests: {memory: 8Gi}, limits: {memory: 8Gi}}}}`,
		},
		"resources in a patch": {
			runtime: builders.TorchSpec(), spec: patch(`{containers: [{name: node, resources: {limits: {nvidia.com/gpu: 1}}}]}`), needsNewKueue: true,
		},
		"claims in a patch": {
			runtime: builders.TorchSpec(), spec: patch(`{resourceClaims: [{name: gpus, resourceClaimTemplateName: t}]}`), needsNewKueue: true,
		},
		"claims per node": {
			runtime: builders.TorchSpec(), spec: `{trainer: {resourceClaimsPerNode: [{name: gpus, resourceClaimTemplateName: t}]}}`,
			wantErr: "resourceClaimsPerNode: Forbidden",
		},
		"replicas": {
			runtime: edit(builders.PlainSpec(), twoReplicas, limits), spec: `{}`, needsNewKueue: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			namespace := env.Namespace(t)
			runtime := env.NewRuntime(t, namespace, tc.runtime)
			job := builders.TrainJob("a", builders.Runtime(trainer.TrainingRuntimeKind, runtime.Name), harness.WithQueueName)
			job.Namespace, job.UID = namespace, ""
			harness.Must(t, yaml.UnmarshalStrict([]byte(tc.spec), &job.Spec))

			// Kueue's webhook rejects the TrainJob until it has cached the runtime.
			client, warned := newWarnedClient(t)
			harness.Eventually(t, harness.Timeout, func() string {
				_, err := client.TrainerV1alpha1().TrainJobs(namespace).Create(t.Context(), job, metav1.CreateOptions{})
				if (err == nil) != (tc.wantErr == "") || err != nil && !strings.Contains(err.Error(), tc.wantErr) {
					return fmt.Sprintf("got error %v, want %q", err, tc.wantErr)
				}
				return ""
			})
			if got := strings.Contains(warned.String(), "Kueue 0.21 or later is required"); tc.wantErr == "" && got != tc.needsNewKueue {
				t.Errorf("got warnings %q, want one about Kueue's version: %t", warned, tc.needsNewKueue)
			}
			if tc.wantErr == "" && (!tc.needsNewKueue || hasReferenceKueue()) {
				expectWorkloadToCoverPods(t, job, runtime.Spec)
			}
		})
	}
}

// hasReferenceKueue reports whether the cluster runs Kueue 0.21 or later, instead of the pinned version.
func hasReferenceKueue() bool {
	selected, err := version.ParseSemantic(os.Getenv(cluster.KueueEnv))
	return err == nil && selected.AtLeast(version.MajorMinor(0, 21))
}

func expectWorkloadToCoverPods(t *testing.T, job *trainer.TrainJob, runtime trainer.TrainingRuntimeSpec) {
	t.Helper()
	add := func(total map[string]int64, pod *corev1.PodSpec, count int32) {
		total["pods"] += int64(count)
		total["claims"] += int64(count) * int64(len(pod.ResourceClaims))
		for name, quantity := range gang.PodRequests(pod) {
			total[string(name)] += int64(count) * quantity.Value()
		}
	}

	objects, err := render.Render(job, render.Runtime{Spec: runtime})
	harness.Must(t, err)
	requested, reserved := map[string]int64{}, map[string]int64{}
	for _, rjob := range objects.JobSet.Spec.ReplicatedJobs {
		add(requested, &rjob.Template.Spec.Template.Spec, trainjob.PodCount(&rjob))
	}

	var created *workload
	harness.Eventually(t, 2*harness.Timeout, func() string {
		if created = getWorkload(t, job.Namespace, job.Name); created == nil {
			return "the TrainJob has no Workload"
		}
		return ""
	})
	for _, set := range created.Spec.PodSets {
		add(reserved, &set.Template.Spec, set.Count)
	}

	t.Logf("The pods request %v, and the Workload has %v", requested, reserved)
	for name, want := range requested {
		if reserved[name] < want {
			t.Errorf("the Workload has too few %s", name)
		}
	}
}
