package gang

import (
	"fmt"
	"strings"
	"testing"
	"time"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// elasticRuntime returns a runtime with two to four training pods. It uses gang scheduling if the cluster supports that.
func elasticRuntime(ns string) trainer.TrainingRuntimeSpec {
	spec := dedicatedRuntime(ns, builders.TorchSpec(), 2)
	if env.Cluster.HasGangScheduling() {
		spec.Scheduling = &trainer.Scheduling{}
	}
	spec.MLPolicy.Torch.ElasticPolicy = &trainer.ElasticPolicy{MinNodes: 2, MaxNodes: 4}
	return spec
}

func withNumNodes(n int32) builders.TrainJobOption {
	return builders.Trainer(trainer.Trainer{NumNodes: &n})
}

// waitForNodes waits until n training pods are running and the status reports them. It returns the pod UIDs by
// rank.
func waitForNodes(t *testing.T, ns, job string, n int) map[string]types.UID {
	t.Helper()
	pods := waitForRunningPods(t, ns, job, n)
	harness.Eventually(t, timeout, func() string {
		status := env.TrainJob(t, ns, job).Status
		if ptr.Deref(status.Resources.NumNodes, 0) != int32(n) || status.State != trainer.TrainJobRunning {
			return fmt.Sprintf("unexpected status: nodes=%d, state=%s, message=%q",
				ptr.Deref(status.Resources.NumNodes, 0), status.State, status.Message)
		}
		return ""
	})
	uids := map[string]types.UID{}
	for _, pod := range pods {
		uids[pod.Labels["batch.kubernetes.io/job-completion-index"]] = pod.UID
	}
	return uids
}

func scaleTrainJob(t *testing.T, ns, job string, n int) {
	t.Helper()
	env.Kubectl(t, "-n", ns, "scale", "trainjobs.trainer.kubeflow.org/"+job, fmt.Sprintf("--replicas=%d", n))
}

func TestElasticScaling(t *testing.T) {
	t.Parallel()
	ns := createNamespaceWithNodes(t, emptyNodeLabels(4)...)
	env.NewRuntime(t, ns, elasticRuntime(ns))
	job := env.NewTrainJob(t, ns, "a", withNumNodes(2), builders.Deadline(3600), builders.TTL(10))
	first := waitForNodes(t, ns, "a", 2)
	_, group := getGangObjects(t, job)

	scaleTrainJob(t, ns, "a", 4)
	four := waitForNodes(t, ns, "a", 4)
	scaleTrainJob(t, ns, "a", 3)
	harness.Eventually(t, timeout, func() string {
		if pods := env.ListActivePods(t, ns, "a", "node"); len(pods) != 3 {
			return fmt.Sprintf("got %d pods, want 3", len(pods))
		}
		return ""
	})
	three := waitForNodes(t, ns, "a", 3)
	for rank := range first {
		if first[rank] != four[rank] || first[rank] != three[rank] {
			t.Errorf("the rank %s pod was replaced: got UIDs %s (2 nodes), %s (4 nodes) and %s (3 nodes)",
				rank, first[rank], four[rank], three[rank])
		}
	}
	if three["2"] != four["2"] || three["3"] != "" {
		t.Errorf("got pods %v before and %v after scaling down, want only the highest rank removed", four, three)
	}
	if n := getParallelism(t, ns, "a"); n != 3 {
		t.Errorf("got JobSet parallelism %d, want 3", n)
	}
	if js := env.GetJobSet(t, ns, "a"); js.Status.Restarts != 0 {
		t.Errorf("got %d JobSet restarts, want 0", js.Status.Restarts)
	}
	if env.Cluster.HasGangScheduling() {
		// The gang's minCount stays at minNodes.
		_, after := getGangObjects(t, job)
		if before, now := getMinCount(group), getMinCount(after); before != 2 || now != 2 {
			t.Errorf("got minCount %d before and %d after scaling, want 2", before, now)
		}
	}
	checkElasticEnv(t, ns, job)

	limits := env.TrainJob(t, ns, "a").Status.Lifecycle
	if ptr.Deref(limits.ActiveDeadlineSeconds, 0) != 3600 || ptr.Deref(limits.TTLSecondsAfterFinished, 0) != 10 {
		t.Errorf("unexpected status.lifecycle after scaling: %v", limits)
	}
	env.ReleasePods(t, ns, "a", "node")
	env.WaitForEvent(t, ns, "a", "Normal/Completed")
	env.WaitForDeleted(t, ns, "a") // deleted when the TTL expires
}

func getMinCount(group *unstructured.Unstructured) int64 {
	count, _, _ := nestedInt(group, "spec", "schedulingPolicy", "gang", "minCount")
	return count
}

// checkElasticEnv checks the environment variables of an elastic TrainJob's pods.
func checkElasticEnv(t *testing.T, ns string, job *trainer.TrainJob) {
	t.Helper()
	want := map[string]string{
		"PET_NNODES": "2:4", "PET_RDZV_BACKEND": "c10d", "PET_RDZV_ID": string(job.UID), "PET_MAX_RESTARTS": "10",
		"PET_RDZV_ENDPOINT": "a-node-0-0.a." + ns + ".svc.cluster.local:29500",
	}
	for _, pod := range env.ListActivePods(t, ns, "a", "node") {
		got := map[string]string{}
		for _, variable := range pod.Spec.Containers[0].Env {
			got[variable.Name] = variable.Value
		}
		for name, value := range want {
			if got[name] != value {
				t.Errorf("environment variable %s of pod %s = %q, want %q", name, pod.Name, got[name], value)
			}
		}
		for _, name := range []string{"PET_NODE_RANK", "PET_MASTER_ADDR", "PET_MASTER_PORT"} {
			if _, found := got[name]; found {
				t.Errorf("pod %s has unexpected environment variable %s: ranks are assigned at rendezvous", pod.Name, name)
			}
		}
	}
}

func TestScaleSubresource(t *testing.T) {
	t.Parallel()
	ns := createNamespaceWithNodes(t, emptyNodeLabels(2)...)
	env.NewRuntime(t, ns, elasticRuntime(ns))
	env.NewTrainJob(t, ns, "a", withNumNodes(2))
	waitForNodes(t, ns, "a", 2)
	raw, err := env.Dynamic.Resource(trainer.SchemeGroupVersion.WithResource("trainjobs")).Namespace(ns).
		Get(t.Context(), "a", metav1.GetOptions{}, "scale")
	if err != nil {
		t.Fatal(err)
	}
	var scale autoscalingv1.Scale
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(raw.Object, &scale); err != nil {
		t.Fatal(err)
	}
	if scale.Spec.Replicas != 2 || scale.Status.Replicas != 2 {
		t.Errorf("got scale %+v, want 2 replicas in spec and status", scale)
	}
	pods, err := env.Core.CoreV1().Pods(ns).List(t.Context(), metav1.ListOptions{LabelSelector: scale.Status.Selector})
	if err != nil || len(pods.Items) != 2 {
		t.Errorf("selector %q matches %d pods (error: %v), want 2", scale.Status.Selector, len(pods.Items), err)
	}
}

func patchNumNodes(t *testing.T, ns, job string, n int) error {
	t.Helper()
	_, err := env.Trainer.TrainerV1alpha1().TrainJobs(ns).Patch(t.Context(), job, types.MergePatchType,
		fmt.Appendf(nil, `{"spec":{"trainer":{"numNodes":%d}}}`, n), metav1.PatchOptions{})
	return err
}

func TestOutOfBoundsScaling(t *testing.T) {
	t.Parallel()
	ns := createNamespaceWithNodes(t, emptyNodeLabels(2)...)
	env.NewRuntime(t, ns, elasticRuntime(ns))
	env.NewTrainJob(t, ns, "a", withNumNodes(2))
	waitForNodes(t, ns, "a", 2)
	for _, n := range []int{1, 5} {
		if err := patchNumNodes(t, ns, "a", n); !apierrors.IsInvalid(err) ||
			!strings.Contains(err.Error(), "must be between minNodes and maxNodes of status.elastic") {
			t.Errorf("scaling to %d nodes: got error %v, want an out-of-range error", n, err)
		}
	}
	env.NewTrainJob(t, ns, "many", withNumNodes(5))
	job := env.WaitForState(t, ns, "many", trainer.TrainJobPending, trainer.ReasonRuntimeInvalid, timeout)
	if !strings.Contains(job.Status.Message, "must be between the minNodes (2) and maxNodes (4)") {
		t.Errorf("unexpected status message: %s", job.Status.Message)
	}
	fixed := builders.TrainingRuntime("fixed", dedicatedRuntime(ns, builders.TorchSpec(), 2))
	fixed.Namespace = ns
	if _, err := env.Trainer.TrainerV1alpha1().TrainingRuntimes(ns).Create(t.Context(), fixed, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	env.NewTrainJob(t, ns, "fixed", withNumNodes(2), builders.Runtime(trainer.TrainingRuntimeKind, "fixed"))
	env.WaitForState(t, ns, "fixed", trainer.TrainJobPending, trainer.ReasonWaitingForPods, timeout)
	if err := patchNumNodes(t, ns, "fixed", 3); !apierrors.IsInvalid(err) ||
		!strings.Contains(err.Error(), "spec.trainer.numNodes is immutable") {
		t.Errorf("scaling a non-elastic TrainJob: got error %v, want an immutability error", err)
	}
}

// When a TrainJob is scaled beyond the cluster's capacity, the existing pods keep running and the TrainJob stays Running.
func TestScalingBeyondCapacity(t *testing.T) {
	t.Parallel()
	ns := createNamespaceWithNodes(t, emptyNodeLabels(2)...)
	env.NewRuntime(t, ns, elasticRuntime(ns))
	env.NewTrainJob(t, ns, "a", withNumNodes(2))
	first := waitForNodes(t, ns, "a", 2)
	scaleTrainJob(t, ns, "a", 4)
	harness.Eventually(t, timeout, func() string {
		if pods := env.ListActivePods(t, ns, "a", "node"); len(pods) != 4 {
			return fmt.Sprintf("got %d pods, want 4", len(pods))
		}
		return ""
	})
	harness.Eventually(t, timeout, func() string {
		if status := env.TrainJob(t, ns, "a").Status; status.State != trainer.TrainJobRunning ||
			!strings.HasPrefix(status.Message, "Enough training pods are ready (at least 2)") {
			return fmt.Sprintf("unexpected TrainJob state %s with message %q", status.State, status.Message)
		}
		return ""
	})
	for _, pod := range listBoundPods(t, ns, "a") {
		if rank := pod.Labels["batch.kubernetes.io/job-completion-index"]; pod.UID != first[rank] {
			t.Errorf("expected the rank %s pod not to be replaced", rank)
		}
	}
}

// Kueue reserves quota at admission, so a new node count takes effect only on readmission. The test
// simulates Kueue by setting the queue label and spec.suspend.
func TestDeferredScaling(t *testing.T) {
	t.Parallel()
	ns := createNamespaceWithNodes(t, emptyNodeLabels(4)...)
	env.NewRuntime(t, ns, elasticRuntime(ns))
	env.NewTrainJob(t, ns, "a", withNumNodes(2), builders.Suspend(true), func(job *trainer.TrainJob) {
		job.Labels = map[string]string{"kueue.x-k8s.io/queue-name": "q"}
	})
	env.WaitForState(t, ns, "a", trainer.TrainJobSuspended, "", timeout)
	env.PatchTrainJob(t, ns, "a", harness.ResumePatch)
	first := waitForNodes(t, ns, "a", 2)

	if err := patchNumNodes(t, ns, "a", 3); err != nil {
		t.Fatal(err) // the webhook would reject this, but it is not running
	}
	env.WaitForEvent(t, ns, "a", "Warning/ScalingRejected")
	harness.Consistently(t, 3*time.Second, func() string {
		if n := getParallelism(t, ns, "a"); n != 2 {
			return fmt.Sprintf("got parallelism %d for the admitted TrainJob, want 2", n)
		}
		return ""
	})
	status := env.TrainJob(t, ns, "a").Status
	if status.Elastic == nil || !strings.Contains(status.Elastic.Message,
		"spec.trainer.numNodes is 3, but the TrainJob continues with 2 pods: Kueue admitted the TrainJob") {
		t.Errorf("unexpected status.elastic: %+v", status.Elastic)
	}
	if again := waitForNodes(t, ns, "a", 2); again["0"] != first["0"] {
		t.Error("expected the rank 0 pod not to be replaced")
	}

	env.PatchTrainJob(t, ns, "a", harness.SuspendPatch)
	env.WaitForState(t, ns, "a", trainer.TrainJobSuspended, "", timeout)
	env.PatchTrainJob(t, ns, "a", harness.ResumePatch)
	waitForNodes(t, ns, "a", 3)
	if status := env.TrainJob(t, ns, "a").Status; status.Elastic.Message != "" {
		t.Errorf("status.elastic.message was not cleared: %s", status.Elastic.Message)
	}
}
