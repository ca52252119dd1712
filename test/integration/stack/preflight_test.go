package stack

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/cluster"
	"github.com/trainjob/controller/test/harness"
)

// preflightRuntime returns a bundled runtime whose pods stay Pending after binding, so that the test can set
// their status.
func preflightRuntime(t *testing.T, name string) trainer.TrainingRuntimeSpec {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(harness.SourceDir(), "artifacts", "runtimes", name+".yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var runtime trainer.ClusterTrainingRuntime
	if err := yaml.UnmarshalStrict(data, &runtime); err != nil {
		t.Fatal(err)
	}
	return withPodAnnotation(runtime.Spec, "node", cluster.HoldAnnotation, cluster.HoldPending)
}

// waitForBoundPods waits until all pods of a TrainJob are bound to a node, and returns them by rank.
func waitForBoundPods(t *testing.T, namespace, job string, ranks int) map[string]corev1.Pod {
	t.Helper()
	byRank := map[string]corev1.Pod{}
	harness.Eventually(t, harness.Timeout, func() string {
		clear(byRank)
		for _, pod := range listActivePods(t, namespace, job, "node") {
			if pod.Spec.NodeName != "" {
				byRank[pod.Annotations[batchv1.JobCompletionIndexAnnotation]] = pod
			}
		}
		if len(byRank) != ranks {
			return fmt.Sprintf("got %d scheduled pods for TrainJob %s, want %d", len(byRank), job, ranks)
		}
		return ""
	})
	return byRank
}

// terminatePreflight simulates the kubelet by marking a pod's preflight container as terminated, with a report from the GPU check.
// The report is omitted for exit code 143.
func terminatePreflight(t *testing.T, pod corev1.Pod, exitCode int32, outcome report.Outcome, reason string) {
	t.Helper()
	exited := &corev1.Pod{Status: corev1.PodStatus{Phase: corev1.PodFailed}}
	builders.Preflight(exitCode, string(outcome), reason, time.Now())(exited)
	patch, err := json.Marshal(map[string]any{"status": exited.Status})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := env.Core.CoreV1().Pods(pod.Namespace).Patch(t.Context(), pod.Name, types.StrategicMergePatchType, patch,
		metav1.PatchOptions{}, "status"); err != nil {
		t.Fatal(err)
	}
}

func TestPreflightFatalFailure(t *testing.T) {
	t.Parallel()
	for _, runtime := range []string{"torch-distributed-preflight", "torch-elastic-preflight"} {
		t.Run(runtime, func(t *testing.T) {
			t.Parallel()
			namespace := env.Namespace(t)
			env.NewRuntime(t, namespace, preflightRuntime(t, runtime))
			env.NewTrainJob(t, namespace, "a", builders.Trainer(trainer.Trainer{NumNodes: new(int32(3))}))
			bad := waitForBoundPods(t, namespace, "a", 3)["2"]
			terminatePreflight(t, bad, 30, report.Fatal, "CUDADriverTooOld")
			job := env.WaitForState(t, namespace, "a", trainer.TrainJobFailed, "CUDADriverTooOld", harness.Timeout)
			if want := "Preflight failed on node " + bad.Spec.NodeName + ": check result"; job.Status.Message != want {
				t.Errorf("status.message = %q, want %q", job.Status.Message, want)
			}
			if p := job.Status.Preflight; p == nil || p.Outcome != "Fatal" || len(p.Nodes) != 1 || p.Nodes[0] != bad.Spec.NodeName {
				t.Errorf("unexpected status.preflight: %+v", p)
			}
			harness.Eventually(t, harness.Timeout, func() string {
				events := env.Kubectl(t, "-n", namespace, "get", "events", "-o", "custom-columns=R:.reason,M:.message", "--no-headers")
				if !strings.Contains(events, "rank 2 on node") {
					return "expected an event that mentions rank 2, got:\n" + events
				}
				if js := env.GetJobSet(t, namespace, "a"); js != nil && trainjob.JobSetActive(js) {
					return "the JobSet is still active"
				}
				return ""
			})
		})
	}
}

// waitForReplacementPod waits until a single-node TrainJob has a bound pod other than old.
func waitForReplacementPod(t *testing.T, old corev1.Pod) corev1.Pod {
	t.Helper()
	var replacement corev1.Pod
	harness.Eventually(t, harness.Timeout, func() string {
		for _, replacement = range listActivePods(t, old.Namespace, "a", "node") {
			if replacement.UID != old.UID && replacement.Spec.NodeName != "" {
				return ""
			}
		}
		return "the pod has not been replaced"
	})
	return replacement
}

// The test is not parallel because it quarantines a cluster node that other tests use.
func TestPreflightNodeQuarantine(t *testing.T) {
	namespace := env.Namespace(t)
	spec := preflightRuntime(t, "torch-distributed-preflight")
	spec.Template.Spec.FailurePolicy.MaxRestarts = 1
	env.NewRuntime(t, namespace, spec)
	env.NewTrainJob(t, namespace, "a")

	// Termination by a signal is not a check failure. It counts toward maxRestarts, but not toward the reschedule limit.
	first := waitForBoundPods(t, namespace, "a", 1)["0"]
	terminatePreflight(t, first, 143, "", "")
	bad := waitForReplacementPod(t, first)
	if p := env.TrainJob(t, namespace, "a").Status.Preflight; p != nil {
		t.Errorf("got status.preflight %+v after the container was terminated by a signal, want none", p)
	}

	t.Cleanup(func() { // t.Context() is canceled before cleanup runs
		ctx := context.WithoutCancel(t.Context())
		if out, err := env.TryKubectl(ctx, "label", "node", bad.Spec.NodeName, trainer.LabelQuarantined+"-"); err != nil {
			t.Errorf("failed to remove the quarantine label: %v\n%s", err, out)
		}
	})
	terminatePreflight(t, bad, 21, report.Reschedule, "GPULost")
	harness.Eventually(t, harness.Timeout, func() string {
		node, err := env.Core.CoreV1().Nodes().Get(t.Context(), bad.Spec.NodeName, metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if node.Labels[trainer.LabelQuarantinedBy] != namespace {
			return "the node is not quarantined"
		}
		return ""
	})
	if moved := waitForReplacementPod(t, bad); moved.Spec.NodeName == bad.Spec.NodeName {
		t.Errorf("the replacement pod was scheduled on quarantined node %s", bad.Spec.NodeName)
	}
	harness.Eventually(t, harness.Timeout, func() string {
		if s := env.TrainJob(t, namespace, "a").Status; s.Restarts != 2 || s.Preflight == nil || s.Preflight.Reason != "GPULost" {
			return fmt.Sprintf("got %d restarts and preflight status %+v, want 2 restarts and reason GPULost", s.Restarts, s.Preflight)
		}
		cm, err := env.Core.CoreV1().ConfigMaps(namespace).Get(t.Context(), "a-preflight", metav1.GetOptions{})
		if err != nil || cm.Data["reschedules"] != "1" {
			return fmt.Sprintf("got ConfigMap %v (error: %v), want a reschedule count of 1", cm, err)
		}
		return ""
	})
}
