//go:build linux

package e2e

import (
	"fmt"
	"slices"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/e2e/testbed"
)

// ownRuntimeYAML has the settings of Kubeflow Trainer's torch-distributed runtime, and a backoff limit.
const ownRuntimeYAML = `
runPolicy: {backoffLimit: 3}
mlPolicy: {numNodes: 1, torch: {}}
template:
  spec:
    replicatedJobs:
    - name: node
      template:
        metadata: {labels: {trainer.kubeflow.org/trainjob-ancestor-step: trainer}}
        spec: {template: {spec: {containers: [{name: node}]}}}
`

func useOwnRuntime(spec *trainer.TrainingRuntimeSpec) {
	_, *spec = testbed.ExampleWithSpec("torch", mustParseRuntime(ownRuntimeYAML))
}

// TestOwnRuntime checks that a runtime needs only a backoff limit to recover as the bundled one does. The subtests run serially,
// because they disconnect nodes.
func TestOwnRuntime(t *testing.T) {
	skipIfRecoveryTestsDisabled(t)
	t.Run("Faults", func(t *testing.T) { testThreeFaults(t, useOwnRuntime) })
	t.Run("SameFaultsWithBundledRuntime", func(t *testing.T) { testThreeFaults(t) })
	t.Run("Starts", testStartsOfFailingProgram)
}

func testThreeFaults(t *testing.T, changes ...func(*trainer.TrainingRuntimeSpec)) {
	r := newDefaultRecovery(t, "torch-distributed", changes...)
	plugin := r.pluginForEditor()

	r.submitWithFault(3, `if os.environ["TRAINJOB_ATTEMPT"] == "1": `+raiseException)
	r.survive("exception in rank 3", func() {})

	pod := r.pod(1)
	r.survive("eviction of pod "+pod.Name, func() { r.evict(*pod) })
	r.checkDisruption(pod, trainer.FailureEvicted)

	r.finishInNextRun()
	pod = r.pod(1)
	r.survive("loss of node "+pod.Spec.NodeName, func() { r.disconnectNode(pod) })
	r.checkDisruption(pod, trainer.FailureNodeLost)

	r.expectComplete(worldSize)
	r.checkResumed()
	r.checkRestarts(3)
	r.checkCountedFailures(1)
	expectMatches(t, plugin("status", r.job), `(?m)^1 .* ago +`+exceptionLine)
	expectMatches(t, plugin("logs", r.job, "--attempt", "1"), "End of the log of pod "+r.job+"-node-0-1-", exceptionLine)
}

func testStartsOfFailingProgram(t *testing.T) {
	p := newLocalProject(t, "torch-distributed", func(s *scenario, spec *trainer.TrainingRuntimeSpec) {
		useOwnRuntime(spec)
		s.mountShared(spec)
	})
	p.write("fail.py", `import os, time
if os.environ["RANK"] == "0":
    time.sleep(3600)
attempt = os.environ["TRAINJOB_ATTEMPT"]
with open("/shared/training.log", "a") as log:
    print(attempt, file=log)
raise ValueError("start " + attempt)`)

	p.run("--", "fail.py").ExpectExit(1, "Retries:   0", "ValueError: start 1")

	p.job = "retried"
	p.run("--retries=3", "--", "fail.py").ExpectExit(1, "Retries:   3", "ValueError: start 4")
	for attempt := 1; attempt <= 4; attempt++ {
		p.user.Start(t, "logs", p.job, "--attempt", fmt.Sprint(attempt)).ExpectExit(0, fmt.Sprint("ValueError: start ", attempt))
	}

	if got, want := p.trainingLog(), []string{"1", "1", "2", "3", "4"}; !slices.Equal(got, want) {
		t.Errorf("got starts in the attempts %v, want %v", got, want)
	}
}
