package web

import (
	"net/http"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/test/builders"
)

func TestStalledJobPage(t *testing.T) {
	for reason, times := range map[history.DeletionReason][]string{
		history.DeletionReasonRequested: {"Stalled <b>1m</b>", "GPU-hours</dt><dd>2.50<"},
		history.DeletionReasonUnknown:   {"Deletion not observed", "GPU-hours</dt><dd>1.50<"},
	} {
		t.Run(string(reason), func(t *testing.T) {
			change, since := makePopulatedChange(t, "llama", "text"), metav1.NewTime(builders.Time(90))
			change.Summary.State, change.Summary.DeletionReason, change.Transitions = inspect.StateStalled, reason, nil
			change.Job.Status = trainer.TrainJobStatus{
				State:       trainer.TrainJobRunning,
				Nodes:       new(int32(10)),
				GPUsPerNode: 6,
				Lifecycle:   &trainer.LifecycleLimits{ProgressDeadlineSeconds: new(int32(900))},
				Stall:       &trainer.Stall{Reason: trainer.StallNoProgress, Since: since, Message: "Training is stalled"},
				TimeSpent:   &trainer.TimeSpent{RunningSeconds: 90, GPUSeconds: 5400, LastUpdateTime: since},
				LastFailure: &trainer.Failure{Reason: "Error", Pod: "p", Rank: new(int32(3)), Message: "in <module>\n\x1b[31mKeyError\a: HF_TOKEN=abc"},
			}
			page := newTestServer(t, change).get(t, "/jobs/llama-uid", http.StatusOK)
			for _, want := range append(times,
				"900 seconds", "NoProgress since", "Training is stalled", "Last failure: rank 3", "in &lt;module&gt;\nKeyError: HF_TOKEN=(masked)",
			) {
				if !strings.Contains(page, want) {
					t.Errorf("the page does not contain %q", want)
				}
			}
		})
	}
}
