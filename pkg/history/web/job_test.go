package web

import (
	"net/http"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
)

func TestForegroundDeletion(t *testing.T) {
	for state, wants := range map[trainer.TrainJobState][]string{
		trainer.TrainJobRunning: {"Deleted while running", "Queue time</dt><dd>10s<", "Run time</dt><dd>30s<", "Starting <b>10s<"},
		trainer.TrainJobPending: {"Deleted while pending", "Queue time</dt><dd>40s<", "Last status while pending"},
	} {
		change := runningWithLoss("a")
		job := change.TrainJob
		job.Status.State = state
		job.Status.Message = "Waiting"
		change.Transitions = []history.Transition{timeline.CurrentTransition(job)}

		// The TrainJob is Pending for the 30 seconds in which its pods stop.
		job.DeletionTimestamp = new(metav1.NewTime(builders.Time(40)))
		if state == trainer.TrainJobRunning {
			job.Status.TimeSpent = trainjob.TimeSpent(&job.Status, builders.Time(40))
			builders.State(trainer.TrainJobPending, trainer.ReasonWaitingForPods, builders.Time(40))(job)
			job.Status.Message = "Stopping"
			change.Transitions = append(change.Transitions, timeline.CurrentTransition(job))
		}
		change.Summary = history.NewSummary(job)
		change.Summary.MarkDeleted(builders.Time(70), history.DeletionReasonRequested)

		page := newTestServer(t, change).get(t, "/jobs/a-uid", http.StatusOK)
		expectTexts(t, page, wants...)
		if strings.Contains(page, "while pending: Stopping") {
			t.Errorf("%s: the page explains the deletion as a reason for waiting", state)
		}
	}
}
