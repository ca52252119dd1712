//go:build linux

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// TestLatePods starts some pods long before their peers, in the frameworks that do not wait by themselves.
func TestLatePods(t *testing.T) {
	skipIfRecoveryTestsDisabled(t)

	for name, test := range map[string]func(*testing.T){
		"LateTracker":     testLateTracker,
		"MissingTracker":  testMissingTracker,
		"LauncherRetries": testLauncherRetries,
		"LauncherWaits":   testLauncherWaits,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

// startXGBoostWorker submits an XGBoost TrainJob, and lets only pod 1 start. Pod 0 has no DNS record, as during an image pull.
func startXGBoostWorker(t *testing.T) *training {
	tr := newTraining(t, "xgboost", func(pod *corev1.PodSpec) {
		pod.SchedulingGates = []corev1.PodSchedulingGate{{Name: "example.com/late"}}
	})
	script, err := os.ReadFile("testdata/train_xgboost.py")
	harness.Must(t, err)
	tr.trainer.Command = []string{"python", "-u", "-c", string(script)}

	tr.submit().logStatusChanges(tr.getJob(), time.Now())
	tr.ungate(1, 1)
	tr.waitForLine("Waiting up to 600 seconds for the XGBoost tracker at job-node-0-0.job:29500")

	return tr
}

// ungate waits for a pod of an attempt, and removes its scheduling gates.
func (tr *training) ungate(attempt, index int) {
	tr.t.Helper()
	selector := fmt.Sprintf("%s=%d,%s=%d", trainer.LabelAttempt, attempt, batchv1.JobCompletionIndexAnnotation, index)
	var pod string
	tr.waitFor("a pod with "+selector, func() bool {
		pod = strings.TrimSpace(env.Kubectl(tr.t, "-n", tr.namespace, "get", "pods", "-l", selector, "-o", "name"))
		return pod != ""
	})
	env.Kubectl(tr.t, "-n", tr.namespace, "patch", pod, "--type=merge", "-p", `{"spec":{"schedulingGates":null}}`)
}

func testLateTracker(t *testing.T) {
	if netip.MustParseAddr(testCluster.Gateway()).Is6() {
		t.Skip("this test needs IPv4 as the first IP family, because its tracker listens on 0.0.0.0")
	}

	tr := startXGBoostWorker(t)
	plugin := tr.pluginForEditor()
	time.Sleep(150 * time.Second) // Without the wait, this is long enough to use up all retries.
	tr.ungate(1, 0)
	tr.waitForLine("attempt 1 trains with 2 workers")

	tr.ungate(2, 1)
	tr.ungate(2, 0)
	tr.waitForLine("attempt 2 trains with 2 workers")
	expectComplete(tr.scenario)
	expectMatches(t, plugin("status", tr.job), "Complete")
	tr.checkRestarts(1)
	tr.checkCountedFailures(1)
}

func testMissingTracker(t *testing.T) {
	tr := startXGBoostWorker(t)
	tr.waitFor("the wait to expire", func() bool { return len(tr.getJob().Status.Attempts) > 0 })
	tr.checkCountedFailures(0)
	expectMatches(t, tr.pluginForEditor()("status", tr.job), `(?m)^1 .*\(not counted\)$`)
}

// slowMPIRuntime returns a runtime with a backoff limit, whose workers need 25 seconds to start sshd and have no probe.
func slowMPIRuntime() trainer.TrainingRuntimeSpec {
	spec := mustParseRuntime(mpiRuntimeYAML)
	spec.RunPolicy = &trainer.RunPolicy{BackoffLimit: new(int32(0))}
	sshd := &firstPod(&spec).Containers[0]
	sshd.Command[2] = "sleep 25 && " + sshd.Command[2]
	sshd.StartupProbe = nil

	return spec
}

func withMPIRun(args ...string) builders.TrainJobOption {
	return builders.Trainer(trainer.Trainer{Command: []string{"mpirun.openmpi", "--allow-run-as-root"}, Args: args})
}

func testLauncherRetries(t *testing.T) {
	spec := slowMPIRuntime()
	launcher := &spec.Template.Spec.ReplicatedJobs[1]
	launcher.DependsOn = nil
	launcher.Template.Spec.BackoffLimit = nil
	launcher.Template.Spec.Template.Spec.RestartPolicy = ""

	s := given(t, "a launcher that starts with its workers", spec, withMPIRun("true"))
	s.logStatusChanges(s.getJob(), time.Now())
	expectComplete(s)
	s.checkRestarts(0)
}

func testLauncherWaits(t *testing.T) {
	spec := slowMPIRuntime()
	firstPod(&spec).Containers[0].ReadinessProbe = &corev1.Probe{
		ProbeHandler: corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Port: intstr.FromInt32(22)}},
	}

	s := given(t, "a launcher without retries that waits for its workers", spec, withMPIRun("true"))
	expectComplete(s)
	s.checkRestarts(0)
}

// mpirun prints several paragraphs of advice after these errors.
func TestOpenMPIErrors(t *testing.T) {
	skipIfShort(t)

	for name, tc := range map[string]struct{ args, want string }{
		"UnknownHost":    {args: "--default-hostfile none --host nosuch true", want: "^ssh: Could not resolve hostname nosuch"},
		"TooFewSlots":    {args: "-np 64 true", want: "^There are not enough slots"},
		"MissingProgram": {args: "nosuch", want: "unable to find the specified executable file.*: nosuch"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			spec := harness.WithBackoffLimit(mustParseRuntime(mpiRuntimeYAML), 0)
			s := given(t, "mpirun "+tc.args, spec, withMPIRun(strings.Fields(tc.args)...))
			message := s.waitForFailure(trainer.ReasonBackoffLimitExceeded).Status.Message
			t.Log(message)
			expectMatches(t, message, tc.want)
		})
	}
}
