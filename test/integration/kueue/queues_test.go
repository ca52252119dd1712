package kueue

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// createQueues creates a LocalQueue and a ClusterQueue with two CPUs and two GPUs per pool. The cluster-scoped
// objects are named after the namespace.
func createQueues(t *testing.T, namespace string, pools ...string) {
	t.Helper()
	var flavors []string
	for _, pool := range pools {
		flavor := namespace + "-" + pool
		env.CreateKueueObject(t, "resourceflavors", "",
			fmt.Sprintf(`{kind: ResourceFlavor, metadata: {name: %s}, spec: {nodeLabels: {%s: %s}}}`, flavor, poolLabel, pool))
		flavors = append(flavors, fmt.Sprintf(`{name: %s, resources: [
			{name: cpu, nominalQuota: 2}, {name: memory, nominalQuota: 8Gi}, {name: nvidia.com/gpu, nominalQuota: 2}]}`, flavor))
	}
	env.CreateKueueObject(t, "clusterqueues", "", fmt.Sprintf(`{kind: ClusterQueue, metadata: {name: %[1]s}, spec: {
		namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %[1]s}},
		preemption: {withinClusterQueue: LowerPriority}, flavorFungibility: {whenCanPreempt: MayStopSearch},
		resourceGroups: [{coveredResources: [cpu, memory, nvidia.com/gpu], flavors: [%[2]s]}]}}`, namespace, strings.Join(flavors, ", ")))
	env.CreateKueueObject(t, "localqueues", namespace,
		fmt.Sprintf(`{kind: LocalQueue, metadata: {name: %s}, spec: {clusterQueue: %s}}`, harness.KueueQueue, namespace))
}

// withCPU sets the CPU request of the first container of each replicated job.
func withCPU(spec trainer.TrainingRuntimeSpec, quantity string) trainer.TrainingRuntimeSpec {
	for i := range spec.Template.Spec.ReplicatedJobs {
		container := &spec.Template.Spec.ReplicatedJobs[i].Template.Spec.Template.Spec.Containers[0]
		container.Resources.Requests = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(quantity)}
	}
	return spec
}

// createQueuedTrainJob creates a Kueue-managed TrainJob that uses the namespace's runtime.
func createQueuedTrainJob(t *testing.T, namespace, name string, opts ...builders.TrainJobOption) {
	t.Helper()
	env.CreateQueuedTrainJob(t, namespace, name, opts...)
}

// triggerReconcile changes a label so that Kueue reconciles the TrainJob again.
func triggerReconcile(t *testing.T, namespace, name string) {
	t.Helper()
	harness.Eventually(t, harness.Timeout, func() string {
		_, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Patch(t.Context(), name, types.MergePatchType,
			fmt.Appendf(nil, `{"metadata":{"labels":{"touched":"%d"}}}`, time.Now().UnixNano()), metav1.PatchOptions{})
		if err != nil {
			return err.Error()
		}
		return ""
	})
}

// workload is the subset of a Kueue Workload that the tests check.
type workload struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Priority int32 `json:"priority"`
		PodSets  []struct {
			Name     string                 `json:"name"`
			Count    int32                  `json:"count"`
			Template corev1.PodTemplateSpec `json:"template"`
		} `json:"podSets"`
	} `json:"spec"`
	Status struct {
		Conditions []metav1.Condition `json:"conditions"`
		Admission  *struct {
			PodSetAssignments []struct {
				Name    string            `json:"name"`
				Count   int32             `json:"count"`
				Flavors map[string]string `json:"flavors"`
			} `json:"podSetAssignments"`
		} `json:"admission"`
		ReclaimablePods []struct {
			Name  string `json:"name"`
			Count int32  `json:"count"`
		} `json:"reclaimablePods"`
		SchedulingStats *struct {
			Evictions []struct {
				UnderlyingCause string `json:"underlyingCause"`
				Reason          string `json:"reason"`
			} `json:"evictions"`
		} `json:"schedulingStats"`
	} `json:"status"`
}

func (w *workload) isConditionTrue(condition string) bool {
	return w != nil && meta.IsStatusConditionTrue(w.Status.Conditions, condition)
}

// evictionReasons returns the reasons for the Workload's past evictions.
func (w *workload) evictionReasons() []string {
	var reasons []string
	if w != nil && w.Status.SchedulingStats != nil {
		for _, eviction := range w.Status.SchedulingStats.Evictions {
			reasons = append(reasons, eviction.Reason)
		}
	}
	return reasons
}

// getWorkload returns a TrainJob's Workload, or nil if it has none.
func getWorkload(t *testing.T, namespace, job string) *workload {
	t.Helper()
	list, err := env.Dynamic.Resource(harness.KueueResource("workloads")).Namespace(namespace).List(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for _, item := range list.Items {
		if !slices.ContainsFunc(item.GetOwnerReferences(), func(o metav1.OwnerReference) bool { return o.Kind == trainer.TrainJobKind && o.Name == job }) {
			continue
		}
		var w workload
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(item.Object, &w); err != nil {
			t.Fatal(err)
		}
		return &w
	}
	return nil
}

// waitForWorkload waits until a condition of a TrainJob's Workload is True.
func waitForWorkload(t *testing.T, namespace, job, condition string) *workload {
	t.Helper()
	var w *workload
	harness.Eventually(t, 2*harness.Timeout, func() string {
		if w = getWorkload(t, namespace, job); !w.isConditionTrue(condition) {
			return fmt.Sprintf("the Workload of TrainJob %s is not %s: %+v", job, condition, w)
		}
		return ""
	})
	return w
}

// setWorkloadActive sets spec.active on a TrainJob's Workload, which makes Kueue evict or requeue it.
func setWorkloadActive(t *testing.T, namespace, job string, active bool) {
	t.Helper()
	patch := fmt.Appendf(nil, `{"spec":{"active":%t}}`, active)
	_, err := env.Dynamic.Resource(harness.KueueResource("workloads")).Namespace(namespace).
		Patch(t.Context(), getWorkload(t, namespace, job).Name, types.MergePatchType, patch, metav1.PatchOptions{})
	if err != nil {
		t.Fatal(err)
	}
}

// waitForRunningInPool waits until a TrainJob is Running, and checks that its training pods have the pool's node
// selector and are on the pool's nodes.
func waitForRunningInPool(t *testing.T, namespace, job, pool string, n int) {
	t.Helper()
	env.WaitForState(t, namespace, job, trainer.TrainJobRunning, trainer.ReasonPodsReady, 2*harness.Timeout)
	for _, pod := range env.WaitForPods(t, namespace, job, n) {
		if got := pod.Spec.NodeSelector[poolLabel]; got != pool || pools[pod.Spec.NodeName] != pool {
			t.Errorf("pod %s has node selector %v and is on node %q, want pool %s", pod.Name, pod.Spec.NodeSelector, pod.Spec.NodeName, pool)
		}
	}
}

// waitForSuspended waits until a TrainJob is Suspended and has no pods.
func waitForSuspended(t *testing.T, namespace, job string) {
	t.Helper()
	env.WaitForState(t, namespace, job, trainer.TrainJobSuspended, trainer.ReasonSuspended, 2*harness.Timeout)
	harness.Eventually(t, harness.Timeout, func() string {
		if pods := env.ListActivePods(t, namespace, job, ""); len(pods) > 0 {
			return fmt.Sprintf("TrainJob %s is suspended but has %d pods", job, len(pods))
		}
		return ""
	})
}

// completeTrainJob lets a TrainJob's pods run to completion and waits until it is Complete and its Workload is Finished.
func completeTrainJob(t *testing.T, namespace, job string) {
	t.Helper()
	harness.Eventually(t, 2*harness.Timeout, func() string {
		env.ReleasePods(t, namespace, job, "") // repeated because evicted pods may still be recreated
		current := env.TrainJob(t, namespace, job)
		if current.Status.State != trainer.TrainJobComplete {
			return "expected state Complete, got " + string(current.Status.State)
		}
		return harness.StatusViolation(current)
	})
	waitForWorkload(t, namespace, job, "Finished")
}
