package kueue

import (
	"context"
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// restartable returns a runtime with a backoffLimit whose training pods run until the test stops them.
func restartable(spec trainer.TrainingRuntimeSpec) trainer.TrainingRuntimeSpec {
	return harness.WithBackoffLimit(harness.WithHeldPods(spec), 3)
}

// crashAttempt waits until an attempt of TrainJob "a" is Running, fails a training pod and waits for the restart.
func crashAttempt(t *testing.T, namespace string, attempt int32) {
	t.Helper()
	env.WaitForAttempt(t, namespace, "a", attempt)
	pods := env.ListActivePods(t, namespace, "a", "node")
	env.ExitPod(t, pods[len(pods)-1], 1)
	harness.Eventually(t, 2*harness.Timeout, func() string {
		if s := env.TrainJob(t, namespace, "a").Status; s.Restarts != attempt {
			return fmt.Sprintf("got %d restarts (%s), want %d", s.Restarts, s.Message, attempt)
		}
		return ""
	})
}

// crashIntoBackoff fails the first attempt of TrainJob "a" with a backoff of five minutes, which an eviction must cut short.
func crashIntoBackoff(t *testing.T, namespace string) {
	t.Helper()
	env.WaitForAttempt(t, namespace, "a", 1)
	env.LengthenNextBackoff(t, namespace, "a")
	crashAttempt(t, namespace, 1)
	job := env.WaitForState(t, namespace, "a", trainer.TrainJobPending, trainer.ReasonRestarting, harness.Timeout)
	if !harness.IsInBackoff(&job.Status) {
		t.Fatalf("got status.recovery %+v, want a backoff", job.Status.Recovery)
	}
}

// completeAfterRestarts completes TrainJob "a" and checks that only its crashes caused restarts.
func completeAfterRestarts(t *testing.T, namespace string, crashes int32) {
	t.Helper()
	completeTrainJob(t, namespace, "a")
	if s := env.TrainJob(t, namespace, "a").Status; s.Restarts != crashes || s.Recovery == nil || s.Recovery.CountedFailures != crashes {
		t.Errorf("got %d restarts and status.recovery %+v, want %d restarts and counted failures", s.Restarts, s.Recovery, crashes)
	}
}

// expectHoldsQuota checks that TrainJob "a" has never been evicted and keeps all of its quota, so that TrainJob "b" waits.
func expectHoldsQuota(t *testing.T, namespace string) {
	t.Helper()
	harness.Consistently(t, 3*time.Second, func() string {
		w := getWorkload(t, namespace, "a")
		switch {
		case !w.isConditionTrue("Admitted") || w.isConditionTrue("Finished") || len(w.evictionReasons()) > 0:
			return fmt.Sprintf("the Workload did not stay admitted: %+v", w.Status.Conditions)
		case len(w.Status.ReclaimablePods) > 0:
			return fmt.Sprintf("Kueue reclaimed the quota of %+v", w.Status.ReclaimablePods)
		case getWorkload(t, namespace, "b").isConditionTrue("Admitted"):
			return "another TrainJob was admitted with the same quota"
		}
		return ""
	})
}

// Kueue reclaims the quota of succeeded Jobs for good, but a restart runs those Jobs again.
func TestRestartKeepsQuota(t *testing.T) {
	t.Parallel()
	// setUp creates TrainJob "a", which needs all of the quota, and TrainJob "b", which needs the quota of one pod.
	setUp := func(t *testing.T, spec trainer.TrainingRuntimeSpec, nodes int32) string {
		namespace := env.Namespace(t)
		createQueues(t, namespace, "spot")
		env.NewRuntime(t, namespace, withCPU(spec, "500m"))
		env.NewNamedRuntime(t, namespace, "small", withCPU(builders.PlainSpec(), "500m"))
		createQueuedTrainJob(t, namespace, "a", builders.Trainer(trainer.Trainer{NumNodes: &nodes}))
		env.WaitForAttempt(t, namespace, "a", 1)
		createQueuedTrainJob(t, namespace, "b", builders.Runtime(trainer.TrainingRuntimeKind, "small"))
		return namespace
	}
	restart := func(t *testing.T, namespace string, nodes int) {
		expectHoldsQuota(t, namespace)
		crashAttempt(t, namespace, 1)
		env.WaitForAttempt(t, namespace, "a", 2)
		waitForRunningInPool(t, namespace, "a", "spot", nodes)
		expectHoldsQuota(t, namespace)
		completeAfterRestarts(t, namespace, 1)
		waitForWorkload(t, namespace, "b", "Finished")
	}

	t.Run("initializers have succeeded", func(t *testing.T) {
		t.Parallel()
		restart(t, setUp(t, restartable(builders.InitializerSpec()), 2), 2)
	})
	t.Run("one of two replicas has succeeded", func(t *testing.T) {
		t.Parallel()
		spec := restartable(builders.TorchSpec())
		spec.Template.Spec.ReplicatedJobs[0].Replicas = 2
		spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Command = []string{"train"}
		namespace := setUp(t, spec, 4)
		for _, pod := range env.WaitForPods(t, namespace, "a", 4) {
			if pod.Labels[jobset.JobIndexKey] == "0" {
				env.ExitPod(t, pod, 0)
			}
		}
		harness.Eventually(t, harness.Timeout, func() string {
			if jobs := env.GetJobSet(t, namespace, "a").Status.ReplicatedJobsStatus; jobs[0].Succeeded != 1 {
				return fmt.Sprintf("got Jobs %+v, want one that has succeeded", jobs)
			}
			return ""
		})
		restart(t, namespace, 4)
	})
	t.Run("without a backoffLimit, Kueue reclaims the quota of initializers", func(t *testing.T) {
		t.Parallel()
		namespace := setUp(t, harness.WithHeldPods(builders.InitializerSpec()), 2)
		waitForWorkload(t, namespace, "b", "Finished")
		completeTrainJob(t, namespace, "a")
	})
}

func TestPreemptionDuringBackoff(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	createQueues(t, namespace, "spot")
	high := namespace + "-high"
	env.CreateKueueObject(t, "workloadpriorityclasses", "", `{kind: WorkloadPriorityClass, metadata: {name: `+high+`}, value: 2}`)
	env.NewRuntime(t, namespace, withCPU(restartable(builders.TorchSpec()), "1"))
	createQueuedTrainJob(t, namespace, "a")
	crashIntoBackoff(t, namespace)

	createQueuedTrainJob(t, namespace, "b", harness.KueuePriority(high))
	waitForSuspended(t, namespace, "a")
	waitForRunningInPool(t, namespace, "b", "spot", 2)
	if status := env.TrainJob(t, namespace, "a").Status; harness.IsInBackoff(&status) {
		t.Fatalf("got status.recovery %+v, want the preemption to end the backoff", status.Recovery)
	}
	harness.Consistently(t, 3*time.Second, func() string {
		if pods := env.ListActivePods(t, namespace, "a", ""); len(pods) > 0 {
			return fmt.Sprintf("the preempted TrainJob runs %d pods without quota", len(pods))
		}
		return ""
	})

	completeTrainJob(t, namespace, "b")
	env.WaitForAttempt(t, namespace, "a", 2)
	waitForRunningInPool(t, namespace, "a", "spot", 2)
	if !getWorkload(t, namespace, "a").isConditionTrue("Admitted") {
		t.Error("the TrainJob is Running, but its Workload is not admitted")
	}
	completeAfterRestarts(t, namespace, 1)
}

// Kueue gates the pods of each attempt, and assigns them to the nodes that it reserved at admission.
// This test is not parallel, because it deletes its nodes, and with them any pod of another test that was scheduled there.
func TestRestartWithTopologyAwareScheduling(t *testing.T) {
	const rackLabel = "example.com/rack"
	namespace := env.Namespace(t)
	size := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1"), corev1.ResourcePods: resource.MustParse("10")}
	racks := map[string]string{}
	for i := range 4 {
		node := fmt.Sprintf("%s-%d", namespace, i)
		racks[node] = fmt.Sprintf("rack-%d", i%2)
		if err := env.Cluster.AddNode(t.Context(), node, map[string]string{poolLabel: namespace, rackLabel: racks[node]}, size); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := env.Core.CoreV1().Nodes().Delete(context.Background(), node, metav1.DeleteOptions{}); err != nil {
				t.Error(err)
			}
		})
	}
	env.CreateKueueObject(t, "topologies", "", fmt.Sprintf(
		`{kind: Topology, metadata: {name: %s}, spec: {levels: [{nodeLabel: %s}, {nodeLabel: %s}]}}`, namespace, rackLabel, corev1.LabelHostname))
	env.CreateKueueObject(t, "resourceflavors", "", fmt.Sprintf(
		`{kind: ResourceFlavor, metadata: {name: %[1]s}, spec: {topologyName: %[1]s, nodeLabels: {%[2]s: %[1]s}}}`, namespace, poolLabel))
	env.CreateKueueObject(t, "clusterqueues", "", fmt.Sprintf(`{kind: ClusterQueue, metadata: {name: %[1]s}, spec: {namespaceSelector: {},
		resourceGroups: [{coveredResources: [cpu], flavors: [{name: %[1]s, resources: [{name: cpu, nominalQuota: 2}]}]}]}}`, namespace))
	env.CreateKueueObject(t, "localqueues", namespace,
		fmt.Sprintf(`{kind: LocalQueue, metadata: {name: %s}, spec: {clusterQueue: %s}}`, harness.KueueQueue, namespace))
	spec := harness.WithPodAnnotation(restartable(builders.TorchSpec()), "node", "kueue.x-k8s.io/podset-required-topology", rackLabel)
	env.NewRuntime(t, namespace, withCPU(spec, "1"))
	createQueuedTrainJob(t, namespace, "a")

	assignedNodes := func(attempt int32) sets.Set[string] {
		env.WaitForAttempt(t, namespace, "a", attempt)
		nodes := sets.New[string]()
		for _, pod := range env.WaitForPods(t, namespace, "a", 2) {
			nodes.Insert(pod.Spec.NodeSelector[corev1.LabelHostname])
		}
		if names := sets.List(nodes); len(names) != 2 || racks[names[0]] != racks[names[1]] {
			t.Fatalf("Kueue assigned the pods of attempt %d to nodes %q, want two nodes in one rack", attempt, names)
		}
		return nodes
	}
	first := assignedNodes(1)
	createQueuedTrainJob(t, namespace, "b")
	crashAttempt(t, namespace, 1)
	if second := assignedNodes(2); !second.Equal(first) {
		t.Errorf("the second attempt runs on nodes %v, but Kueue reserved %v", sets.List(second), sets.List(first))
	}
	expectHoldsQuota(t, namespace)
	completeAfterRestarts(t, namespace, 1)
}
