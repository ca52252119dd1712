// Package gang tests native Kubernetes gang scheduling and elastic TrainJobs. It runs the real scheduler and
// JobSet controller with the required feature gates enabled. Each test has dedicated nodes.
//
// Native gang scheduling requires the pinned Kubernetes version. With prebuilt binaries, its tests are skipped.
package gang

import (
	"context"
	"fmt"
	"maps"
	"os"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

var env harness.Env

// dedicatedLabel is a node label that reserves the node for one test. Its value is the test's namespace.
const dedicatedLabel = "trainjob.test/dedicated"

// timeout is long enough to cover scheduler backoff on a busy machine.
const timeout = 90 * time.Second

func TestMain(m *testing.M) {
	harness.SetParallelism(16)
	options := cluster.FullStack()
	options.PreferGangScheduling = true
	options.StreamingLists = true
	options.JobSetFeatureGates = cluster.WithGangScheduling().JobSetFeatureGates
	options.ControllerManagerFlags = append(options.ControllerManagerFlags, "--horizontal-pod-autoscaler-sync-period=1s")
	os.Exit(harness.MainWithSetup(m, options, &env, setUp))
}

// startupRequests holds the requests that the controller made until it was ready.
var startupRequests []cluster.AuditEvent

func setUp(ctx context.Context) error {
	if err := env.StartController(ctx); err != nil {
		return err
	}

	var err error
	startupRequests, err = env.Cluster.AuditEvents(ctx, 0, cluster.AuditFilter{User: harness.ControllerUser})
	return err
}

// createNamespaceWithNodes creates a namespace and one dedicated node for each label set. Each node has capacity for one
// training pod.
func createNamespaceWithNodes(t *testing.T, labels ...map[string]string) string {
	t.Helper()
	size := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1"), corev1.ResourceMemory: resource.MustParse("1Gi"),
		corev1.ResourcePods: resource.MustParse("20")}
	return createNamespaceWithNodesOfSize(t, size, labels...)
}

// createNamespaceWithNodesOfSize is like createNamespaceWithNodes, but each node has the given capacity.
func createNamespaceWithNodesOfSize(t *testing.T, size corev1.ResourceList, labels ...map[string]string) string {
	t.Helper()
	ns := env.Namespace(t)
	for i, extra := range labels {
		name := fmt.Sprintf("%s-%d", ns, i)
		all := map[string]string{dedicatedLabel: ns}
		maps.Copy(all, extra)
		if err := env.Cluster.AddNode(t.Context(), name, all, size); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := env.Core.CoreV1().Nodes().Delete(context.Background(), name, metav1.DeleteOptions{}); err != nil {
				t.Error(err)
			}
		})
	}
	harness.Eventually(t, timeout, func() string {
		nodes, err := env.Core.CoreV1().Nodes().List(t.Context(), metav1.ListOptions{LabelSelector: dedicatedLabel + "=" + ns})
		if err != nil {
			t.Fatal(err)
		}
		for i := range nodes.Items {
			if taints := nodes.Items[i].Spec.Taints; len(taints) > 0 {
				return fmt.Sprintf("node %s has taint %s", nodes.Items[i].Name, taints[0].Key)
			}
		}
		return ""
	})
	return ns
}

// emptyNodeLabels returns n empty label sets for createNamespaceWithNodes.
func emptyNodeLabels(n int) []map[string]string { return make([]map[string]string, n) }

func skipWithoutGangScheduling(t *testing.T) {
	t.Helper()
	if !env.Cluster.HasGangScheduling() {
		t.Skip("this Kubernetes version has no gang scheduling: run make test SUITE=scheduling K8S=pinned")
	}
}

// gangRuntime returns a dedicatedRuntime with spec.scheduling set to the given YAML. It skips the test if the cluster
// cannot schedule it.
func gangRuntime(t *testing.T, ns string, spec trainer.TrainingRuntimeSpec, nodes int32, scheduling string) trainer.TrainingRuntimeSpec {
	t.Helper()
	skipWithoutGangScheduling(t)

	spec = dedicatedRuntime(ns, spec, nodes)
	harness.Must(t, yaml.UnmarshalStrict([]byte(scheduling), &spec.Scheduling))

	return spec
}

// dedicatedRuntime returns a runtime in which each training pod requires an entire dedicated node, and runs until the test
// removes its hold annotation.
func dedicatedRuntime(ns string, spec trainer.TrainingRuntimeSpec, nodes int32) trainer.TrainingRuntimeSpec {
	spec = harness.WithHeldPods(spec)
	spec.MLPolicy.NumNodes = &nodes
	for i := range spec.Template.Spec.ReplicatedJobs {
		rjob := &spec.Template.Spec.ReplicatedJobs[i]
		pod := &rjob.Template.Spec.Template.Spec
		pod.NodeSelector = map[string]string{dedicatedLabel: ns}
		if rjob.Name == "node" {
			pod.Containers[0].Resources.Requests = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1")}
		}
	}
	return spec
}

// listBoundPods returns the active training pods of a TrainJob that are bound to a node. It ignores pods of an earlier
// TrainJob with the same name.
func listBoundPods(t *testing.T, ns, job string) []corev1.Pod {
	t.Helper()
	js := env.GetJobSet(t, ns, job)
	if js == nil || !metav1.IsControlledBy(js, env.TrainJob(t, ns, job)) {
		return nil
	}
	var all []corev1.Pod
	for _, pod := range env.ListActivePods(t, ns, job, "node") {
		if pod.Spec.NodeName != "" && pod.Labels[jobset.JobSetUIDKey] == string(js.UID) {
			all = append(all, pod)
		}
	}
	return all
}

// waitForRunningPods waits until exactly n training pods of a TrainJob are running.
func waitForRunningPods(t *testing.T, ns, job string, n int) []corev1.Pod {
	t.Helper()
	var pods []corev1.Pod
	harness.Eventually(t, timeout, func() string {
		pods = nil
		for _, pod := range listBoundPods(t, ns, job) {
			if pod.Status.Phase == corev1.PodRunning {
				pods = append(pods, pod)
			}
		}
		if len(pods) != n {
			return fmt.Sprintf("%d pods of TrainJob %s are running, want %d; state %s: %s", len(pods), job, n, env.TrainJob(t, ns, job).Status.State,
				env.TrainJob(t, ns, job).Status.Message)
		}
		return ""
	})
	return pods
}

// getGangObjects returns a TrainJob's Workload and PodGroup. Each is nil if it does not exist.
func getGangObjects(t *testing.T, job *trainer.TrainJob) (workload, group *unstructured.Unstructured) {
	t.Helper()
	read := func(resource string) *unstructured.Unstructured {
		object, err := env.Dynamic.Resource(schema.GroupVersionResource{Group: "scheduling.k8s.io", Version: "v1beta1", Resource: resource}).
			Namespace(job.Namespace).Get(t.Context(), fmt.Sprintf("%s-%s", job.Name, job.UID[:8]), metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return nil
		}
		if err != nil {
			t.Fatal(err)
		}
		return object
	}
	return read("workloads"), read("podgroups")
}

// deleteAndWait deletes a TrainJob and waits until its pods, Workload and PodGroup no longer exist.
func deleteAndWait(t *testing.T, job *trainer.TrainJob) {
	t.Helper()
	env.DeleteTrainJob(t, job.Namespace, job.Name)
	harness.Eventually(t, timeout, func() string {
		if pods := env.ListPods(t, job.Namespace, job.Name, ""); len(pods) > 0 {
			return fmt.Sprintf("%d pods of TrainJob %s still exist", len(pods), job.Name)
		}
		if workload, group := getGangObjects(t, job); workload != nil || group != nil {
			return fmt.Sprintf("the Workload or PodGroup of TrainJob %s still exists", job.Name)
		}
		return ""
	})
}

// createPriorityClass creates a PriorityClass and returns its name.
func createPriorityClass(t *testing.T, name string, value int32) string {
	t.Helper()
	class := newPriorityClass(name, value)
	if _, err := env.Core.SchedulingV1().PriorityClasses().Create(t.Context(), class, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	return name
}

// getParallelism returns the number of training pods in a TrainJob's JobSet.
func getParallelism(t *testing.T, ns, job string) int32 {
	t.Helper()
	js := env.GetJobSet(t, ns, job)
	if js == nil {
		t.Fatalf("TrainJob %s has no JobSet", job)
	}
	for i := range js.Spec.ReplicatedJobs {
		if rjob := &js.Spec.ReplicatedJobs[i]; rjob.Name == "node" {
			if p, c := ptr.Deref(rjob.Template.Spec.Parallelism, 0), ptr.Deref(rjob.Template.Spec.Completions, 0); p != c {
				t.Fatalf("parallelism %d differs from completions %d", p, c)
			}
			return *rjob.Template.Spec.Parallelism
		}
	}
	return 0
}
