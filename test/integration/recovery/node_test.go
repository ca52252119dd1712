package recovery

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/rand"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/test/cluster"
	"github.com/trainjob/controller/test/harness"
)

// createDedicatedNode creates a node, and configures the runtime to schedule exactly one training pod on it. That pod
// is evicted tolerationSeconds after the node becomes unreachable, with a grace period of one second.
func createDedicatedNode(t *testing.T, runtime *trainer.ClusterTrainingRuntime, tolerationSeconds int64) string {
	t.Helper()
	const dedicated = "trainjob.test/dedicated"
	name, nodes := "dedicated-"+rand.String(8), env.Core.CoreV1().Nodes()
	template, err := nodes.Get(t.Context(), "node-0", metav1.GetOptions{})
	must(t, err)
	capacity := template.Status.Capacity
	capacity[corev1.ResourcePods] = resource.MustParse("10")
	_, err = nodes.Create(t.Context(), &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: template.Annotations, Labels: map[string]string{corev1.LabelHostname: name}},
		Spec:       corev1.NodeSpec{Taints: []corev1.Taint{{Key: dedicated, Value: name, Effect: corev1.TaintEffectNoSchedule}}},
		Status:     corev1.NodeStatus{Capacity: capacity, Allocatable: capacity},
	}, metav1.CreateOptions{})
	must(t, err)
	harness.Eventually(t, harness.Timeout, func() string {
		node, err := nodes.Get(t.Context(), name, metav1.GetOptions{})
		if must(t, err); len(node.Spec.Taints) > 1 {
			return fmt.Sprintf("node %s has taints %v", name, node.Spec.Taints)
		}
		return ""
	})
	for _, pod := range trainingPodTemplates(runtime) {
		pod.Spec.TerminationGracePeriodSeconds = new(int64(1))
		pod.Spec.Tolerations = []corev1.Toleration{
			{Key: dedicated, Value: name},
			{
				Key:               corev1.TaintNodeUnreachable,
				Operator:          corev1.TolerationOpExists,
				Effect:            corev1.TaintEffectNoExecute,
				TolerationSeconds: &tolerationSeconds,
			},
		}
		// There are as many ranks as eligible nodes, so spreading the pods places exactly one on each node.
		pod.Spec.TopologySpreadConstraints = []corev1.TopologySpreadConstraint{{
			MaxSkew:           1,
			TopologyKey:       corev1.LabelHostname,
			WhenUnsatisfiable: corev1.DoNotSchedule,
			NodeTaintsPolicy:  new(corev1.NodeInclusionPolicyHonor),
			LabelSelector:     &metav1.LabelSelector{MatchLabels: map[string]string{jobset.JobSetNameKey: jobName}},
		}}
	}
	return name
}

// stopKubelet simulates a node that stops responding: its lease is not renewed, and its pods never terminate.
func stopKubelet(t *testing.T, node string) {
	t.Helper()
	// kwok ignores a node whose lease has another holder, but may still manage the node's pods, depending on the
	// startup order of its controllers. Set the hold annotation so that the pods never finish terminating.
	pods, err := env.Core.CoreV1().Pods("").List(t.Context(), metav1.ListOptions{FieldSelector: "spec.nodeName=" + node})
	must(t, err)
	for _, pod := range pods.Items {
		fixture{t: t, namespace: pod.Namespace}.setHoldAnnotation(pod, cluster.HoldTerminating)
	}
	// Set renewTime, because the node lifecycle controller does not expire a lease that changed after its last renewal.
	patch := fmt.Appendf(nil, `{"spec":{"holderIdentity":"test","leaseDurationSeconds":3600,"renewTime":%q}}`, time.Now().Format(metav1.RFC3339Micro))
	_, err = env.Core.CoordinationV1().Leases(corev1.NamespaceNodeLease).Patch(t.Context(), node, types.MergePatchType, patch, metav1.PatchOptions{})
	must(t, err)
}

// splitByNode returns the pod on the given node, and the remaining pods.
func splitByNode(t *testing.T, pods []corev1.Pod, node string) (corev1.Pod, []corev1.Pod) {
	t.Helper()
	i := slices.IndexFunc(pods, func(pod corev1.Pod) bool { return pod.Spec.NodeName == node })
	if i < 0 {
		t.Fatalf("no pod found on node %s", node)
	}
	return pods[i], slices.Concat(pods[:i], pods[i+1:])
}

// forceDelete simulates an administrator force deleting a pod.
func (f fixture) forceDelete(pod corev1.Pod) {
	f.t.Helper()
	must(f.t, env.Core.CoreV1().Pods(f.namespace).Delete(f.t.Context(), pod.Name, *metav1.NewDeleteOptions(0)))
}

// The TrainJobs in this test do not have a progress deadline.
func TestUnreachableNode(t *testing.T) {
	t.Parallel()
	env.ProvisionVolumes(t)
	files, err := filepath.Glob(artifactPath("runtimes/*.yaml"))
	if must(t, err); len(files) == 0 {
		t.Fatal("found no runtimes")
	}
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".yaml")
		if name == "kustomization" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runtime := defaultRuntime(t, name)
			node := createDedicatedNode(t, runtime, 0)
			f := newFixture(t, runtime)
			status, pods := f.waitForRunning(0)
			lost, healthy := splitByNode(t, pods, node)
			stopKubelet(t, node)
			f.waitFor("a failure", func(s *trainer.TrainJobStatus) bool { return s.LastFailure != nil })

			if status.Elastic != nil {
				t.Log("The other ranks continue, and the pod is replaced")
				f.waitForPods(numRanks)
				status, _ = f.waitForRunning(0)
				expectFailure(t, status, trainer.FailureNodeLost, lost)
				if !f.podExists(healthy[0]) || !f.podExists(healthy[1]) {
					t.Error("a healthy pod was deleted")
				}
				return
			}
			f.waitForDeleted(healthy...)
			f.forceDelete(lost) // This fails if the controller has deleted the pod.
			status, _ = f.waitForRunning(1)
			expectFailure(t, status, trainer.FailureNodeLost, lost)
			f.waitForWarning(controller.EventRestarted, lost.Name, node, "NodeLost")
		})
	}
}

// The test is not parallel because it restarts the controller with a different flag.
func TestForceDeletion(t *testing.T) {
	must(t, env.Cluster.Apply(t.Context(), artifactPath("rbac/force-delete-pods")))
	env.StopControllerForTest(t)
	must(t, env.StartController(t.Context(), "--force-delete-pods-on-unreachable-nodes"))
	t.Cleanup(func() { must(t, env.StopController()) })
	must(t, env.WaitForWebhooks(t.Context()))
	since := env.AuditPosition(t)

	runtime := defaultRuntime(t, preflightRuntime)
	node := createDedicatedNode(t, runtime, 0)
	slowRuntime := torchRuntime(t, 1)
	trainingPodTemplates(slowRuntime)[0].Spec.TerminationGracePeriodSeconds = new(int64(1))
	f, slow := newFixture(t, runtime), newFixture(t, slowRuntime)
	_, pods := f.waitForRunning(0)
	lost, _ := splitByNode(t, pods, node)
	_, slowPods := slow.waitForRunning(0)

	t.Log("A pod is slow to terminate on a reachable node")
	slow.evict(slowPods[0])
	env.WaitForRequest(t, since, "", "get", "nodes", http.StatusOK)

	t.Log("Another node is marked unreachable, bypassing the node monitor grace period")
	stopKubelet(t, node)
	harness.Eventually(t, harness.Timeout, func() string {
		patch := []byte(`{"status":{"conditions":[{"type":"Ready","status":"Unknown"}]}}`)
		_, err := env.Core.CoreV1().Nodes().PatchStatus(t.Context(), node, patch)
		if must(t, err); f.podExists(lost) {
			return "the pod on the unreachable node still exists"
		}
		return ""
	})
	f.waitForWarning(controller.EventPodForceDeleted, lost.Name, node)
	if status, _ := f.waitForRunning(1); status.LastFailure == nil || status.LastFailure.Pod != lost.Name {
		t.Errorf("got lastFailure %+v, want pod %s", status.LastFailure, lost.Name)
	}
	if !slow.podExists(slowPods[0]) {
		t.Error("the pod on the reachable node was deleted")
	}
}
