//go:build linux

package e2e

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/nodes"
)

// These tests compare a TrainJob's state with the files that its training has written.

const optOut = trainer.EnvIgnoreErrors + "=true"

// results is a scenario that runs testdata/results.py in two pods.
type results struct{ *training }

// newResults returns a scenario whose pods run a bash script in their shared directory. The scenario changes no timeout.
func newResults(t *testing.T, script string, changes ...func(*trainer.TrainingRuntimeSpec)) results {
	t.Helper()
	_, spec := testbed.ExampleWithRuntime("torch", "torch-distributed")
	firstPod(&spec).Containers[0].WorkingDir = "/shared"
	for _, change := range changes {
		change(&spec)
	}

	r := results{newTrainingWithSpec(t, script, &trainer.Trainer{
		NumNodes:       new(int32(2)),
		NumProcPerNode: new(int32(1)),
		Command:        []string{"bash", "-c", script},
	}, spec)}
	source, err := os.ReadFile("testdata/results.py")
	harness.Must(t, err)
	r.writeFile("train.py", string(source))
	return r
}

func (r results) writeFile(name, content string) {
	r.t.Helper()
	harness.Must(r.t, os.WriteFile(filepath.Join(r.dir(), name), []byte(content), 0o644))
}

// withoutRecovery makes a runtime like those of Kubeflow Trainer, which have no runPolicy and no worker hook.
func withoutRecovery(spec *trainer.TrainingRuntimeSpec) {
	spec.RunPolicy = nil
	spec.MLPolicy.Torch.WorkerHook = ""
}

// withSidecar adds a container that runs a shell script.
func withSidecar(script string, native bool) func(*trainer.TrainingRuntimeSpec) {
	return func(spec *trainer.TrainingRuntimeSpec) {
		pod := firstPod(spec)
		sidecar := corev1.Container{Name: "sidecar", Image: pod.Containers[0].Image, Command: []string{"bash", "-c", script}}
		if !native {
			pod.Containers = append(pod.Containers, sidecar)
			return
		}
		sidecar.RestartPolicy = new(corev1.ContainerRestartPolicyAlways)
		pod.InitContainers = append(pod.InitContainers, sidecar)
	}
}

// expectResult checks the final state, the texts in the message, and the names of the files that training has saved.
func (r results) expectResult(state trainer.TrainJobState, files string, texts ...string) *trainer.TrainJobStatus {
	r.t.Helper()
	job := r.waitForState(state, 2*trainingTimeout)
	if violation := harness.StatusViolation(job); violation != "" {
		r.t.Error(violation)
	}
	for _, text := range texts {
		if !strings.Contains(job.Status.Message, text) {
			r.t.Errorf("got message %q, want it to contain %q", job.Status.Message, text)
		}
	}

	saved, err := filepath.Glob(filepath.Join(r.dir(), "*.pt"))
	harness.Must(r.t, err)
	for i := range saved {
		saved[i] = filepath.Base(saved[i])
	}
	if got := strings.Join(saved, " "); got != files {
		r.t.Errorf("got the files %q, want %q", got, files)
	}
	r.t.Logf("%s: %s (%s) after %d restarts, with the files %q: %s", r.t.Name(), state, job.Status.Reason, job.Status.Restarts, saved, job.Status.Message)

	return &job.Status
}

const trainedModel = "model-0.pt model-1.pt"

func TestRecoveryOfHiddenCrash(t *testing.T) {
	skipWithoutFrameworks(t)
	const line = "ValueError: bad batch at train.py:"

	t.Run("ScriptFile", func(t *testing.T) {
		t.Parallel()
		r := newResults(t, "bash run.sh", withBackoffLimit(1))
		r.writeFile("run.sh", "torchrun train.py raise\necho done\n")
		r.submit()
		r.expectResult(trainer.TrainJobFailed, "", line, "rank 1", optOut)
		r.checkCountedFailures(2)
	})

	for mode, want := range map[string]string{"segfault": "Signal 11 (SIGSEGV) at train.py:", "exit": "SystemExit: 1 at train.py:"} {
		t.Run("ScriptFileWithoutException/"+mode, func(t *testing.T) {
			skipIfShort(t)
			t.Parallel()
			r := newResults(t, "bash run.sh", withBackoffLimit(1))
			r.writeFile("run.sh", "torchrun train.py "+mode+"\necho done\n")
			r.submit()
			r.expectResult(trainer.TrainJobFailed, "", want, "rank 1", optOut)
			r.checkCountedFailures(2)
		})
	}

	for name, tc := range map[string]struct {
		script string
		change func(*trainer.TrainingRuntimeSpec)
		want   []string
	}{
		"Tee":                    {"torchrun train.py raise 2>&1 | tee -a log", withBackoffLimit(0), []string{line, optOut}},
		"SegmentationFault":      {"torchrun train.py segfault 2>&1 | tee -a log", withBackoffLimit(0), []string{optOut}},
		"PlainPythonWithoutHook": {"python train.py exit | tee -a log", withoutRecovery, []string{optOut}},
		"AfterNetworkTest": {
			`echo 'import torch.distributed as d; d.init_process_group("gloo"); d.barrier(); d.destroy_process_group()' >/tmp/network.py
			torchrun --master-port=29400 /tmp/network.py; torchrun train.py raise; echo "exit code $?"`,
			withBackoffLimit(0), []string{line, optOut},
		},
		"WithoutBackoffLimit": {
			"torchrun train.py raise; echo done", func(spec *trainer.TrainingRuntimeSpec) { spec.RunPolicy = nil }, []string{line, optOut},
		},
	} {
		t.Run(name, func(t *testing.T) {
			skipIfShort(t)
			t.Parallel()
			r := newResults(t, tc.script, tc.change)
			r.submit()
			r.expectResult(trainer.TrainJobFailed, "", tc.want...)
		})
	}
}

func TestRecoveryOfCrashBeforeAnotherTorchrun(t *testing.T) {
	skipIfRecoveryTestsDisabled(t)
	// The pause keeps a pod from joining the rendezvous of the previous torchrun in the other pod.
	const pause = "sleep 10"

	for name, script := range map[string]string{
		"Evaluation":     "cp train.py /tmp/evaluate.py; torchrun train.py raise; " + pause + "; torchrun /tmp/evaluate.py",
		"SeedInArgument": "for mode in raise succeed; do torchrun train.py $mode; " + pause + "; done",
		"SeedInVariable": "for seed in 1 2; do SEED=$seed torchrun train.py once; " + pause + "; done",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newResults(t, script, withBackoffLimit(0))
			r.submit()
			r.expectResult(trainer.TrainJobFailed, trainedModel, "ValueError: bad batch at train.py:", "rank 1", optOut)
		})
	}

	for name, script := range map[string]string{
		"Retry":    "for try in 1 2; do torchrun --master-port 2960$try train.py once && break; done; echo done",
		"Fallback": "torchrun train.py once || { " + pause + "; BATCH=8 torchrun train.py once; }; echo done",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newResults(t, script, withBackoffLimit(0))
			r.submit()
			if status := r.expectResult(trainer.TrainJobComplete, trainedModel); status.Reason == trainer.ReasonErrorIgnored {
				t.Errorf("got the warning %q, want none", status.Message)
			}
			if _, err := os.Stat(filepath.Join(r.dir(), "crashed")); err != nil {
				t.Errorf("the first torchrun has not crashed: %v", err)
			}
		})
	}
}

func TestRecoveryOfToleratedFailure(t *testing.T) {
	skipIfRecoveryTestsDisabled(t)

	for name, tc := range map[string]struct{ script, file, want string }{
		"OrTrue":          {script: "torchrun train.py raise || true"},
		"OptOut":          {script: "export " + optOut + "; bash run.sh", file: "torchrun train.py raise; echo done"},
		"SecondTorchrun":  {script: "bash run.sh", file: "torchrun train.py; sleep 10; torchrun train.py raise || true", want: trainedModel},
		"PythonDriver":    {script: `python -c 'import subprocess; subprocess.run(["torchrun", "train.py", "raise"])'; echo done`},
		"Timeout":         {script: "torchrun train.py && timeout 1 sleep 60 | tee -a log", want: trainedModel},
		"OtherPipelines":  {script: "env | grep ^NO_SUCH_ | sort && yes | torchrun train.py | tee -a log", want: trainedModel},
		"HealthyThenPipe": {script: "torchrun train.py 2>&1 | tee -a log", want: trainedModel},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newResults(t, tc.script)
			r.writeFile("run.sh", tc.file)
			r.submit()
			r.expectResult(trainer.TrainJobComplete, tc.want)
			r.checkRestarts(0)
		})
	}
}

func TestRecoveryOfStorageEviction(t *testing.T) {
	skipIfRecoveryTestsDisabled(t)
	t.Parallel()
	withLimit := func(spec *trainer.TrainingRuntimeSpec) {
		firstPod(spec).Containers[0].Resources.Limits = corev1.ResourceList{corev1.ResourceEphemeralStorage: resource.MustParse("50Mi")}
	}

	r := newResults(t, "exec python train.py fill", withLimit, withBackoffLimit(0))
	r.trainer.NumNodes = new(int32(1))
	r.submit()
	r.expectResult(trainer.TrainJobFailed, "checkpoint-0.pt", "was evicted", "ephemeral local storage")
	r.checkCountedFailures(1)
}

// This test stops a node that all TrainJobs share, so it runs before the parallel tests.
func TestRecoveryOfNodeShutdownWithoutLimit(t *testing.T) {
	skipIfRecoveryTestsDisabled(t)
	// The leader's node stays up. Other tests cover a failover.
	node := nodes.Names[0]
	if getLeaderPod(t).Spec.NodeName == node {
		node = nodes.Names[1]
	}
	onNode := func(spec *trainer.TrainingRuntimeSpec) {
		firstPod(spec).NodeSelector = map[string]string{corev1.LabelHostname: node}
	}

	// Each sidecar outlasts the main container.
	slowSidecar := withSidecar("trap 'sleep 3; exit 0' TERM; while sleep 1; do :; done", false)
	// This one also stops being ready in the meantime, as the proxy of a service mesh does.
	drainingSidecar := func(spec *trainer.TrainingRuntimeSpec) {
		withSidecar("trap 'sleep 2; touch /tmp/draining; sleep 6; exit 0' TERM; while sleep 1; do :; done", true)(spec)
		firstPod(spec).InitContainers[0].ReadinessProbe = &corev1.Probe{
			ProbeHandler:     corev1.ProbeHandler{Exec: &corev1.ExecAction{Command: []string{"bash", "-c", "[ ! -e /tmp/draining ]"}}},
			PeriodSeconds:    1,
			FailureThreshold: 1,
		}
	}
	stopped := newResults(t, "exec python train.py forever", withoutRecovery, onNode, drainingSidecar)
	finished := newResults(t, "exec python train.py", withoutRecovery, onNode, slowSidecar)
	for _, r := range []results{stopped, finished} {
		r.trainer.NumNodes = new(int32(1))
		r.submit()
	}
	stopped.waitForLine("step 3")
	finished.waitFor("the end of training", func() bool {
		return slices.ContainsFunc(finished.pods(), func(pod corev1.Pod) bool {
			ready := slices.IndexFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == corev1.ContainersReady })
			hasExited := slices.ContainsFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool { return s.State.Terminated != nil })
			return hasExited && time.Since(pod.Status.Conditions[ready].LastTransitionTime.Time) > 2*time.Second
		})
	})

	restoreOnCleanup(t, func(ctx context.Context) error { return testCluster.StartNode(ctx, node) })
	harness.Must(t, testCluster.ShutDownNode(node))

	stopped.expectResult(trainer.TrainJobFailed, "checkpoint-0.pt", "was stopped by a shutdown", "Training is incomplete")
	if _, err := env.JobSet.JobsetV1alpha2().JobSets(stopped.namespace).Get(t.Context(), stopped.job, metav1.GetOptions{}); err != nil {
		t.Errorf("the JobSet of the failed TrainJob is gone: %v", err)
	}
	finished.expectResult(trainer.TrainJobComplete, "model-0.pt")
}

func TestDeadlineWhileSidecarStops(t *testing.T) {
	skipIfRecoveryTestsDisabled(t)
	t.Parallel()
	const deadline = 150

	// The native sidecar ignores SIGTERM, so that it stops only after the deadline.
	r := newResults(t, "torchrun train.py", withSidecar("trap '' TERM; while sleep 1; do :; done", true), withGracePeriod(deadline))
	created := env.NewTrainJob(t, r.namespace, r.job, builders.Trainer(*r.trainer), builders.Deadline(deadline))

	status := r.expectResult(trainer.TrainJobComplete, trainedModel)
	if took := status.CompletionTime.Sub(created.CreationTimestamp.Time); took < deadline*time.Second {
		t.Errorf("the TrainJob completed after %v, which is before its deadline", took)
	}
	r.waitForEvent(trainer.ReasonSidecarRunning, "The deadline has expired")
}
