package web

import (
	"net/http"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/test/util/builders"
)

func TestPageMarksEstimates(t *testing.T) {
	for reason, wants := range map[string][]string{
		timeline.EventCompleted: {"Complete after running for ~40s", "taken from the TrainJob's events"},
		"Unrelated":             {"Outcome unknown"},
	} {
		job := builders.TrainJob("a", builders.State(trainer.TrainJobRunning, trainer.ReasonPodsReady, builders.Time(10)))
		job.Status.TimeSpent = &trainer.TimeSpent{PendingSeconds: 10, LastUpdateTime: metav1.NewTime(builders.Time(10))}
		event := builders.Event(trainer.TrainJobKind, job, reason, "Done", builders.Time(50))
		change := history.Change{UID: job.UID, TrainJob: job, Summary: history.NewSummary(job), Events: []corev1.Event{*event}}
		change.Summary.MarkDeleted(builders.Time(100), history.DeletionReasonUnknown)

		s := newTestServer(t, change)
		page := s.get(t, "/jobs/a-uid", http.StatusOK)
		for _, want := range append(wants, "<dd>~10s</dd>", "~ marks an estimate") {
			if !strings.Contains(page, want) {
				t.Errorf("with a %s event, the page does not contain %q", reason, want)
			}
		}
		if list := s.get(t, "/api/v1/jobs", http.StatusOK); !strings.Contains(list, `"uncertain":true`) {
			t.Errorf("got list %s, want an uncertain TrainJob", list)
		}
	}
}

func TestRenderedJobSetHasTheRecordedAffinity(t *testing.T) {
	change := makePopulatedChange(t, "llama", "text")
	job := change.TrainJob
	job.Spec.BackoffLimit = new(int32(1))
	job.Status.Restarts = 1
	job.Status.Recovery = &trainer.RecoveryStatus{Nodes: []trainer.AvoidedNode{{Name: "failed-first"}, {Name: "failed-last"}}}

	recorded := jobset.ReplicatedJob{Name: "node"}
	recorded.Template.Spec.Template.Spec.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{
		PreferredDuringSchedulingIgnoredDuringExecution: []corev1.PreferredSchedulingTerm{{
			Preference: corev1.NodeSelectorTerm{MatchFields: []corev1.NodeSelectorRequirement{{Values: []string{"failed-first"}}}},
		}},
	}}
	change.JobSet.Spec.ReplicatedJobs = []jobset.ReplicatedJob{recorded}

	got, err := renderJobSet(&history.Record{TrainJob: job, JobSet: change.JobSet, Snapshot: change.Snapshot})
	if err != nil || !strings.Contains(got, "failed-first") || strings.Contains(got, "failed-last") {
		t.Errorf("got error %v, want a JobSet that avoids only the node of the first attempt:\n%s", err, got)
	}
}

func TestStateChangesOfARestart(t *testing.T) {
	change := makePopulatedChange(t, "llama", "text")
	change.TrainJob.Status.Attempts[0].EndTime = metav1.NewTime(builders.Time(25))
	change.Jobs = []batchv1.Job{{ObjectMeta: metav1.ObjectMeta{
		Name: "second", CreationTimestamp: metav1.NewTime(builders.Time(40)), Labels: map[string]string{trainer.LabelAttempt: "2"},
	}}}
	change.Transitions = []history.Transition{
		{Time: builders.Time(20), State: trainer.TrainJobPending, Reason: trainer.ReasonWaitingForPods, Attempt: 1},
		{Time: builders.Time(20), State: trainer.TrainJobPending, Reason: trainer.ReasonRestarting, Attempt: 2},
		{Time: builders.Time(20), State: trainer.TrainJobPending, Reason: trainer.ReasonWaitingForPods, Attempt: 2},
	}

	_, table, _ := strings.Cut(newTestServer(t, change).get(t, "/jobs/llama-uid", http.StatusOK), `id="transitions"`)
	for _, second := range []int{20, 25, 40} {
		var found bool
		if _, table, found = strings.Cut(table, string(formatTimestamp(builders.Time(second)))); !found {
			t.Fatalf("the next state change is not at second %d", second)
		}
	}
}

func TestEstimatedTimesKeepAnObservedOutcome(t *testing.T) {
	job := builders.TrainJob("a", builders.State(trainer.TrainJobComplete, "Done", builders.Time(10)))
	change := history.Change{UID: job.UID, TrainJob: job, Summary: history.NewSummary(job)}
	change.Summary.Uncertain = true

	page := newTestServer(t, change).get(t, "/jobs/a-uid", http.StatusOK)
	if !strings.Contains(page, "~ marks an estimate") || strings.Contains(page, "did not observe this outcome") {
		t.Errorf("got page %s, want estimated times and an observed outcome", page)
	}
}

func TestListOmitsUnknownGPUs(t *testing.T) {
	job := &trainer.TrainJob{ObjectMeta: builders.TrainJob("a").ObjectMeta}
	change := history.Change{UID: job.UID, TrainJob: job, Summary: history.NewSummary(job), FromEvents: true}

	if page := newTestServer(t, change).get(t, "/", http.StatusOK); !strings.Contains(page, `data-label="GPUs">–`) {
		t.Errorf("got page %s, want no number of GPUs for a TrainJob that is known only from events", page)
	}
}
