//go:build linux

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli"
)

const (
	cudaError = "CUDA error: an illegal memory access was encountered"
	// abortLikeNCCL prints an error and aborts without a Python exception, as NCCL's watchdog does.
	abortLikeNCCL = `os.write(2, b"terminate called after throwing an instance of 'c10::DistBackendError'\n  what():  ` +
		`Process group watchdog thread terminated with exception: ` + cudaError + `\n"); os.abort()`
	raiseKeyError = `{}["label"]`
)

// TestAttempts checks what a user with the edit role can learn about failed attempts after their pods and Events are gone.
func TestAttempts(t *testing.T) {
	skipIfRecoveryTestsDisabled(t)

	t.Run("FiveFaults", testFiveFaults)
	t.Run("AbortWithEightWorkers", testAbortWithEightWorkers)
	t.Run("DeletedElasticPod", testDeletedElasticPod)
	t.Run("Deadline", testLogAtDeadline)
}

func testFiveFaults(t *testing.T) {
	t.Parallel()
	limitMemory := func(spec *trainer.TrainingRuntimeSpec) {
		firstPod(spec).Containers[0].Resources.Limits = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("2Gi")}
	}
	const attempt = `int(os.environ["TRAINJOB_ATTEMPT"])`
	r := newEndlessTraining(t, "torch-distributed", 4, "False", withProgressDeadline, limitMemory)
	plugin := r.pluginForEditor()

	var faults []string
	for i, fault := range []string{raiseKeyError, abortLikeNCCL, blockForever, `print("evict me")`, "torch.ones(2**32, dtype=torch.uint8)"} {
		faults = append(faults, fmt.Sprintf("if %s == %d: %s", attempt, i+1, fault))
	}
	r.addFault(3, strings.Join(faults, "\n            "))

	r.create()
	r.waitForLine("evict me")
	evicted := r.pod(1)
	r.evict(*evicted)
	r.waitForState(trainer.TrainJobFailed, trainingTimeout)
	env.Kubectl(t, "-n", r.namespace, "delete", "--raw", "/api/v1/namespaces/"+r.namespace+"/events")

	expectMatches(t, plugin("status", r.job),
		`(?m)^1 .* ago +KeyError: 'label' at `+r.lineOf(raiseKeyError)+` in main \(rank 3, node n\d\)$`,
		`(?m)^2 .* ago +`+cudaError+` at `+r.lineOf(abortLikeNCCL)+` in main \(rank 3, node n\d\)$`,
		`(?m)^3 .* ago +Hang at `+r.lineOf(blockForever)+` in main \(rank 3, node n\d\)$`,
		`(?m)^4 .* ago +Pod 1 was evicted from node `+evicted.Spec.NodeName+` \(not counted\)$`,
		`(?m)^5 .* ago +See above$`,
		`(?m)^ +OOMKilled: the container's memory limit is 2Gi \(pod 1, node n\d\)\. `,
		`Lost: .* to restarts and stalls`,
		"kubectl trainjob logs "+r.job+" -n "+r.namespace+" --kubeconfig=.* --attempt 5")

	for i, want := range []string{"KeyError: 'label'", cudaError, "waiting for rank 3"} {
		expectMatches(t, plugin("logs", r.job, "--attempt", fmt.Sprint(i+1)), "End of the log of pod "+r.job+"-node-0-1-", want)
	}
	expectMatches(t, plugin("logs", r.job, "--attempt", "4"), "This is the log of pod 0")
	for attempt := 1; attempt <= 5; attempt++ {
		expectMatches(t, plugin("logs", r.job, "--attempt", fmt.Sprint(attempt), "--index", "0"), r.job+"-node-0-0-", `epoch \d+/\d+ loss`)
	}
	expectMatches(t, plugin("logs", r.job, "--attempt", "5"), faultMarker)

	status := r.getJob().Status
	spent := status.TimeSpent
	hang := status.Attempts[2]
	if stalled := time.Duration(spent.StalledSeconds) * time.Second; stalled < progressDeadline || stalled > hang.EndTime.Sub(hang.ReadyTime.Time) {
		t.Errorf("got %s stalled, want between the progress deadline and the duration of attempt %+v", stalled, hang)
	}
	if queued := status.FirstRunningTime.Unix() - r.getJob().CreationTimestamp.Unix(); spent.PendingSeconds != queued {
		t.Errorf("got timeSpent %+v, want only the %d seconds before the first attempt to be pending", spent, queued)
	}
}

// torchrun's report on eight workers fills the termination message.
func testAbortWithEightWorkers(t *testing.T) {
	t.Parallel()
	r := newHookScenario(t, 8, withBackoffLimit(0))
	r.trainer.NumNodes = new(int32(1))
	r.trainer.NumProcPerNode = new(int32(8))
	plugin := r.pluginForEditor()

	r.submitWithFault(5, abortLikeNCCL)

	expectMatches(t, r.waitForRestartOrFailure().Message, "^"+cudaError+" at "+r.lineOf(abortLikeNCCL)+` in main \(rank 5, node n\d\)\. `)
	expectMatches(t, plugin("status", r.job), "--attempt 1")
	expectMatches(t, plugin("logs", r.job, "--attempt", "1"), cudaError)
}

// The controller deletes the JobSet of a failed elastic TrainJob, because its Job would replace the pod.
func testDeletedElasticPod(t *testing.T) {
	t.Parallel()
	r := newEndlessTraining(t, "torch-elastic", 2, "False", withBackoffLimit(0))
	r.trainer.Command = []string{"python", "-c", `
import os, sys, time
if os.environ["JOB_COMPLETION_INDEX"] != "0":
    time.sleep(3600)
print("\r 42%|####      | 42/100" * 100_000, "\nHF_TOKEN=hunter2", file=sys.stderr)
` + raiseKeyError}
	plugin := r.pluginForEditor()

	r.create()
	r.waitForFailure(trainer.ReasonBackoffLimitExceeded)
	expectNoPods(r.scenario)

	expectMatches(t, plugin("logs", r.job, "--tail=8"), "saved log of attempt 1", `42/100 \nHF_TOKEN=\(masked\)\nTraceback`, "KeyError: 'label'\n$")
}

// The runtime has no progress deadline, so the active deadline ends the hang.
func testLogAtDeadline(t *testing.T) {
	t.Parallel()
	withDeadline := func(spec *trainer.TrainingRuntimeSpec) { spec.RunPolicy.ActiveDeadlineSeconds = new(int64(150)) }
	r := newEndlessTraining(t, "torch-distributed", 4, "False", withDeadline)
	plugin := r.pluginForEditor()
	r.addFault(3, blockForever)

	r.create()
	r.waitForState(trainer.TrainJobFailed, trainingTimeout)
	expectNoPods(r.scenario)

	expectMatches(t, plugin("status", r.job), `(?m)^1 .* ago +The active deadline expired$`, "--attempt 1")
	expectMatches(t, plugin("logs", r.job), "its log in attempt 1", r.job+"-node-0-0-", `epoch \d+/\d+ loss`)
}

// pluginForEditor returns a function that runs the kubectl plugin as a user with the edit role. That function logs and returns
// the combined output.
func (s *scenario) pluginForEditor() func(args ...string) string {
	s.t.Helper()
	env.Kubectl(s.t, "-n", s.namespace, "create", "rolebinding", "editor", "--clusterrole=edit", "--user=editor")

	return func(args ...string) string {
		var out strings.Builder
		flags := []string{"--kubeconfig", env.Cluster.Kubeconfig(), "--as=editor", "-n", s.namespace}
		cli.Run(append(flags, args...), genericiooptions.IOStreams{Out: &out, ErrOut: &out})
		s.t.Logf("$ kubectl trainjob %s\n%s", strings.Join(args, " "), &out)

		return out.String()
	}
}

func expectMatches(t *testing.T, text string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(text) {
			t.Errorf("got %.300q, want a match for %q", text, pattern)
		}
	}
}
