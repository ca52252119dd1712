//go:build linux

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

const (
	// trainUntilTold trains until the test creates a file. At SIGTERM, it exits with code 0, as after saving a checkpoint.
	trainUntilTold = `trap 'exit 0' TERM; touch /shared/started
until [ -e /shared/finish ]; do sleep 0.1; done; touch /shared/model`

	// crashBehindShell crashes in the first attempt, and exits with code 0 in every attempt.
	crashBehindShell = `cat > /tmp/train.py <<'END'
import os, pathlib, time
pathlib.Path("/shared/started").touch()
while not os.path.exists("/shared/finish"):
    time.sleep(0.1)
if os.environ["TRAINJOB_ATTEMPT"] == "1":
    raise ValueError("bad batch")
pathlib.Path("/shared/model").touch()
END
torchrun /tmp/train.py
echo done`

	// recordUpload adds a line for each start, which shows whether training had finished.
	recordUpload = `if [ -e /shared/model ]; then echo trained; else echo half-trained; fi >> /shared/uploads`

	// kubeletRetry is the longest time after which a kubelet tries again to start a container.
	kubeletRetry = 15 * time.Second
)

// TestPipelineGate checks when a kubelet starts the step after training. The subtests run serially, because they stop
// the controller and measure time.
func TestPipelineGate(t *testing.T) {
	skipIfRecoveryTestsDisabled(t)
	t.Run("Delay", testGateDelay)
	t.Run("Healthy", testHealthyPipelines)
	t.Run("LateController", testGateWithLateController)
	t.Run("Rollback", testGateAfterRollback)
}

func testGateDelay(t *testing.T) {
	const rounds, limit = 3, 3 * time.Second
	withoutGate := func(spec *trainer.TrainingRuntimeSpec) { spec.RunPolicy.BackoffLimit = nil }
	measure := func(s *scenario) time.Duration {
		s.waitForFile("started")
		expectRunning(s)
		finishTraining(s)
		expectComplete(s)

		return s.modificationTime("uploads").Sub(s.modificationTime("model")).Round(10 * time.Millisecond)
	}

	var gated, ungated []time.Duration
	for range rounds {
		gated = append(gated, measure(givenPipeline(t, "a pipeline with a backoffLimit", trainUntilTold)))
		ungated = append(ungated, measure(givenPipeline(t, "a pipeline without a backoffLimit", trainUntilTold, withoutGate)))
	}
	slices.Sort(gated)
	slices.Sort(ungated)

	t.Logf("the upload started %v after training with the gate, and %v without it (load average %s)", gated, ungated, loadAverage())
	if lost := gated[rounds/2] - ungated[rounds/2]; lost > limit {
		t.Errorf("the gate delays the upload by a median of %s, want at most %s", lost, limit)
	}
}

func testHealthyPipelines(t *testing.T) {
	withSideJob := func(spec *trainer.TrainingRuntimeSpec) {
		board := newShellJob("board", "trap exit TERM; sleep 3600 & wait")
		spec.Template.Spec.ReplicatedJobs = append(spec.Template.Spec.ReplicatedJobs, board)
	}
	failingOnce := func(spec *trainer.TrainingRuntimeSpec) {
		upload := &spec.Template.Spec.ReplicatedJobs[1].Template.Spec.Template.Spec.Containers[0]
		upload.Command[2] += "; if mkdir /shared/failed 2>/dev/null; then exit 1; fi"
	}

	side := givenPipeline(t, "a pipeline with a side job", trainUntilTold, withSideJob)
	suspended := givenPipeline(t, "a pipeline that is suspended during training", trainUntilTold)
	retried := givenPipeline(t, "a pipeline whose upload fails once", trainUntilTold, failingOnce)
	all := []*scenario{side, suspended, retried}
	checks := []func(){watchForErrors(side), watchForErrors(suspended)}
	for _, s := range all {
		s.waitForFile("started")
		expectRunning(s)
	}

	suspended.when("it is suspended", suspend).then("its pod stops", expectNoPods).when("it is resumed", resume)

	for _, s := range all {
		finishTraining(s)
	}
	for _, s := range all {
		expectComplete(s)
		s.checkRestarts(0)
	}
	for _, check := range checks {
		check()
	}
	side.expectUploads("trained")
	suspended.expectUploads("trained")
	retried.expectUploads("trained", "trained")
}

func testGateWithLateController(t *testing.T) {
	const stableNode, stoppedNode = "n1", "n2"
	onNodes := func(training, upload string) func(*trainer.TrainingRuntimeSpec) {
		return func(spec *trainer.TrainingRuntimeSpec) {
			for i, node := range []string{training, upload} {
				spec.Template.Spec.ReplicatedJobs[i].Template.Spec.Template.Spec.NodeSelector = map[string]string{corev1.LabelHostname: node}
			}
		}
	}

	healthy := givenPipeline(t, "a healthy pipeline", trainUntilTold, onNodes(stableNode, stableNode))
	crashed := givenPipeline(t, "a pipeline whose shell hides a crash", crashBehindShell, onNodes(stableNode, stableNode))
	stopped := givenPipeline(t, "a pipeline whose node shuts down", trainUntilTold, onNodes(stoppedNode, stableNode))
	all := []*scenario{healthy, crashed, stopped}
	checkNoErrors := watchForErrors(healthy)
	for _, s := range all {
		s.waitForFile("started")
		expectRunning(s)
	}

	t.Log("when all training pods exit with code 0 while the controller is stopped")
	stopController(t)
	finishTraining(healthy)
	finishTraining(crashed)
	restoreOnCleanup(t, func(ctx context.Context) error { return testCluster.StartNode(ctx, stoppedNode) })
	harness.Must(t, testCluster.ShutDownNode(stoppedNode))

	t.Log("then the kubelet holds all uploads")
	for _, s := range all {
		waitForHeldUpload(s)
	}
	time.Sleep(kubeletRetry)
	for _, s := range all {
		s.expectUploads()
	}
	expectMatches(t, healthy.pluginForEditor()("status", healthy.job), trainer.ReasonWaitingForController)

	t.Log("when the controller is back")
	harness.Must(t, testCluster.StartNode(t.Context(), stoppedNode))
	harness.Must(t, testbed.Deploy(t.Context(), env, testbed.DeployDir()))
	finishTraining(stopped)

	t.Log("then each upload runs once, after training has really finished")
	for _, s := range all {
		expectComplete(s)
		s.expectUploads("trained")
	}
	checkNoErrors()
	healthy.checkRestarts(0)
	crashed.checkRestarts(1)
	stopped.checkRestarts(1)
}

func testGateAfterRollback(t *testing.T) {
	held := givenPipeline(t, "a pipeline whose training finishes during a rollback", trainUntilTold)
	training := givenPipeline(t, "a pipeline whose training finishes after it", trainUntilTold)
	held.waitForFile("started")
	training.waitForFile("started")

	stopController(t)
	finishTraining(held)
	waitForHeldUpload(held)

	env.NewShell(t).Run(t, findReleaseCommand(t))
	released := time.Now()
	finishTraining(training)

	for _, s := range []*scenario{held, training} {
		env.WaitForField(t, s.namespace, "jobset/"+s.job, "{.status.terminalState}", string(jobset.JobSetCompleted))
		s.expectUploads("trained")
	}
	t.Logf("the held upload started %s after its release", held.modificationTime("uploads").Sub(released).Round(10*time.Millisecond))
}

// findReleaseCommand returns the command of the rollback guide that opens the gates.
func findReleaseCommand(t *testing.T) string {
	t.Helper()
	for _, section := range harness.Guide(t, "reference/migration.md") {
		for _, block := range section.Blocks {
			if strings.Contains(block, trainjob.GateKey) {
				return block
			}
		}
	}
	t.Fatal("the rollback guide has no command that opens the gates")

	return ""
}

// givenPipeline creates a TrainJob with one training pod that runs a script, followed by an upload.
func givenPipeline(t *testing.T, description, script string, changes ...func(*trainer.TrainingRuntimeSpec)) *scenario {
	t.Helper()
	upload := newShellJob("upload", recordUpload)
	upload.DependsOn = []jobset.DependsOn{{Name: "node", Status: jobset.DependencyComplete}}

	_, spec := testbed.Example("torch")
	spec.Template.Spec.ReplicatedJobs = append(spec.Template.Spec.ReplicatedJobs, upload)
	spec.Template.Spec.SuccessPolicy = &jobset.SuccessPolicy{Operator: jobset.OperatorAll, TargetReplicatedJobs: []string{upload.Name}}
	for _, change := range changes {
		change(&spec)
	}

	settings := trainer.Trainer{Command: []string{"bash", "-c", script}, NumNodes: new(int32(1)), NumProcPerNode: new(int32(1))}

	return given(t, description, spec, builders.Trainer(settings))
}

func newShellJob(name, script string) jobset.ReplicatedJob {
	rjob := builders.ReplicatedJob(name, "", name)
	pod := &rjob.Template.Spec.Template.Spec
	pod.RestartPolicy = corev1.RestartPolicyNever
	pod.Containers[0].Image = testbed.DebianImage
	pod.Containers[0].Command = []string{"sh", "-c", script}

	return rjob
}

func finishTraining(s *scenario) {
	harness.Must(s.t, os.WriteFile(filepath.Join(s.dir(), "finish"), nil, 0o644))
}

// stopController stops all replicas of the controller until the test deploys it again, or ends.
func stopController(t *testing.T) {
	t.Helper()
	restoreOnCleanup(t, func(ctx context.Context) error { return testbed.Deploy(ctx, env, testbed.DeployDir()) })
	env.Kubectl(t, "-n", harness.SystemNamespace, "scale", "deployment/"+deployment, "--replicas=0")
	harness.Eventually(t, defaultTimeout, func() string { // A terminating replica may still reconcile.
		return env.Kubectl(t, "-n", harness.SystemNamespace, "get", "pods", "-l", "app.kubernetes.io/name="+deployment, "-o", "name")
	})
}

// waitForHeldUpload waits until the kubelet has declined to start the upload.
func waitForHeldUpload(s *scenario) {
	s.t.Helper()
	harness.Eventually(s.t, defaultTimeout, func() string {
		for _, pod := range env.ListPods(s.t, s.namespace, s.job, "upload") {
			for _, status := range pod.Status.ContainerStatuses {
				if waiting := status.State.Waiting; waiting != nil && waiting.Reason == "CreateContainerConfigError" {
					return ""
				}
			}
		}
		s.expectUploads()

		return "the kubelet has not tried to start the upload"
	})
}

// expectUploads checks the lines of recordUpload.
func (s *scenario) expectUploads(want ...string) {
	s.t.Helper()
	data, _ := os.ReadFile(filepath.Join(s.dir(), "uploads")) // The file exists only after an upload.
	if got := strings.Fields(string(data)); !slices.Equal(got, want) {
		s.t.Fatalf("got uploads %q in namespace %s, want %q", got, s.namespace, want)
	}
}

func (s *scenario) modificationTime(name string) time.Time {
	s.t.Helper()
	info, err := os.Stat(filepath.Join(s.dir(), name))
	harness.Must(s.t, err)

	return info.ModTime()
}

// watchForErrors follows the status of a TrainJob. The result checks that neither a status nor an event has shown an error.
func watchForErrors(s *scenario) (check func()) {
	s.t.Helper()
	stop, err := testbed.WatchStatus(s.t.Context(), env, s.getJob(), func(status *trainer.TrainJobStatus) {
		line := fmt.Sprintf("%s/%s: %s", status.State, status.Reason, status.Message)
		s.t.Log(time.Now().Format(time.TimeOnly), s.namespace, line)

		isBlocked := status.BlockedBy != nil && status.BlockedBy.Reason != trainer.ReasonWaitingForController
		if isBlocked || status.LastFailure != nil {
			s.t.Errorf("got an error in the status of a healthy pipeline: %s", line)
		}
	})
	harness.Must(s.t, err)
	s.t.Cleanup(stop)

	return func() {
		stop()
		warnings := env.Kubectl(s.t, "-n", s.namespace, "get", "events", "--field-selector=involvedObject.kind=TrainJob,type=Warning",
			"-o=jsonpath={.items[*].message}")
		if warnings != "" {
			s.t.Errorf("got warnings for a healthy pipeline: %s", warnings)
		}
	}
}
