package kueue

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

func TestQuotaExhausted(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	env.NewRuntime(t, namespace, withCPU(harness.WithHeldPods(builders.TorchSpec()), "1"))
	createQueuedTrainJob(t, namespace, "a")
	waitForRunningInPool(t, namespace, "a", "spot", 2)
	createQueuedTrainJob(t, namespace, "b")
	waitForSuspended(t, namespace, "b")
	harness.Consistently(t, 3*time.Second, func() string {
		switch {
		case env.GetJobSet(t, namespace, "b") != nil:
			return "unexpected JobSet for a TrainJob that is waiting for quota"
		case getWorkload(t, namespace, "b").isConditionTrue("Admitted"):
			return "the second TrainJob was unexpectedly admitted"
		}
		return ""
	})
	completeTrainJob(t, namespace, "a")
	waitForRunningInPool(t, namespace, "b", "spot", 2)
	completeTrainJob(t, namespace, "b")
}

// Kueue writes quantities in their canonical form, which the admission policy must not take for an edit.
func TestKueueRewritesQuantities(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	shell := env.NewShell(t)
	shell.Write(t, "trainjob.yaml", `
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
metadata: {name: a, labels: {`+trainer.LabelKueueQueueName+`: `+harness.KueueQueue+`}}
spec:
  runtimeRef: {name: torch-distributed}
  trainer: {command: [torchrun, train.py], resourcesPerNode: {requests: {cpu: 0.5}, limits: {cpu: 1000m}}}`)
	shell.Run(t, "kubectl create -f trainjob.yaml -n "+namespace)

	env.WaitForState(t, namespace, "a", trainer.TrainJobComplete, "", 3*harness.Timeout)
	stored := env.Kubectl(t, "get", "trainjob", "a", "-n", namespace, "-o", "jsonpath={.spec.trainer.resourcesPerNode}")
	harness.ExpectOutput(t, stored, `{"limits":{"cpu":"1"},"requests":{"cpu":"500m"}}`)
}

// An empty list clears the runtime's value, but Kueue omits it whenever it writes a TrainJob.
func TestKueueOmitsEmptyLists(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	spec := withCPU(harness.WithHeldPods(builders.TorchSpec()), "500m")
	podSpec(&spec, "node").Containers[0].Command = []string{"torchrun"}
	podSpec(&spec, "node").Containers[0].Args = []string{"other.py"}
	env.NewRuntime(t, namespace, spec)
	shell := env.NewShell(t)
	shell.Write(t, "trainjob.yaml", `
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
metadata: {name: a, labels: {`+trainer.LabelKueueQueueName+`: `+harness.KueueQueue+`}}
spec:
  runtimeRef: {kind: TrainingRuntime, name: `+harness.RuntimeName+`}
  trainer: {command: [], args: []}`)
	const lists = "jsonpath={.spec.trainer.command}{.spec.trainer.args}"

	// Kueue's webhook changes the TrainJob at its creation, and Kueue's controller at its admission.
	harness.ExpectOutput(t, shell.Run(t, "kubectl create -f trainjob.yaml -o "+lists+" -n "+namespace), "[][]")
	waitForRunningInPool(t, namespace, "a", "spot", 2)
	harness.ExpectOutput(t, env.Kubectl(t, "get", "trainjob", "a", "-n", namespace, "-o", lists), "[][]")
	if c := env.ListActivePods(t, namespace, "a", "node")[0].Spec.Containers[0]; len(c.Command)+len(c.Args) > 0 {
		t.Errorf("got command %q and args %q, want those of the image", c.Command, c.Args)
	}
	completeTrainJob(t, namespace, "a")
}

// Kueue manages a JobSet that has the queue label if its TrainJob has none.
func TestQueueLabelOnlyOnJobSet(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	spec := withCPU(harness.WithHeldPods(builders.TorchSpec()), "2") // Twice the quota.
	spec.Template.Labels = map[string]string{trainer.LabelKueueQueueName: harness.KueueQueue}
	env.NewRuntime(t, namespace, spec)
	createQueuedTrainJob(t, namespace, "a", func(job *trainer.TrainJob) { delete(job.Labels, trainer.LabelKueueQueueName) })

	env.WaitForEvent(t, namespace, "a", "Warning/QueueLabelMisplaced")
	env.DeleteTrainJob(t, namespace, "a")
}

func TestReadmissionAfterPreemption(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot", "reserved")
	low, high := namespace+"-low", namespace+"-high"
	env.CreateKueueObject(t, "workloadpriorityclasses", "", `{kind: WorkloadPriorityClass, metadata: {name: `+low+`}, value: 1}`)
	env.CreateKueueObject(t, "workloadpriorityclasses", "", `{kind: WorkloadPriorityClass, metadata: {name: `+high+`}, value: 2}`)
	env.NewRuntime(t, namespace, withCPU(harness.WithHeldPods(builders.TorchSpec()), "1"))
	createQueuedTrainJob(t, namespace, "first", harness.KueuePriority(low))
	waitForRunningInPool(t, namespace, "first", "spot", 2)
	before := map[string]bool{}
	for _, pod := range env.ListPods(t, namespace, "first", "") {
		before[string(pod.UID)] = true
	}

	createQueuedTrainJob(t, namespace, "second", harness.KueuePriority(high))
	waitForRunningInPool(t, namespace, "second", "spot", 2)
	harness.Eventually(t, 2*harness.Timeout, func() string {
		for _, pod := range env.ListPods(t, namespace, "first", "") {
			if before[string(pod.UID)] {
				return "pod " + pod.Name + " of the preempted TrainJob still exists"
			}
		}
		return ""
	})
	waitForRunningInPool(t, namespace, "first", "reserved", 2)
	if reasons := getWorkload(t, namespace, "first").evictionReasons(); !slices.Equal(reasons, []string{"Preempted"}) {
		t.Errorf("got eviction reasons %v, want Preempted", reasons)
	}
	resumed := env.TrainJob(t, namespace, "first").Status
	if resumed.ResumeTime == nil || len(resumed.Conditions) > 0 {
		t.Errorf("got resumeTime %v and conditions %v, want a resumeTime and no conditions", resumed.ResumeTime, resumed.Conditions)
	}
	completeTrainJob(t, namespace, "first")
	completeTrainJob(t, namespace, "second")
}

// Kueue's types do not include ttlSecondsAfterFinished, and Kueue updates the whole TrainJob on every admission and
// eviction.
func TestKueueUpdatesPreserveTTLAndDeadline(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	env.NewRuntime(t, namespace, withCPU(harness.WithHeldPods(builders.TorchSpec()), "1"))
	createQueuedTrainJob(t, namespace, "a", builders.TTL(5), builders.Deadline(600))
	for range 2 {
		waitForRunningInPool(t, namespace, "a", "spot", 2)
		setWorkloadActive(t, namespace, "a", false)
		waitForSuspended(t, namespace, "a")
		setWorkloadActive(t, namespace, "a", true)
	}
	waitForRunningInPool(t, namespace, "a", "spot", 2)
	job := env.TrainJob(t, namespace, "a")
	limits := job.Status.Lifecycle
	if limits == nil || ptr.Deref(limits.TTLSecondsAfterFinished, -1) != 5 || ptr.Deref(limits.ActiveDeadlineSeconds, -1) != 600 {
		t.Errorf("got status.lifecycle %+v, want TTL 5 and deadline 600", limits)
	}
	if ptr.Deref(job.Spec.TTLSecondsAfterFinished, -1) != 5 || ptr.Deref(job.Spec.ActiveDeadlineSeconds, -1) != 600 {
		t.Errorf("got spec TTL %v and deadline %v, want 5 and 600", job.Spec.TTLSecondsAfterFinished, job.Spec.ActiveDeadlineSeconds)
	}
	env.ReleasePods(t, namespace, "a", "")
	env.WaitForDeleted(t, namespace, "a")
}

func TestDeadlineExceededReleasesQuota(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	env.NewRuntime(t, namespace, withCPU(harness.WithHeldPods(builders.TorchSpec()), "1"))
	createQueuedTrainJob(t, namespace, "running", builders.Deadline(harness.OneDay))
	waitForRunningInPool(t, namespace, "running", "spot", 2)
	createQueuedTrainJob(t, namespace, "waiting", builders.Deadline(harness.OneDay))
	createQueuedTrainJob(t, namespace, "next")

	waitForSuspended(t, namespace, "waiting")
	harness.Eventually(t, harness.Timeout, func() string {
		if getWorkload(t, namespace, "waiting") == nil {
			return "Kueue has not created the Workload"
		}
		return ""
	})
	env.ExceedDeadline(t, namespace, "waiting")
	if w := waitForWorkload(t, namespace, "waiting", "Finished"); w.Status.Admission != nil {
		t.Errorf("the TrainJob failed while queued but has status.admission %+v, want nil", w.Status.Admission)
	}
	if env.GetJobSet(t, namespace, "waiting") != nil {
		t.Error("unexpected JobSet for a TrainJob that failed while queued")
	}
	env.ExceedDeadline(t, namespace, "running")
	waitForWorkload(t, namespace, "running", "Finished")
	waitForRunningInPool(t, namespace, "next", "spot", 2)
	completeTrainJob(t, namespace, "next")
}

func TestMultiKueueTrainJob(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	env.NewRuntime(t, namespace, withCPU(builders.TorchSpec(), "1"))
	start := env.AuditPosition(t)
	createQueuedTrainJob(t, namespace, "a", builders.ManagedBy(trainer.ManagedByMultiKueue), builders.Deadline(3), builders.TTL(0))
	waitForWorkload(t, namespace, "a", "Admitted")
	harness.Consistently(t, 8*time.Second, func() string {
		if status := env.TrainJob(t, namespace, "a").Status; status.State != "" || len(status.Conditions) > 0 {
			return "the TrainJob managed by MultiKueue has an unexpected status"
		}
		return ""
	})
	filter := cluster.AuditFilter{UserAgentPrefix: harness.ControllerAgent, Writes: true, Namespace: namespace}
	if writes := env.Audit(t, start, filter); len(writes) > 0 {
		t.Errorf("unexpected writes by the controller: %v", harness.CountRequests(writes))
	}
	streams, _, _, errs := genericiooptions.NewTestIOStreams()
	cli.Run([]string{"logs", "a", "--kubeconfig", env.Cluster.Kubeconfig(), "-n", namespace}, streams)
	if !strings.Contains(errs.String(), "in the worker cluster") {
		t.Errorf("kubectl trainjob logs: got %q, want a reference to the worker cluster", errs)
	}
}

// Kueue rewrites the command of a torchtune TrainJob while it is suspended.
func TestTorchtuneAdmission(t *testing.T) {
	t.Parallel()
	env.ProvisionVolumes(t)
	namespace := env.Namespace(t)
	createQueues(t, namespace, "gpu")
	bundled, err := env.Trainer.TrainerV1alpha1().ClusterTrainingRuntimes().Get(t.Context(), "torchtune-llama3.2-1b", metav1.GetOptions{})
	harness.Must(t, err)
	copied := env.NewNamedRuntime(t, namespace, bundled.Name+"-v2", bundled.Spec) // The requeue warning advises this name.
	runtimeRef := builders.Runtime(trainer.TrainingRuntimeKind, copied.Name)
	createQueuedTrainJob(t, namespace, "a", runtimeRef, builders.Trainer(trainer.Trainer{
		Command: []string{"tune", "run"}, Args: []string{"epochs=1"},
		ResourcesPerNode: &corev1.ResourceRequirements{Limits: corev1.ResourceList{"nvidia.com/gpu": *newQuantity(2)}},
	}))
	env.WaitForState(t, namespace, "a", trainer.TrainJobComplete, "AllJobsCompleted", 3*harness.Timeout)
	waitForWorkload(t, namespace, "a", "Finished")
	for _, pod := range env.ListPods(t, namespace, "a", "node") {
		if pod.Spec.NodeSelector[poolLabel] != "gpu" {
			t.Errorf("pod %s has node selector %v, want the gpu pool", pod.Name, pod.Spec.NodeSelector)
		}
	}

	const claim = "initializer-a, which is deleted with the TrainJob"
	expectPluginOutput(t, namespace, "Claim:     "+claim, "status", "a")
	expectPluginOutput(t, namespace, "TrainJob a-2 gets a claim of its own. The files of TrainJob a stay on claim "+claim, "rerun", "a")
}

// Kueue computes pod sets from the live runtime, while the controller uses the snapshot. See docs/reference/kueue.md for details.
func TestReadmissionAfterRuntimeUpdate(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	runtime := env.NewRuntime(t, namespace, withCPU(harness.WithHeldPods(builders.TorchSpec()), "1"))
	createQueuedTrainJob(t, namespace, "a")
	waitForRunningInPool(t, namespace, "a", "spot", 2)
	first := getWorkload(t, namespace, "a").UID

	runtime.Spec = withCPU(runtime.Spec, "500m")
	if _, err := env.Trainer.TrainerV1alpha1().TrainingRuntimes(namespace).Update(t.Context(), runtime, metav1.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, 2*harness.Timeout, func() string {
		w := getWorkload(t, namespace, "a")
		if w != nil && w.UID == first {
			triggerReconcile(t, namespace, "a") // repeat until Kueue has observed the edit
		}
		if w == nil || w.UID == first || !w.isConditionTrue("Admitted") {
			return "the TrainJob has not been readmitted"
		}
		return ""
	})
	waitForRunningInPool(t, namespace, "a", "spot", 2)
	for _, pod := range env.ListActivePods(t, namespace, "a", "node") {
		if cpu := pod.Spec.Containers[0].Resources.Requests.Cpu().String(); cpu != "1" {
			t.Errorf("pod %s requests %s CPU, want 1 from the snapshot", pod.Name, cpu)
		}
	}
	completeTrainJob(t, namespace, "a")
}

func TestQuotaAfterRuntimeDeletion(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	env.NewRuntime(t, namespace, withCPU(harness.WithHeldPods(builders.TorchSpec()), "1"))
	createQueuedTrainJob(t, namespace, "a")
	waitForRunningInPool(t, namespace, "a", "spot", 2)
	if err := env.Trainer.TrainerV1alpha1().TrainingRuntimes(namespace).Delete(t.Context(), harness.RuntimeName, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	env.ReleasePods(t, namespace, "a", "")
	env.WaitForState(t, namespace, "a", trainer.TrainJobComplete, "", 2*harness.Timeout)
	harness.Consistently(t, 3*time.Second, func() string {
		if getWorkload(t, namespace, "a").isConditionTrue("Finished") {
			return "the Workload is unexpectedly Finished after the runtime was deleted: update docs/reference/kueue.md"
		}
		return ""
	})
	_, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Patch(t.Context(), "a", types.MergePatchType,
		[]byte(harness.SuspendPatch), metav1.PatchOptions{})
	if err == nil || !strings.Contains(err.Error(), "vtrainjob.kb.io") {
		t.Errorf("patching a TrainJob with a deleted runtime: got error %v, want a denial from Kueue's webhook", err)
	}
	// Apply the workaround from docs/reference/kueue.md: recreate the runtime.
	env.NewRuntime(t, namespace, withCPU(builders.TorchSpec(), "1"))
	triggerReconcile(t, namespace, "a")
	waitForWorkload(t, namespace, "a", "Finished")
}

func TestForegroundDeletionAfterRuntimeDeletion(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	env.NewRuntime(t, namespace, withCPU(harness.WithHeldPods(builders.TorchSpec()), "1"))
	createQueuedTrainJob(t, namespace, "a")
	waitForRunningInPool(t, namespace, "a", "spot", 2)

	env.Kubectl(t, "-n", namespace, "delete", "trainingruntime", harness.RuntimeName)
	expectDenial := func(patch string) {
		harness.Eventually(t, harness.Timeout, func() string {
			out, _ := env.TryKubectl(t.Context(), "-n", namespace, "patch", "trainjob", "a", "--dry-run=server", "--type=merge", "-p", patch)
			if !strings.Contains(out, "vtrainjob.kb.io") {
				return "want a denial from Kueue's webhook, as docs/reference/kueue.md describes: " + out
			}
			return ""
		})
	}
	expectDenial(harness.SuspendPatch) // Kueue has observed the deletion.

	env.Kubectl(t, "-n", namespace, "delete", "trainjob", "a", "--cascade=foreground", "--wait=false")
	expectDenial(`{"metadata": {"finalizers": null}}`) // The garbage collector sends the same update.

	env.Kubectl(t, "-n", namespace, "delete", "trainjob", "a", "--wait=false")
	env.WaitForDeleted(t, namespace, "a")
	harness.Eventually(t, harness.Timeout, func() string {
		return env.Kubectl(t, "-n", namespace, "get", "workloads,pods", "-o", "name")
	})
}

// The preflight container requests the same GPUs as the training container, so the TrainJob fits in a quota of two GPUs.
func TestPreflightQuota(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "gpu")
	spec := harness.WithHeldPods(builders.TorchSpec())
	spec.Template.Annotations = map[string]string{trainer.AnnotationPreflightInherit: "true"}
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.InitContainers = []corev1.Container{
		{Name: trainer.ContainerPreflight, Image: "preflight:test"},
	}
	env.NewRuntime(t, namespace, spec)
	createQueuedTrainJob(t, namespace, "a", builders.Trainer(trainer.Trainer{
		NumNodes:         new(int32(2)),
		ResourcesPerNode: &corev1.ResourceRequirements{Limits: corev1.ResourceList{"nvidia.com/gpu": *newQuantity(1)}},
	}))
	waitForRunningInPool(t, namespace, "a", "gpu", 2)
	if gpus := env.ListActivePods(t, namespace, "a", "node")[0].Spec.InitContainers[1].Resources.Limits["nvidia.com/gpu"]; gpus.Value() != 1 {
		t.Errorf("got GPU limit %d for the preflight container, want 1", gpus.Value())
	}
	completeTrainJob(t, namespace, "a")
}
