//go:build linux

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/nodes"
)

// documentedChecksRuntime returns the runtime with driver-check and nccl-check from the preflight guide, for CPUs.
func documentedChecksRuntime(t *testing.T) trainer.TrainingRuntimeSpec {
	t.Helper()
	manifest, err := os.ReadFile(harness.ArtifactPath("examples", "runtimes", "torch-checked.yaml"))
	harness.Must(t, err)
	forCPUs := strings.NewReplacer(`"nccl"`, `"gloo"`, ".cuda(dist.get_node_local_rank())", "", "nvidia.com/gpu: 8", "").Replace(string(manifest))

	var runtime trainer.ClusterTrainingRuntime
	if err := yaml.UnmarshalStrict([]byte(forCPUs), &runtime); err != nil {
		t.Fatal(err)
	}
	_, spec := testbed.ExampleWithSpec("torch", runtime.Spec)

	return spec
}

// givenCustomChecks starts a TrainJob with two pods whose documented checks run beside an initializer and a sidecar. nvidia-smi
// reports the given driver version. change modifies nccl-check.
func givenCustomChecks(t *testing.T, description, driver string, change func(*corev1.Container), opts ...builders.TrainJobOption) *scenario {
	t.Helper()
	spec := documentedChecksRuntime(t)
	pod := firstPod(&spec)
	for i := range pod.InitContainers {
		pod.InitContainers[i].Image = testbed.DebianImage
		pod.InitContainers[i].VolumeMounts = pod.Containers[0].VolumeMounts
		pod.InitContainers[i].Env = []corev1.EnvVar{{Name: "PATH", Value: "/tmp/checkpoints:/usr/local/bin:/usr/bin:/bin"}}
	}
	change(&pod.InitContainers[1])

	sidecar := corev1.Container{
		Name:          "sidecar",
		Image:         testbed.DebianImage,
		Command:       []string{"sh", "-c", "trap 'exit 30' TERM; sleep infinity & wait"},
		RestartPolicy: new(corev1.ContainerRestartPolicyAlways),
	}
	pod.InitContainers = append([]corev1.Container{sidecar}, pod.InitContainers...)
	testbed.AddInitializer(&spec, "true")

	s := newScenario(t, description, spec)
	if err := os.WriteFile(filepath.Join(s.dir(), "nvidia-smi"), []byte("#!/bin/sh\necho "+driver+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	training := trainer.Trainer{NumNodes: new(int32(2)), NumProcPerNode: new(int32(2)), Command: []string{"true"}}
	withoutRetries := func(job *trainer.TrainJob) { job.Spec.BackoffLimit = new(int32(0)) }
	env.NewTrainJob(t, s.namespace, s.job, append([]builders.TrainJobOption{builders.Trainer(training), withoutRetries}, opts...)...)

	return s
}

func expectMessage(parts ...string) func(*scenario) {
	return func(s *scenario) {
		s.t.Helper()
		message := s.getJob().Status.Message
		for _, part := range parts {
			if !strings.Contains(message, part) {
				s.t.Errorf("got message %q, want it to contain %q", message, part)
			}
		}
	}
}

// TestCustomChecks covers the example of KEP-3416.
func TestCustomChecks(t *testing.T) {
	skipWithoutFrameworks(t)
	t.Parallel()
	const currentDriver = "580.65.06"
	unchanged := func(*corev1.Container) {}
	breakNetwork := func(check *corev1.Container) {
		check.Env = append(check.Env, corev1.EnvVar{Name: "GLOO_SOCKET_IFNAME", Value: "missing0"})
	}

	t.Run("OldDriver", func(t *testing.T) {
		t.Parallel()
		givenCustomChecks(t, "nodes with an old driver", "535.104.05", unchanged).
			then("the TrainJob fails without a restart", expectPreflightFailure("PreflightFailed", 0)).
			then("its status names the check and its last line", expectMessage("driver 535.104.05 is older than 580", "container driver-check"))
	})

	t.Run("BrokenNodes", func(t *testing.T) {
		t.Parallel()
		onePod := builders.Trainer(trainer.Trainer{Command: []string{"true"}, NumNodes: new(int32(1))})
		givenCustomChecks(t, "only broken nodes are free", "NVIDIA-SMI has failed; exit 9", unchanged, onePod).
			then("each node is excluded", func(s *scenario) {
				for _, node := range nodes.Names {
					s.waitForEvent("NodeExcluded", "DriverNotResponding", node)
				}
			}).
			then("the TrainJob waits for another", func(s *scenario) {
				env.WaitForState(s.t, s.namespace, s.job, trainer.TrainJobPending, "Unschedulable", defaultTimeout)
				s.checkCountedFailures(0)
			}).
			then("the guide's commands show the metric of the alert", func(s *scenario) {
				harness.ExpectOutput(s.t, readMetricsAsDocumented(s.t), `trainjob_controller_node_faults_total{node="`+nodes.Names[0]+`"} …`)
			})
	})

	t.Run("Typo", func(t *testing.T) {
		t.Parallel()
		givenCustomChecks(t, "a check with a mistyped command", currentDriver, func(check *corev1.Container) { check.Command[0] = "hs" }).
			then("the failure is counted", func(s *scenario) { s.t.Log(s.waitForFailure(trainer.ReasonBackoffLimitExceeded).Status.Message) }).
			then("the TrainJob has not restarted", func(s *scenario) { s.checkRestarts(0) }).
			then("its status names the check and the command", expectMessage(`"hs"`, "container nccl-check"))
	})

	t.Run("Pass", func(t *testing.T) {
		skipIfShort(t)
		givenCustomChecks(t, "healthy nodes", currentDriver, unchanged).
			then("the TrainJob completes", func(s *scenario) { s.waitForState(trainer.TrainJobComplete, trainingTimeout) }).
			then("the checks have passed", func(s *scenario) { s.waitForPreflight(report.Pass, "Passed") })
	})

	t.Run("BrokenNetwork", func(t *testing.T) {
		skipIfShort(t)
		s := givenCustomChecks(t, "a missing network interface", currentDriver, breakNetwork)
		expectOneReschedule(s, "PreflightFailed")
		s.then("its status names the check", expectMessage("container nccl-check"))
	})

	// torchrun's summary of eight processes is longer than the end of the log that the kubelet keeps.
	t.Run("EightProcesses", func(t *testing.T) {
		skipIfShort(t)
		wholeNode := builders.Trainer(trainer.Trainer{NumProcPerNode: new(int32(8)), Command: []string{"true"}})
		givenCustomChecks(t, "eight processes without a network interface", currentDriver, breakNetwork, wholeNode).
			then("the TrainJob fails", func(s *scenario) { s.t.Log(s.waitForState(trainer.TrainJobFailed, trainingTimeout).Status.Message) }).
			then("its status names the exception", expectMessage("RuntimeError", "missing0", "container nccl-check"))
	})
}
