package stack

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

func TestRuntimeGuide(t *testing.T) {
	t.Parallel()
	shell := env.NewShell(t)
	shell.AddPlugin(t)
	for _, section := range harness.Guide(t, "admin/runtimes.md") {
		for i, block := range section.Blocks {
			harness.ExpectOutput(t, shell.Run(t, block), section.Output[i])
		}
	}
}

func TestPreflightGuide(t *testing.T) {
	t.Parallel()
	shell := env.NewShell(t)
	for _, section := range harness.Guide(t, "admin/preflight.md") {
		for _, block := range section.Blocks {
			shell.Run(t, block)
		}
	}
	env.WaitForState(t, "preflight-demo", "trial", trainer.TrainJobComplete, "AllJobsCompleted", harness.Timeout)

	// The documented runtime must fail the TrainJob after a fatal check.
	runtime, err := env.Trainer.TrainerV1alpha1().TrainingRuntimes("preflight-demo").Get(t.Context(), "team-torch", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, harness.WithPodAnnotation(runtime.Spec, "node", cluster.HoldAnnotation, cluster.HoldPending))
	env.NewTrainJob(t, namespace, "a")
	terminatePreflight(t, waitForBoundPods(t, namespace, "a", 2)["1"], 30, report.Fatal, "CUDADriverTooOld")
	env.WaitForState(t, namespace, "a", trainer.TrainJobFailed, "CUDADriverTooOld", harness.Timeout)
}
