package gang

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// withServer adds a "server" replicated job with two pods that each require an entire node.
func withServer(spec trainer.TrainingRuntimeSpec) trainer.TrainingRuntimeSpec {
	server := builders.ReplicatedJob("server", "", "server")
	server.Template.Spec.Parallelism, server.Template.Spec.Completions = new(int32(2)), new(int32(2))
	server.Template.Spec.Template.Spec.Containers[0].Resources.Requests = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1")}
	spec.Template.Spec.ReplicatedJobs = append(spec.Template.Spec.ReplicatedJobs, server)
	return spec
}

// expectBoundPods waits until the bound pod counts match want, and checks that they remain stable.
func expectBoundPods(t *testing.T, ns string, want map[string]int) {
	t.Helper()
	check := func() string {
		for rjob, count := range want {
			pods, got := env.ListActivePods(t, ns, "a", rjob), 0
			for _, pod := range pods {
				if pod.Spec.NodeName != "" {
					got++
				}
			}
			if got != count || len(pods) == 0 {
				return fmt.Sprintf("%d of %d pods of replicated job %s are bound, want %d", got, len(pods), rjob, count)
			}
		}
		return ""
	}
	harness.Eventually(t, timeout, check)
	harness.Consistently(t, 2*time.Second, check)
}

// waitForSchedulerStatusMessage waits until the status message of TrainJob "a" includes the scheduler's message.
func waitForSchedulerStatusMessage(t *testing.T, ns string) {
	t.Helper()
	harness.Eventually(t, timeout, func() string {
		if message := env.TrainJob(t, ns, "a").Status.Message; !strings.Contains(message, "The scheduler reports: ") {
			return "the status does not include the scheduler's message: " + message
		}
		return ""
	})
}

// completeTrainJob lets the pods of TrainJob "a" finish, and waits until the TrainJob is Complete and its gang scheduling
// resources are deleted.
func completeTrainJob(t *testing.T, ns string) {
	t.Helper()
	env.ReleasePods(t, ns, "a", "")
	env.WaitForState(t, ns, "a", trainer.TrainJobComplete, "", timeout)
	harness.Eventually(t, timeout, func() string {
		workloads, err := env.Core.SchedulingV1beta1().Workloads(ns).List(t.Context(), metav1.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		groups, err := env.Core.SchedulingV1beta1().PodGroups(ns).List(t.Context(), metav1.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if len(workloads.Items)+len(groups.Items) > 0 {
			return fmt.Sprintf("%d Workloads and %d PodGroups still exist", len(workloads.Items), len(groups.Items))
		}
		return ""
	})
}

// In each case, the replicated jobs "node" and "server" have two pods each. The cluster has capacity for one "node" pod
// and two "server" pods. The scheduling level determines which pods are bound. The TrainJob completes once capacity is added.
func TestSchedulingLevels(t *testing.T) {
	t.Parallel()
	const role = "trainjob.test/role"
	for name, tc := range map[string]struct {
		scheduling   string
		node, server int
	}{
		"gang policy at the TrainJob level":  {scheduling: `{}`},
		"basic policy at the TrainJob level": {scheduling: `{schedulingPolicy: {basic: {}}}`, node: 1, server: 2},
		"one gang for both replicated jobs":  {scheduling: `{replicatedJobs: [{targetReplicatedJobs: [server, node]}]}`},
		"one gang per replicated job": {
			scheduling: `{replicatedJobs: [{targetReplicatedJobs: [server]}, {targetReplicatedJobs: [node]}]}`, server: 2,
		},
		"one gang per Job": {scheduling: `{replicatedJobs: [{targetReplicatedJobs: [node], job: {}}]}`, server: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := createNamespaceWithNodes(t, nil, map[string]string{role: "node"}, map[string]string{role: "server"}, map[string]string{role: "server"})
			spec := gangRuntime(t, ns, withServer(builders.TorchSpec()), 2, tc.scheduling)
			for _, rjob := range spec.Template.Spec.ReplicatedJobs {
				rjob.Template.Spec.Template.Spec.NodeSelector[role] = rjob.Name
			}
			env.NewRuntime(t, ns, spec)
			env.NewTrainJob(t, ns, "a")
			if tc.node == 0 {
				waitForSchedulerStatusMessage(t, ns)
			}
			expectBoundPods(t, ns, map[string]int{"node": tc.node, "server": tc.server})

			env.Kubectl(t, "label", "node", ns+"-0", role+"=node")
			waitForRunningPods(t, ns, "a", 2)
			completeTrainJob(t, ns)
		})
	}
}

// The launcher is created only after the workers are ready, so scheduling the gang must not depend on the launcher pod.
func TestGangWithDependsOn(t *testing.T) {
	t.Parallel()
	ns := createNamespaceWithNodes(t, emptyNodeLabels(2)...)
	spec := builders.TorchSpec()
	launcher := builders.ReplicatedJob("launcher", "", "launcher")
	launcher.DependsOn = []jobset.DependsOn{{Name: "node", Status: jobset.DependencyReady}}
	spec.Template.Spec.ReplicatedJobs = append(spec.Template.Spec.ReplicatedJobs, launcher)
	env.NewRuntime(t, ns, gangRuntime(t, ns, spec, 2, `{replicatedJobs: [{targetReplicatedJobs: [node, launcher]}]}`))
	env.NewTrainJob(t, ns, "a")
	expectBoundPods(t, ns, map[string]int{"node": 2, "launcher": 1})
	completeTrainJob(t, ns)
}

// The cluster has one device, so both pods can run only if they share the claim, and only one TrainJob can run at a time.
func TestJobResourceClaims(t *testing.T) {
	t.Parallel()
	ns := createNamespaceWithNodes(t, emptyNodeLabels(2)...)
	shell := env.NewShell(t)
	shell.Write(t, "devices.yaml", strings.ReplaceAll(`
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: NS}
spec: {selectors: [{cel: {expression: "device.driver == 'NS.test'"}}]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: NS}
spec: {driver: NS.test, allNodes: true, pool: {name: NS, generation: 1, resourceSliceCount: 1}, devices: [{name: slice}]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: slice, namespace: NS}
spec: {spec: {devices: {requests: [{name: slice, exactly: {deviceClassName: NS}}]}}}
`, "NS", ns))
	shell.Run(t, "kubectl apply -f devices.yaml")
	spec := gangRuntime(t, ns, builders.TorchSpec(), 2,
		`{replicatedJobs: [{targetReplicatedJobs: [node], job: {resourceClaims: [{name: slice, resourceClaimTemplateName: slice}]}}]}`)
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.ResourceClaims = spec.Scheduling.ReplicatedJobs[0].Job.ResourceClaims
	env.NewRuntime(t, ns, spec)
	env.NewTrainJob(t, ns, "a")
	waitForRunningPods(t, ns, "a", 2)
	claims, err := env.Core.ResourceV1().ResourceClaims(ns).List(t.Context(), metav1.ListOptions{})
	if err != nil || len(claims.Items) != 1 || claims.Items[0].Status.Allocation == nil {
		t.Errorf("got claims %v and error %v, want one allocated claim", claims, err)
	}

	t.Log("A suspension frees the device for another TrainJob")
	env.PatchTrainJob(t, ns, "a", harness.SuspendPatch)
	other := env.NewTrainJob(t, ns, "b")
	waitForRunningPods(t, ns, "b", 2)
	deleteAndWait(t, other)
	env.PatchTrainJob(t, ns, "a", harness.ResumePatch)
	waitForRunningPods(t, ns, "a", 2)
	completeTrainJob(t, ns)
}

// The trainer's replicated job has two replicas with two pods each. The three schedulable nodes have capacity for one
// replica, but the gang includes both.
func TestGangWithReplicas(t *testing.T) {
	t.Parallel()
	for name, scheduling := range map[string]string{"TrainJob": `{}`, "replicated job": `{replicatedJobs: [{targetReplicatedJobs: [node]}]}`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := createNamespaceWithNodes(t, emptyNodeLabels(4)...)
			env.Kubectl(t, "cordon", ns+"-0")
			spec := gangRuntime(t, ns, builders.TorchSpec(), 4, scheduling)
			spec.Template.Spec.ReplicatedJobs[0].Replicas = 2
			env.NewRuntime(t, ns, spec)
			env.NewTrainJob(t, ns, "a", builders.Trainer(trainer.Trainer{Command: []string{"torchrun", "train.py"}}))
			waitForSchedulerStatusMessage(t, ns)
			expectBoundPods(t, ns, map[string]int{"node": 0})

			env.Kubectl(t, "uncordon", ns+"-0")
			waitForRunningPods(t, ns, "a", 4)
			completeTrainJob(t, ns)
		})
	}
}
