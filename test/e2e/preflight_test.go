//go:build linux

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/nodes"
)

// withPreflight returns the spec of preflightRuntime with the fake trainer instead of PyTorch, and sets the given
// environment variables on the preflight container.
func withPreflight(variables ...string) trainer.TrainingRuntimeSpec {
	return withPreflightEnv(withFakeTrainer(preflightRuntime), variables...)
}

// withPreflightEnv adds environment variables (NAME=VALUE) to the preflight container. Every pod writes its report to /shared.
func withPreflightEnv(spec trainer.TrainingRuntimeSpec, variables ...string) trainer.TrainingRuntimeSpec {
	check := &firstPod(&spec).InitContainers[0]
	for _, variable := range append(variables, "PREFLIGHT_REPORT_FILE=/shared/report-$(INDEX)") {
		name, value, _ := strings.Cut(variable, "=")
		check.Env = append(check.Env, corev1.EnvVar{Name: name, Value: value})
	}
	check.Env = slices.Insert(check.Env, 0, corev1.EnvVar{Name: "INDEX", ValueFrom: &corev1.EnvVarSource{
		FieldRef: &corev1.ObjectFieldSelector{FieldPath: "metadata.annotations['" + batchv1.JobCompletionIndexAnnotation + "']"},
	}})
	return spec
}

// withNodes sets the number of training pods and the trainer arguments. Each node runs one process.
func withNodes(n int32, args ...string) builders.TrainJobOption {
	return func(job *trainer.TrainJob) {
		withArgs(args...)(job)
		job.Spec.Trainer.NumNodes = &n
	}
}

// reports returns the latest preflight reports of the first n pods.
func (s *scenario) reports(n int) []report.Report {
	s.t.Helper()
	all := make([]report.Report, n)
	for index := range all {
		data, err := os.ReadFile(filepath.Join(s.dir(), fmt.Sprintf("report-%d", index)))
		if err != nil {
			s.t.Fatal(err)
		}
		if err := json.Unmarshal(data, &all[index]); err != nil {
			s.t.Fatal(err)
		}
	}
	return all
}

// checkStartedPods checks which pods have started training. Each pod writes a file when it starts.
func (s *scenario) checkStartedPods(want ...string) {
	s.t.Helper()
	files, err := filepath.Glob(filepath.Join(s.dir(), "started-*"))
	if err != nil {
		s.t.Fatal(err)
	}
	var got []string
	for _, file := range files {
		got = append(got, strings.TrimPrefix(filepath.Base(file), "started-"))
	}
	slices.Sort(got)
	if !slices.Equal(want, got) {
		s.t.Errorf("got started pods %v, want %v", got, want)
	}
}

// expectCheckResults verifies which preflight checks passed and which were skipped on each of the first n pods.
func expectCheckResults(n int, passed, skipped string) func(*scenario) {
	return func(s *scenario) {
		s.t.Helper()
		for index, r := range s.reports(n) {
			got := map[report.Status]string{}
			for _, check := range r.Checks {
				got[check.Status] = strings.TrimSpace(got[check.Status] + " " + check.Name)
			}
			if diff := cmp.Diff(map[report.Status]string{report.StatusPass: passed, report.StatusSkipped: skipped}, got); diff != "" {
				s.t.Errorf("unexpected checks for pod %d (-want +got):\n%s", index, diff)
			}
			s.t.Logf("pod %d on %s: checks took %d ms", index, r.Node, r.DurationMS)
		}
	}
}

// preflightLog runs the documented kubectl logs command and returns the preflight log for a pod.
func (s *scenario) preflightLog(index int) string {
	s.t.Helper()
	command := strings.Replace(harness.Commands(s.t, "admin/preflight.md", "kubectl logs"), "POD", s.pod(index).Name+" -n "+s.namespace, 1)
	log := env.Kubectl(s.t, strings.Fields(command)[1:]...)
	s.t.Logf("%s\n%s", command, log)
	return log
}

// expectPreflightFailure waits until the TrainJob fails because of a preflight check. It verifies the number of restarts,
// that no node is excluded and that no pod has started training.
func expectPreflightFailure(reason string, restarts int32) func(*scenario) {
	return func(s *scenario) {
		s.t.Helper()
		s.waitForState(trainer.TrainJobFailed, trainingTimeout)
		s.t.Log(s.waitForFailure(reason).Status.Message)
		s.checkRestarts(restarts)
		s.checkCountedFailures(0)
		if excluded := s.excludedNodes(); len(excluded) > 0 {
			s.t.Errorf("got excluded nodes %v, want none", excluded)
		}
		s.waitForEvent(reason, "Preflight checks")
		expectNoRunningPods(s)
		s.checkStartedPods()
	}
}

func TestPreflightPass(t *testing.T) {
	t.Parallel()
	given(t, "a TrainJob with four pods", withPreflight(), withNodes(4, "-steps=10")).
		then("it completes", expectComplete).
		then("its status lists the skipped checks", func(s *scenario) {
			if found := s.waitForPreflight(report.Pass, "Passed"); !strings.Contains(found.Message, "skipped: gpu, cuda, nccl, torchrun") {
				s.t.Errorf("unexpected message %q", found.Message)
			}
		}).
		then("the checks that do not require a GPU or PyTorch passed", expectCheckResults(4, "storage api dns", "gpu cuda nccl torchrun")).
		then("each report has the correct index and node", func(s *scenario) {
			for index, r := range s.reports(4) {
				if node := s.pod(index).Spec.NodeName; ptr.Deref(r.Index, -1) != index || r.NumNodes != 4 || r.Node != node {
					s.t.Errorf("got report %+v, want pod %d of 4 on node %s", r, index, node)
				}
			}
		}).
		then("the documented kubectl command shows the checks", func(s *scenario) {
			if !strings.Contains(s.preflightLog(0), "PASS") {
				s.t.Error("expected the preflight log to contain PASS")
			}
		}).
		then("it completed all training steps", expectTrainingRuns(1, 4, 10)).
		then("all four pods started training", func(s *scenario) { s.checkStartedPods("0", "1", "2", "3") })
}

// fakeNvidiaSMI reports eight GPUs and driver version 535. After the trainer injects its fault, the script reports a
// "GPU is lost" error on the node specified in /shared/bad-node.
const fakeNvidiaSMI = `#!/bin/sh
if [ -e /shared/fault-injected ] && [ "$PREFLIGHT_NODE" = "$(cat /shared/bad-node)" ]; then
  echo "Unable to determine the device handle for GPU0000:01:00.0: GPU is lost.  Reboot the system to recover this GPU"
  exit 15
fi
case "$1" in
"") echo "| NVIDIA-SMI 535.104.05   Driver Version: 535.104.05   CUDA Version: 12.2 |" ;;
-L) for i in 0 1 2 3 4 5 6 7; do echo "GPU $i: NVIDIA H100 80GB HBM3 (UUID: GPU-$i)"; done ;;
*pstate) for i in 0 1 2 3 4 5 6 7; do echo "$i, NVIDIA H100 80GB HBM3, P0"; done ;;
*volatile.total | *retired_pages.pending) for i in 0 1 2 3 4 5 6 7; do echo "$i, 0"; done ;;
*) exit 2 ;;
esac
`

// givenGPUTrainJob starts a scenario with a TrainJob that requests eight GPUs per node and overrides the image and CUDA
// version. The GPUs are simulated with an extended resource, and the first node is the faulty node.
func givenGPUTrainJob(t *testing.T, cudaVersion string, args ...string) *scenario {
	t.Helper()
	for _, node := range nodes.Names {
		env.Kubectl(t, "patch", "node", node, "--subresource=status", "--type=merge", "-p", `{"status":{"capacity":{"nvidia.com/gpu":"800"}}}`)
	}
	s := newScenario(t, "a TrainJob with eight GPUs per node and CUDA "+cudaVersion, withPreflight())
	for name, content := range map[string]string{"nvidia-smi": fakeNvidiaSMI, "bad-node": nodes.Names[0]} {
		if err := os.WriteFile(filepath.Join(s.dir(), name), []byte(content), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, node := range nodes.Names { // Wait for the kubelet to update status.allocatable.
		env.Kubectl(t, "wait", "node", node, `--for=jsonpath={.status.allocatable.nvidia\.com/gpu}=800`, "--timeout="+defaultTimeout.String())
	}
	env.NewTrainJob(t, s.namespace, s.job, withNodes(2, args...), func(job *trainer.TrainJob) {
		job.Spec.Trainer.Image, job.Spec.Trainer.NumProcPerNode = new(testbed.DebianImage), new(int32(1))
		job.Spec.Trainer.Env = []corev1.EnvVar{{Name: "PATH", Value: "/shared:/usr/bin:/bin"}, {Name: "CUDA_VERSION", Value: cudaVersion}}
		job.Spec.Trainer.ResourcesPerNode = &corev1.ResourceRequirements{Limits: corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("8")}}
	})
	return s
}

// TestPreflightNodeFault covers the gpu check in KEP-3416.
func TestPreflightNodeFault(t *testing.T) {
	t.Parallel()
	bad, good := nodes.Names[0], nodes.Names[1]
	givenGPUTrainJob(t, "12.2", "-steps=10", "-fault=crash:0:7:once").
		when("a GPU is lost during training", waitForFault).
		then("preflight fails after the restart, and an event names the node", func(s *scenario) {
			s.waitForEvent("NodeExcluded", "GPULost", bad)
		}).
		then("the TrainJob completes", expectComplete).
		then("all its pods are on the healthy node", expectPodsOnNode(good)).
		then("only the faulty node is excluded", func(s *scenario) {
			want := []trainer.AvoidedNode{{Name: bad, Reason: "GPULost", Faulty: true, Excluded: true}}
			if diff := cmp.Diff(want, s.excludedNodes()); diff != "" {
				s.t.Errorf("unexpected excluded nodes (-want +got):\n%s", diff)
			}
		}).
		then("it restarted twice, and only the crash was counted", func(s *scenario) {
			s.checkRestarts(2)
			s.checkCountedFailures(1)
		})
	given(t, "another TrainJob", torchRuntime(), withNodes(2, "-steps=10")).
		then("it completes", expectComplete).
		then("it also used the node that the first TrainJob excluded", expectPodsOnBothNodes)
}

func TestPreflightRescheduleOnce(t *testing.T) {
	t.Parallel()
	spec := withPreflight("PREFLIGHT_GPU_COUNT=1", "PATH=/shared:/usr/bin:/bin")
	s := newScenario(t, "a TrainJob in which nvidia-smi fails with an error that does not identify a faulty node", spec)
	const script = "#!/bin/sh\necho 'Failed to initialize NVML: Unknown Error'\nexit 255\n"
	if err := os.WriteFile(filepath.Join(s.dir(), "nvidia-smi"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	env.NewTrainJob(t, s.namespace, s.job, withNodes(2, "-steps=10"), func(job *trainer.TrainJob) {
		job.Spec.Trainer.Image = new(testbed.DebianImage)
	})
	expectOneReschedule(s, "GPUAccessLost")
}

// expectOneReschedule checks that a TrainJob fails a check, restarts once, and stops when the check fails again.
func expectOneReschedule(s *scenario, reason string) {
	s.t.Helper()
	s.then("it fails after being rescheduled once", expectPreflightFailure(reason, 1)).
		then("an event reports the cause of the restart", func(s *scenario) { s.waitForEvent("Restarted", reason) })
}

// TestPreflightWithPyTorch covers a failure of the torchrun check in KEP-3416.
func TestPreflightWithPyTorch(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)
	job, spec := testbed.Example(preflightRuntime)
	job.Spec.Trainer.NumNodes = new(int32(1))
	job.Spec.Trainer.Env = []corev1.EnvVar{{Name: "TORCH_ELASTIC_SHUTDOWN_TIMEOUT", Value: "soon"}}
	spec = withPreflightEnv(spec, "PREFLIGHT_TIMEOUT=10m") // Importing PyTorch can take minutes on a loaded machine.
	s := given(t, "a TrainJob with an invalid torchrun setting", spec, builders.Trainer(*job.Spec.Trainer))
	expectOneReschedule(s, "TorchrunFailed")
	s.preflightLog(0)
}

func TestPreflightRetryInPlace(t *testing.T) {
	t.Parallel()
	// The timeout allows retries after 1, 2, 4 and 8 seconds.
	spec := withPreflight("KUBERNETES_SERVICE_HOST=127.0.0.1", "KUBERNETES_SERVICE_PORT=1", "PREFLIGHT_TIMEOUT=15s", "PREFLIGHT_SKIP=storage")
	given(t, "a TrainJob that cannot reach the API server", spec, withNodes(1, "-steps=10")).
		then("it fails without a restart", expectPreflightFailure("APIUnreachable", 0)).
		then("the check was attempted five times", func(s *scenario) { s.waitForEvent("APIUnreachable", "failed 5 times") })
}

// TestPreflightFatalFailure covers the storage check in KEP-3416 for a required path.
func TestPreflightFatalFailure(t *testing.T) {
	t.Parallel()
	spec := withPreflight("PREFLIGHT_STORAGE_PATHS=/cache:optional,/shared/pod-$(INDEX)")
	s := given(t, "a runtime that requires one directory per pod", spec, builders.Suspend(true), withNodes(4, "-steps=1000000"))
	for _, index := range []int{0, 1, 3} {
		if err := os.Mkdir(filepath.Join(s.dir(), fmt.Sprintf("pod-%d", index)), 0o777); err != nil {
			t.Fatal(err)
		}
	}
	s.when("a TrainJob with four pods starts and the directory for pod 2 is missing", resume).
		then("it fails without a restart", expectPreflightFailure("StorageMissing", 0)).
		then("an event reports the pod and the path", func(s *scenario) {
			s.waitForEvent("Preflight checks for pod 2 on node", "/shared/pod-2")
		}).
		then("its status reports only the node that runs pod 2", func(s *scenario) {
			pod := s.pod(2)
			want := fmt.Sprintf("(pod 2, node %s, container preflight)", pod.Spec.NodeName)
			const cause = "StorageMissing: /shared/pod-2: no such file or directory; "
			if message := s.getJob().Status.Message; !strings.HasPrefix(message, cause) || !strings.Contains(message, want) {
				s.t.Errorf("got message %q, want it to start with %q and contain %q", message, cause, want)
			}
		})
}

// TestPreflightWarning covers the storage check in KEP-3416 for an optional path.
func TestPreflightWarning(t *testing.T) {
	t.Parallel()
	given(t, "a TrainJob whose optional cache directory is missing",
		withPreflight("PREFLIGHT_STORAGE_PATHS=/cache:optional"), withNodes(2, "-steps=10")).
		then("it completes", expectComplete).
		then("its status reports a warning for both nodes", func(s *scenario) {
			harness.Eventually(s.t, defaultTimeout, func() string {
				return cmp.Diff(nodes.Names, s.waitForPreflight(report.Warning, "StorageMissing").Nodes)
			})
		}).
		then("it completed all training steps", expectTrainingRuns(1, 2, 10))
}

func TestPreflightStorageTimeout(t *testing.T) {
	t.Parallel()
	spec := withPreflight("PREFLIGHT_STORAGE_PATHS=/shared/fifo:ro", "PREFLIGHT_TIMEOUT=2s", "PREFLIGHT_SKIP=api,dns")
	s := given(t, "a suspended TrainJob with a volume", spec, builders.Suspend(true), withNodes(1, "-steps=10"))
	// Opening a FIFO blocks indefinitely because it has no writer.
	if err := syscall.Mkfifo(filepath.Join(s.dir(), "fifo"), 0o666); err != nil {
		t.Fatal(err)
	}
	s.when("it is resumed and reads from the volume hang", resume).
		then("it fails when the check times out", expectPreflightFailure("StorageTimeout", 0))
}

func TestPreflightUnpublishedAddresses(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	// The hostname of pod 0 does not resolve until the pod has passed its checks.
	spec := withPreflight("PREFLIGHT_TIMEOUT=20s")
	spec.Template.Spec.Network.PublishNotReadyAddresses = new(false)
	given(t, "a runtime that does not publish DNS records for unready pods", spec, withNodes(2, "-steps=10")).
		then("it fails without a restart", expectPreflightFailure("DNSNameNotFound", 0))
}

func TestPreflightInterruptions(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	const checkTimeout = 20 * time.Second
	spec := withPreflight("PREFLIGHT_TIMEOUT=" + checkTimeout.String())
	firstPod(&spec).SchedulingGates = []corev1.PodSchedulingGate{{Name: "example.com/hold"}}
	schedule := func(s *scenario, index int) {
		var gated string
		harness.Eventually(t, defaultTimeout, func() string {
			for _, pod := range s.pods() {
				if pod.Annotations[batchv1.JobCompletionIndexAnnotation] == fmt.Sprint(index) &&
					len(pod.Spec.SchedulingGates) > 0 && pod.DeletionTimestamp == nil {
					gated = pod.Name
					return ""
				}
			}
			return "no scheduling-gated pod found for the index"
		})
		env.Kubectl(t, "-n", s.namespace, "patch", "pod", gated, "--type=json", "-p", `[{"op":"remove","path":"/spec/schedulingGates"}]`)
	}
	expectWaiting := func(s *scenario) {
		harness.Eventually(t, defaultTimeout, func() string {
			if statuses := s.pod(1).Status.InitContainerStatuses; len(statuses) < 2 || statuses[1].State.Running == nil {
				return "the preflight container for pod 1 is not running"
			}
			return ""
		})
		if p := s.getJob().Status.Preflight; p != nil {
			t.Errorf("got status.preflight %+v, want none", p)
		}
	}
	startPod1 := func(s *scenario) { schedule(s, 1); expectWaiting(s) }
	given(t, "a TrainJob whose pods have a scheduling gate", spec, withNodes(2, "-steps=10")).
		when("only pod 1 is scheduled", startPod1).
		when("twice the check timeout has elapsed", func(*scenario) { time.Sleep(2 * checkTimeout) }).
		then("pod 1 is still waiting for pod 0", expectWaiting).
		when("its pod is deleted", func(s *scenario) { env.Kubectl(t, "-n", s.namespace, "delete", "pod", s.pod(1).Name) }).
		then("the TrainJob restarts", startPod1).
		when("its pod is evicted", func(s *scenario) { s.evictPod(s.pod(1)) }).
		then("the TrainJob restarts again without a preflight result", startPod1).
		when("it is suspended", suspend).
		then("its pods are deleted", expectNoPods).
		when("it is resumed", resume).
		when("both pods are scheduled", func(s *scenario) { startPod1(s); schedule(s, 0) }).
		then("it completes", expectComplete).
		then("preflight passed", func(s *scenario) { s.waitForPreflight(report.Pass, "Passed") })
}

func (s *scenario) excludedNodes() []trainer.AvoidedNode {
	return slices.DeleteFunc(slices.Clone(s.recoveryStatus().Nodes), func(node trainer.AvoidedNode) bool { return !node.Excluded })
}
