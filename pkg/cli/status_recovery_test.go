package cli

import (
	"io"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/builders"
)

func TestStalledJobStatus(t *testing.T) {
	const output = "\x1b[31mValueError\x1b[0m: HF_TOKEN=hunter2"
	job := builders.TrainJob("a", builders.State(trainer.TrainJobRunning, trainer.ReasonPodsReady, builders.Time(-7800)))
	job.Status.Message = "Cause: " + output
	job.Status.Nodes, job.Status.GPUsPerNode = new(int32(2)), 6
	job.Status.Lifecycle = &trainer.LifecycleLimits{ProgressDeadlineSeconds: new(int32(1200))}
	job.Status.Stall = &trainer.Stall{Reason: trainer.StallPodsNotReady, Message: output, Since: metav1.NewTime(builders.Time(-600))}
	job.Status.TimeSpent = &trainer.TimeSpent{PendingSeconds: 45, RunningSeconds: 7200, GPUSeconds: 86400, LastUpdateTime: job.Status.Stall.Since}
	job.Status.LastFailure = &trainer.Failure{
		Reason: "Error", Rank: new(int32(1)), Pod: "p", Node: "n", Container: "node", ExitCode: new(int32(1)), Time: metav1.NewTime(builders.Time(-30)),
		Message: "first line\n" + strings.Repeat("  frame\n", maxFailureLines) + output,
	}
	status := inspect.NewStatus(&inspect.Objects{Job: job, Events: []corev1.Event{{Message: output}}}, trainjob.DeadlineFromCreation, builders.Epoch)
	if !strings.HasSuffix(job.Status.LastFailure.Message, output) || job.Status.Stall.Message != output {
		t.Error("NewStatus modified the TrainJob")
	}

	for format, tc := range map[string]struct{ want, absent []string }{
		"text": {
			want: []string{
				"Stalled:   PodsNotReady for 10m\n",
				`Failure:   Attempt 1: rank 1 (pod "p" on node "n") failed with reason Error and exit code 1 in container "node", 30s ago` + "\n",
				"|   frame\n           | ValueError: HF_TOKEN=(masked)\n",
				"Time:      45s pending, 120m running, 10m stalled, 26.00 GPU-hours\n",
				"Deadline:  20m without progress\n",
			},
			absent: []string{"first line"},
		},
		"json": {
			want: []string{`"lastFailure"`, "first line", `"stall"`, `"stalledSeconds": 600`, `"gpuHours": 26`, `"progressDeadlineSeconds": 1200`},
		},
	} {
		t.Run(format, func(t *testing.T) {
			var out strings.Builder
			if err := printAs(&out, format, status, func(w io.Writer) error { return printStatus(w, status, builders.Epoch) }); err != nil {
				t.Fatal(err)
			}
			for _, want := range tc.want {
				if !strings.Contains(out.String(), want) {
					t.Errorf("output does not contain %q:\n%s", want, &out)
				}
			}
			for _, text := range append(tc.absent, "hunter2", "[31m") {
				if strings.Contains(out.String(), text) {
					t.Errorf("output unexpectedly contains %q:\n%s", text, &out)
				}
			}
		})
	}
}

func TestRerunProgressDeadline(t *testing.T) {
	old := builders.TrainJob("a")
	old.Spec.ProgressDeadlineSeconds = new(int32(900))
	old.Status.LastFailure = &trainer.Failure{Reason: trainer.FailureError}
	if job, _ := copyForRerun(old, nil); job.Spec.ProgressDeadlineSeconds == nil || job.Status.LastFailure != nil {
		t.Errorf("copyForRerun() = %+v, want progressDeadlineSeconds to be preserved and the status to be cleared", job)
	}
}
