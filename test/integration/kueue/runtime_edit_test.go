package kueue

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/generated/clientset/versioned"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

type warnings []string

func (w *warnings) HandleWarningHeaderWithContext(_ context.Context, _ int, _, text string) {
	*w = append(*w, text)
}

func (w *warnings) String() string {
	return strings.Join(*w, "\n")
}

// newWarnedClient returns a client that collects its warnings.
func newWarnedClient(t *testing.T) (versioned.Interface, *warnings) {
	t.Helper()
	got := new(warnings)
	config := env.Cluster.RESTConfig()
	config.WarningHandlerWithContext = got
	client, err := versioned.NewForConfig(config)
	harness.Must(t, err)
	return client, got
}

// updateRuntime updates a runtime, and returns the warnings.
func updateRuntime(t *testing.T, runtime *trainer.TrainingRuntime, options metav1.UpdateOptions) string {
	t.Helper()
	client, got := newWarnedClient(t)
	_, err := client.TrainerV1alpha1().TrainingRuntimes(runtime.Namespace).Update(t.Context(), runtime, options)
	harness.Must(t, err)
	return got.String()
}

func podSpec(spec *trainer.TrainingRuntimeSpec, rjob string) *corev1.PodSpec {
	return &trainjob.FindReplicatedJob(&spec.Template.Spec, rjob).Template.Spec.Template.Spec
}

// waitForKueueToCompare returns once Kueue has compared TrainJob "a" with the current runtime. Kueue updates the priority of a
// Workload only after it has found that the Workload matches, or has replaced it.
func waitForKueueToCompare(t *testing.T, namespace string) {
	t.Helper()
	class := namespace + "-high"
	env.CreateKueueObject(t, "workloadpriorityclasses", "", `{kind: WorkloadPriorityClass, metadata: {name: `+class+`}, value: 2}`)
	_, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Patch(t.Context(), "a", types.MergePatchType,
		fmt.Appendf(nil, `{"metadata":{"labels":{"kueue.x-k8s.io/priority-class":%q}}}`, class), metav1.PatchOptions{})
	harness.Must(t, err)
	harness.Eventually(t, 2*harness.Timeout, func() string {
		if w := getWorkload(t, namespace, "a"); w == nil || w.Spec.Priority != 2 {
			triggerReconcile(t, namespace, "a")
			return "Kueue has not updated the priority of the Workload"
		}
		return ""
	})
}

// Kueue requeues no TrainJob after an update without a warning.
func TestRuntimeEdit(t *testing.T) {
	t.Parallel()
	setImage := func(rjob string) func(*trainer.TrainingRuntimeSpec) {
		return func(spec *trainer.TrainingRuntimeSpec) {
			podSpec(spec, rjob).Containers[0].Image = "example.com/new:v2"
		}
	}
	twoNodes := &trainer.Trainer{NumNodes: new(int32(2))}
	withPreflight := builders.TorchSpec()
	withPreflight.Template.Annotations = map[string]string{trainer.AnnotationPreflightInherit: "true"}
	podSpec(&withPreflight, "node").InitContainers = []corev1.Container{{Name: trainer.ContainerPreflight}}

	cases := map[string]struct {
		spec      trainer.TrainingRuntimeSpec
		overrides *trainer.Trainer
		edit      func(*trainer.TrainingRuntimeSpec)
		warns     bool
		requeues  bool
	}{
		"training image":     {spec: withPreflight, edit: setImage("node")},
		"MPI launcher image": {spec: builders.MPISpec(), overrides: twoNodes, edit: setImage("launcher")},
		"run policy": {
			spec: builders.TorchSpec(),
			edit: func(spec *trainer.TrainingRuntimeSpec) { *spec = harness.WithBackoffLimit(*spec, 3) },
		},
		"limits and worker hook": {
			spec: builders.TorchSpec(),
			edit: func(spec *trainer.TrainingRuntimeSpec) {
				spec.MLPolicy.Torch.WorkerHook = trainer.WorkerHookEnabled
				spec.RunPolicy = &trainer.RunPolicy{
					ActiveDeadlineSeconds:   new(int64(3600)),
					ProgressDeadlineSeconds: new(int32(600)),
					TTLSecondsAfterFinished: new(int32(3600)),
				}
			},
		},
		"environment variable": {
			spec: builders.TorchSpec(), warns: true, requeues: true,
			edit: func(spec *trainer.TrainingRuntimeSpec) {
				podSpec(spec, "node").Containers[0].Env = []corev1.EnvVar{{Name: "NEW", Value: "1"}}
			},
		},
		"number of nodes": {
			spec: builders.TorchSpec(), warns: true, requeues: true,
			edit: func(spec *trainer.TrainingRuntimeSpec) { spec.MLPolicy.NumNodes = new(int32(3)) },
		},

		// The effect of these edits depends on Kueue's version.
		"initializer image": {spec: builders.InitializerSpec(), edit: setImage(trainer.StepDatasetInitializer), warns: true},
		"replicas": {
			spec: builders.TorchSpec(), warns: true,
			edit: func(spec *trainer.TrainingRuntimeSpec) { spec.Template.Spec.ReplicatedJobs[0].Replicas = 2 },
		},
		"resources of the pod": {
			spec: builders.TorchSpec(), warns: true,
			edit: func(spec *trainer.TrainingRuntimeSpec) {
				podSpec(spec, "node").Resources = &corev1.ResourceRequirements{Requests: corev1.ResourceList{"cpu": *newQuantity(1)}}
			},
		},
		"claims of the pod": {
			spec: builders.TorchSpec(), warns: true,
			edit: func(spec *trainer.TrainingRuntimeSpec) {
				podSpec(spec, "node").ResourceClaims = []corev1.PodResourceClaim{{Name: "gpus", ResourceClaimTemplateName: new("gpus")}}
			},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			namespace := env.Namespace(t)
			createQueues(t, namespace, "spot")
			low := namespace + "-low"
			env.CreateKueueObject(t, "workloadpriorityclasses", "", `{kind: WorkloadPriorityClass, metadata: {name: `+low+`}, value: 1}`)
			runtime := env.NewRuntime(t, namespace, withCPU(harness.WithHeldPods(tc.spec), "100m"))
			createQueuedTrainJob(t, namespace, "a", harness.KueuePriority(low), func(job *trainer.TrainJob) { job.Spec.Trainer = tc.overrides })
			env.WaitForState(t, namespace, "a", trainer.TrainJobRunning, trainer.ReasonPodsReady, 2*harness.Timeout)
			first := getWorkload(t, namespace, "a").UID
			pods := activePodUIDs(t, namespace)

			tc.edit(&runtime.Spec)
			for _, dryRun := range [][]string{{metav1.DryRunAll}, nil} {
				got := updateRuntime(t, runtime, metav1.UpdateOptions{DryRun: dryRun})
				if strings.Contains(got, "1 TrainJob(s) ("+namespace+"/a)") != tc.warns {
					t.Errorf("dry run %q: got warnings %q, want a warning about the TrainJob: %t", dryRun, got, tc.warns)
				}
			}

			if tc.requeues {
				harness.Eventually(t, 2*harness.Timeout, func() string {
					if w := getWorkload(t, namespace, "a"); w != nil && w.UID == first {
						triggerReconcile(t, namespace, "a")
						return "Kueue has not replaced the Workload"
					}
					return ""
				})
			}
			if tc.warns {
				return
			}

			waitForKueueToCompare(t, namespace)
			if got := activePodUIDs(t, namespace); getWorkload(t, namespace, "a").UID != first || !slices.Equal(got, pods) {
				t.Errorf("Kueue requeued the TrainJob: got pods %v, want %v", got, pods)
			}
		})
	}
}

func activePodUIDs(t *testing.T, namespace string) []types.UID {
	t.Helper()
	var uids []types.UID
	for _, pod := range env.ListActivePods(t, namespace, "a", "node") {
		uids = append(uids, pod.UID)
	}
	slices.Sort(uids)
	return uids
}

// With a default LocalQueue, the manifest has neither the label nor the image.
func TestPinnedImageWithDefaultQueue(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	env.CreateKueueObject(t, "localqueues", namespace, `{kind: LocalQueue, metadata: {name: default}, spec: {clusterQueue: `+namespace+`}}`)
	runtime := env.NewRuntime(t, namespace, withCPU(harness.WithHeldPods(builders.TorchSpec()), "100m"))
	image := podSpec(&runtime.Spec, "node").Containers[0].Image

	shell := env.NewShell(t)
	applies := map[string]string{"client": "", "server": "--server-side"}
	for name, flag := range applies {
		shell.Write(t, name+".yaml", fmt.Sprintf("apiVersion: %s\nkind: TrainJob\nmetadata: {name: %s, namespace: %s}\n"+
			"spec: {runtimeRef: {kind: TrainingRuntime, name: %s}}\n", trainer.SchemeGroupVersion, name, namespace, runtime.Name))
		harness.Eventually(t, harness.Timeout, func() string {
			out, _ := env.TryKubectl(t.Context(), "create", "--dry-run=server", "-o", "yaml", "-f", shell.Path(name+".yaml"))
			if !strings.Contains(out, trainer.LabelKueueQueueName) {
				return "Kueue has not observed the runtime and the default queue: " + out
			}
			return ""
		})
		shell.Run(t, "kubectl apply "+flag+" -f "+name+".yaml")
		env.WaitForState(t, namespace, name, trainer.TrainJobRunning, trainer.ReasonPodsReady, 2*harness.Timeout)
	}

	podSpec(&runtime.Spec, "node").Containers[0].Image = "example.com/new:v2"
	if got := updateRuntime(t, runtime, metav1.UpdateOptions{}); got != "" {
		t.Errorf("got warnings %q, want none", got)
	}

	for name, flag := range applies {
		before := env.TrainJob(t, namespace, name).Generation
		shell.Run(t, "kubectl apply "+flag+" -f "+name+".yaml")
		job := env.TrainJob(t, namespace, name)
		if !trainjob.HasPinnedImage(job) || *job.Spec.Trainer.Image != image || job.Generation != before {
			t.Errorf("%s-side apply: got generation %d and %+v, want generation %d and the pinned image %s", name, job.Generation, job, before, image)
		}
	}
}

// Kueue patches the replicated jobs of the live runtime, and waits for them to become ready.
func TestInitializersAddedWhileWaiting(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	runtime := env.NewRuntime(t, namespace, withCPU(harness.WithHeldPods(builders.TorchSpec()), "500m"))
	env.Kubectl(t, "patch", "clusterqueue", namespace, "--type=merge", "-p", `{"spec":{"stopPolicy":"Hold"}}`)
	env.WaitForField(t, "", "clusterqueue/"+namespace, "{.status.conditions[0].reason}", "Stopped")
	createQueuedTrainJob(t, namespace, "a")
	env.WaitForSnapshot(t, env.TrainJob(t, namespace, "a"))

	runtime.Spec = withCPU(builders.InitializerSpec(), "500m")
	harness.Eventually(t, harness.Timeout, func() string {
		got := updateRuntime(t, runtime, metav1.UpdateOptions{DryRun: []string{metav1.DryRunAll}})
		if !strings.Contains(got, "1 TrainJob(s) ("+namespace+"/a)") {
			return fmt.Sprintf("got warnings %q, want one about the waiting TrainJob", got)
		}
		return ""
	})
	updateRuntime(t, runtime, metav1.UpdateOptions{})
	harness.Eventually(t, 2*harness.Timeout, func() string {
		if w := getWorkload(t, namespace, "a"); w == nil || len(w.Spec.PodSets) != 3 {
			triggerReconcile(t, namespace, "a")
			return "the Workload lacks the initializers"
		}
		return ""
	})

	env.Kubectl(t, "patch", "clusterqueue", namespace, "--type=merge", "-p", `{"spec":{"stopPolicy":"None"}}`)
	waitForRunningInPool(t, namespace, "a", "spot", 2)
	if jobs := env.GetJobSet(t, namespace, "a").Spec.ReplicatedJobs; len(jobs) != 1 {
		t.Errorf("got %d replicated jobs, want the one of the snapshot", len(jobs))
	}
	exceedPodsReadyTimeout(t, namespace, "WaitForStart")
	completeTrainJob(t, namespace, "a")
}

// Kueue adds its entry to the patches of every TrainJob, and a client-side apply replaces the whole list.
func TestRepeatedApplyWithoutQueue(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	shell := env.NewShell(t)
	shell.Write(t, "a.yaml", fmt.Sprintf(`apiVersion: %s
kind: TrainJob
metadata: {name: a, namespace: %s}
spec:
  runtimeRef: {name: plain}
  runtimePatches:
  - manager: example.com/me
    trainingRuntimeSpec: {template: {spec: {replicatedJobs: [
      {name: node, template: {spec: {template: {metadata: {annotations: {%s: running}}}}}}]}}}
`, trainer.SchemeGroupVersion, namespace, cluster.HoldAnnotation))
	shell.Run(t, "kubectl apply -f a.yaml")
	before := env.WaitForState(t, namespace, "a", trainer.TrainJobRunning, trainer.ReasonPodsReady, 2*harness.Timeout)

	out := shell.Run(t, "kubectl apply -f a.yaml")
	job := env.TrainJob(t, namespace, "a")
	if len(job.Spec.RuntimePatches) != 2 || job.Generation != before.Generation || strings.Contains(out, "Warning") {
		t.Errorf("got output %q, generation %d and patches %+v, want no change", out, job.Generation, job.Spec.RuntimePatches)
	}
}
