package stack

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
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
	return harness.WithPodAnnotation(runtime.Spec, "node", cluster.HoldAnnotation, cluster.HoldPending)
}

// waitForBoundPods waits until all pods of a TrainJob are bound to a node, and returns them by index.
func waitForBoundPods(t *testing.T, namespace, job string, numPods int) map[string]corev1.Pod {
	t.Helper()
	byIndex := map[string]corev1.Pod{}
	harness.Eventually(t, harness.Timeout, func() string {
		clear(byIndex)
		for _, pod := range env.ListActivePods(t, namespace, job, "node") {
			if pod.Spec.NodeName != "" {
				byIndex[pod.Annotations[batchv1.JobCompletionIndexAnnotation]] = pod
			}
		}
		if len(byIndex) != numPods {
			return fmt.Sprintf("got %d scheduled pods for TrainJob %s, want %d", len(byIndex), job, numPods)
		}
		return ""
	})
	return byIndex
}

// terminatePreflight simulates the kubelet by marking a pod's preflight container as terminated, with a report from the GPU check.
// The report is omitted for exit code 143.
func terminatePreflight(t *testing.T, pod corev1.Pod, exitCode int32, outcome report.Outcome, reason string) {
	t.Helper()
	exited := &corev1.Pod{Status: corev1.PodStatus{Phase: corev1.PodFailed}}
	builders.Preflight(exitCode, string(outcome), reason, time.Now())(exited)
	if outcome == report.Fatal { // A fatal result is never a fault of the node.
		state := exited.Status.InitContainerStatuses[0].State.Terminated
		state.Message = strings.ReplaceAll(state.Message, `"scope":"Node"`, `"scope":"Job"`)
	}
	patchPodStatus(t, pod, exited.Status)
}

func patchPodStatus(t *testing.T, pod corev1.Pod, status corev1.PodStatus) {
	t.Helper()
	patch, err := json.Marshal(map[string]any{"status": status})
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
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, preflightRuntime(t, "torch-distributed-preflight"))
	env.NewTrainJob(t, namespace, "a", builders.Trainer(trainer.Trainer{NumNodes: new(int32(3))}))
	bad := waitForBoundPods(t, namespace, "a", 3)["2"]
	terminatePreflight(t, bad, 30, report.Fatal, "CUDADriverTooOld")
	job := env.WaitForState(t, namespace, "a", trainer.TrainJobFailed, "CUDADriverTooOld", harness.Timeout)
	if message := job.Status.Message; !strings.Contains(message, bad.Spec.NodeName) || !strings.Contains(message, "check result") {
		t.Errorf("status.message = %q, want the node and the result of the check", message)
	}
	if p := job.Status.Preflight; p == nil || p.Outcome != "Fatal" || len(p.Nodes) != 1 || p.Nodes[0] != bad.Spec.NodeName {
		t.Errorf("unexpected status.preflight: %+v", p)
	}
	if job.Status.Restarts != 0 {
		t.Errorf("got %d restarts, want 0", job.Status.Restarts)
	}
	harness.Eventually(t, harness.Timeout, func() string {
		events := env.Kubectl(t, "-n", namespace, "get", "events", "-o", "custom-columns=R:.reason,M:.message", "--no-headers")
		if !strings.Contains(events, "pod 2 on node") {
			return "expected an event that mentions pod 2, got:\n" + events
		}
		if js := env.GetJobSet(t, namespace, "a"); js != nil && trainjob.JobSetActive(js) {
			return "the JobSet is still active"
		}
		return ""
	})
}

// waitForReplacementPod waits until a single-node TrainJob has a bound pod other than old.
func waitForReplacementPod(t *testing.T, old corev1.Pod) corev1.Pod {
	t.Helper()
	var replacement corev1.Pod
	harness.Eventually(t, harness.Timeout, func() string {
		for _, replacement = range env.ListActivePods(t, old.Namespace, "a", "node") {
			if replacement.UID != old.UID && replacement.Spec.NodeName != "" {
				return ""
			}
		}
		return "the pod has not been replaced"
	})
	return replacement
}

func TestPreflightNodeExclusion(t *testing.T) {
	t.Parallel()
	for reason, fail := range map[string]func(*testing.T, corev1.Pod){
		"GPULost": func(t *testing.T, pod corev1.Pod) { terminatePreflight(t, pod, 21, report.Reschedule, "GPULost") },
		// The container runtime cannot start any GPU container on a node with a broken driver.
		"PreflightStartError": func(t *testing.T, pod corev1.Pod) {
			patchPodStatus(t, pod, corev1.PodStatus{Phase: corev1.PodFailed, InitContainerStatuses: []corev1.ContainerStatus{{
				Name: trainer.ContainerPreflight,
				State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{
					ExitCode:   128,
					Reason:     "StartError",
					Message:    "failed to create containerd task: nvidia-container-cli: initialization error: nvml error: driver not loaded",
					FinishedAt: metav1.Now(),
				}},
			}}})
		},
	} {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			namespace := env.Namespace(t)
			env.NewRuntime(t, namespace, preflightRuntime(t, "torch-distributed-preflight"))
			env.NewTrainJob(t, namespace, "a")

			// Termination by a signal is not the result of a check. It is a counted failure, and excludes no node.
			first := waitForBoundPods(t, namespace, "a", 1)["0"]
			terminatePreflight(t, first, 143, "", "")
			bad := waitForReplacementPod(t, first)
			if p := env.TrainJob(t, namespace, "a").Status.Preflight; p != nil {
				t.Errorf("got status.preflight %+v after the container was terminated by a signal, want none", p)
			}

			fail(t, bad)
			moved := waitForReplacementPod(t, bad)
			wantRestarts := int32(2)
			wantExcluded := []trainer.AvoidedNode{{Name: bad.Spec.NodeName, Reason: reason, Faulty: true, Excluded: true}}
			event := "NodeExcluded"

			// Without a check that confirms the fault, the node is only avoided. So is the only other node, because of the first
			// failure. The scheduler can therefore choose either, and then a second fault excludes the faulty one.
			isConfirmed := reason != "PreflightStartError"
			switch {
			case isConfirmed:
			case moved.Spec.NodeName == bad.Spec.NodeName:
				fail(t, moved)
				moved = waitForReplacementPod(t, moved)
				wantRestarts++
			default:
				wantExcluded = nil
				event = "NodeAvoided"
			}

			if moved.Spec.NodeName == bad.Spec.NodeName {
				t.Errorf("the replacement pod was scheduled on the faulty node %s", bad.Spec.NodeName)
			}
			status := env.TrainJob(t, namespace, "a").Status
			if status.Restarts != wantRestarts {
				t.Errorf("got %d restarts, want %d", status.Restarts, wantRestarts)
			}
			r := ptr.Deref(status.Recovery, trainer.RecoveryStatus{})
			excluded := slices.DeleteFunc(slices.Clone(r.Nodes), func(node trainer.AvoidedNode) bool { return !node.Excluded })
			if r.CountedFailures != 1 || !slices.Equal(excluded, wantExcluded) {
				t.Errorf("got status.recovery %+v, want 1 counted failure and excluded nodes %v", r, wantExcluded)
			}
			waitForWarning(t, namespace, event, bad.Spec.NodeName)
		})
	}
}

// A mistake in a runtime's own init container is no sign of a faulty node, even if the container is named preflight.
func TestOwnContainerNamedPreflight(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	spec := preflightRuntime(t, "torch-distributed")
	spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.InitContainers = []corev1.Container{{Name: "preflight", Image: "check:test"}}
	env.NewRuntime(t, namespace, spec)
	env.NewTrainJob(t, namespace, "a", func(job *trainer.TrainJob) { job.Spec.BackoffLimit = new(int32(0)) })

	exit := corev1.ContainerStateTerminated{
		ExitCode:   128,
		Reason:     "StartError",
		Message:    `failed to create containerd task: exec: "/check.sh": permission denied`,
		FinishedAt: metav1.Now(),
	}
	patchPodStatus(t, waitForBoundPods(t, namespace, "a", 1)["0"], corev1.PodStatus{
		Phase:                 corev1.PodFailed,
		InitContainerStatuses: []corev1.ContainerStatus{{Name: "preflight", State: corev1.ContainerState{Terminated: &exit}}},
	})

	status := env.WaitForState(t, namespace, "a", trainer.TrainJobFailed, "", harness.Timeout).Status
	if status.Restarts != 0 || status.Preflight != nil || status.LastFailure.Reason != trainer.FailureStartError {
		t.Errorf("got %d restarts, preflight result %+v and failure %+v, want only a StartError", status.Restarts, status.Preflight, status.LastFailure)
	}
	for _, node := range ptr.Deref(status.Recovery, trainer.RecoveryStatus{}).Nodes {
		if node.Faulty {
			t.Errorf("node %s is marked as faulty", node.Name)
		}
	}
}
