package web

import (
	"net/http"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
)

func TestPageMarksIncompleteValues(t *testing.T) {
	for reason, wants := range map[string][]string{
		trainjob.EventCompleted: {"<h2>Complete</h2>", "taken from the TrainJob's final event", "Unobserved for 20s"},
		"Unrelated":             {"Outcome unknown", "Unobserved for 1m 10s"},
	} {
		job := builders.TrainJob("a", builders.State(trainer.TrainJobRunning, trainer.ReasonPodsReady, builders.Time(10)))
		job.Status.TimeSpent = &trainer.TimeSpent{PendingSeconds: 10, LastUpdateTime: metav1.NewTime(builders.Time(10))}
		event := builders.Event(trainer.TrainJobKind, job, reason, "Done", builders.Time(50))
		change := history.Change{UID: job.UID, TrainJob: job, Summary: history.NewSummary(job), Events: []corev1.Event{*event}}
		change.Summary.MarkVanished(timeline.Gap{Start: builders.Time(30), End: builders.Time(100)})

		s := newTestServer(t, change)
		page := s.get(t, "/jobs/a-uid", http.StatusOK)
		for _, want := range append(wants, "<dd>~10s</dd>", "<dd>~20s</dd>", "~ marks a value") {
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

func TestIncompleteTimesKeepAnObservedOutcome(t *testing.T) {
	job := builders.TrainJob("a", builders.State(trainer.TrainJobComplete, "Done", builders.Time(10)))
	change := history.Change{UID: job.UID, TrainJob: job, Summary: history.NewSummary(job)}
	change.Summary.Uncertain = true

	page := newTestServer(t, change).get(t, "/jobs/a-uid", http.StatusOK)
	if !strings.Contains(page, "~ marks a value") || strings.Contains(page, "did not observe this outcome") {
		t.Errorf("got page %s, want marked times and an observed outcome", page)
	}
}

func TestListOmitsUnknownGPUs(t *testing.T) {
	job := &trainer.TrainJob{ObjectMeta: builders.TrainJob("a").ObjectMeta}
	change := history.Change{UID: job.UID, TrainJob: job, Summary: history.NewSummary(job), FromEvents: true}

	if page := newTestServer(t, change).get(t, "/", http.StatusOK); !strings.Contains(page, `data-label="GPUs">–`) {
		t.Errorf("got page %s, want no number of GPUs for a TrainJob that is known only from events", page)
	}
}

func TestLastFailureOfAVanishedTrainJob(t *testing.T) {
	job := builders.TrainJob("a", builders.State(trainer.TrainJobRunning, trainer.ReasonPodsReady, builders.Time(10)))
	job.Status.Restarts = 1
	job.Status.LastFailure = &trainer.Failure{Reason: "Error", Message: "KeyError: 3", Attempt: 1}
	event := builders.Event(trainer.TrainJobKind, job, trainjob.EventFailed, "OOMKilled (pod 1)", builders.Time(50))
	change := history.Change{UID: job.UID, TrainJob: job, Summary: history.NewSummary(job), Events: []corev1.Event{*event}}
	change.Summary.MarkDeleted(builders.Time(100), history.DeletionReasonUnknown)
	s := newTestServer(t, change)

	outcome, _, _ := strings.Cut(s.get(t, "/jobs/a-uid", http.StatusOK), `id="summary"`)
	for _, text := range []string{outcome, s.get(t, "/diff?job=a-uid&job=a-uid", http.StatusOK)} {
		if !strings.Contains(text, "OOMKilled (pod 1)") || strings.Contains(text, "KeyError") {
			t.Errorf("got %s, want only the cause in the final event", text)
		}
	}
}

func TestStalePages(t *testing.T) {
	job := builders.TrainJob("a", builders.State(trainer.TrainJobRunning, trainer.ReasonPodsReady, builders.Time(10)))
	job.Status.TimeSpent = &trainer.TimeSpent{PendingSeconds: 10, LastUpdateTime: metav1.NewTime(builders.Time(10))}
	s := newTestServer(t, history.Change{UID: job.UID, TrainJob: job, Summary: history.NewSummary(job)})
	pages := []string{"/", "/jobs/a-uid", "/diff?job=a-uid&job=a-uid"}

	if err := s.store.RecordWatched(t.Context(), builders.Epoch, builders.Time(40)); err != nil {
		t.Fatal(err)
	}
	for _, path := range pages {
		expectTexts(t, s.get(t, path, http.StatusOK), "no changes since "+string(formatTimestamp(builders.Time(40))), "~30s")
	}
	for _, path := range []string{"/api/v1/jobs", "/api/v1/jobs/a-uid"} {
		expectTexts(t, s.get(t, path, http.StatusOK), `"runSeconds":30,"uncertain":true,"staleSince":`)
	}

	if err := s.store.RecordWatched(t.Context(), builders.Time(900), builders.Time(995)); err != nil {
		t.Fatal(err)
	}
	for _, path := range pages {
		if page := s.get(t, path, http.StatusOK); strings.Contains(page, "out of date") || !strings.Contains(page, ">16m 30s<") {
			t.Errorf("got page %s, want a current run time", page)
		}
	}
	expectTexts(t, s.get(t, "/jobs/a-uid", http.StatusOK), "was not watching from "+string(formatTimestamp(builders.Time(40))))
}

// runningWithLoss returns a TrainJob with 2 pods and 64 GPUs, whose status has the last of the losses.
// It has reported one every ten seconds from second 20, except where the loss is "".
func runningWithLoss(name string, losses ...string) history.Change {
	job := builders.TrainJob(name, builders.State(trainer.TrainJobRunning, trainer.ReasonPodsReady, builders.Time(10)))
	job.Status.TimeSpent = &trainer.TimeSpent{PendingSeconds: 10, LastUpdateTime: metav1.NewTime(builders.Time(10))}
	job.Status.Resources = trainer.ResourcesStatus{NumNodes: new(int32(2)), GPUsPerNode: 32}

	var points []history.ProgressPoint
	for i, loss := range losses {
		if loss == "" {
			continue
		}
		at := builders.Time(20 + 10*i)
		points = append(points, history.ProgressPoint{Time: at, Metrics: map[string]string{"loss": loss}})
		job.Status.TrainerStatus = &trainer.TrainerStatus{LastUpdatedTime: metav1.NewTime(at), Metrics: []trainer.Metric{{Name: "loss", Value: loss}}}
	}

	return history.Change{UID: job.UID, TrainJob: job, Summary: history.NewSummary(job), ProgressHistory: points}
}

func TestVanishedTrainJobMarksEveryValue(t *testing.T) {
	vanished := runningWithLoss("a", "2.5", "1.9")
	vanished.Events = []corev1.Event{*builders.Event(trainer.TrainJobKind, vanished.TrainJob, trainjob.EventCompleted, "Done", builders.Time(50))}
	vanished.Summary.MarkVanished(timeline.Gap{Start: builders.Time(35), End: builders.Time(100)})
	other := runningWithLoss("b", "1", "0.5")
	other.ProgressHistory[1].Metrics["accuracy"] = "0.9"
	s := newTestServer(t, vanished, other)

	expectTexts(t, s.get(t, "/", http.StatusOK), `>~64<small class="wide">~2 pods`, `>64<small class="wide">2 pods`)
	for path, wants := range map[string][]string{
		"/jobs/a-uid":               {"<dd>~2</dd>", "<dd>~64</dd>", "Running for ~25s"},
		"/diff?job=a-uid&job=b-uid": {"<td>~2</td><td>2</td>", "<td>~64</td><td>64</td>", "<td>~1.9</td><td>0.5</td>", "<td>not observed</td><td>0.9</td>"},
	} {
		page := s.get(t, path, http.StatusOK)
		expectTexts(t, page, wants...)
		_, metrics, _ := strings.Cut(page, `id="metrics"`)
		expectTexts(t, metrics, "<b>~1.9</b>", "min ~1.9, max ~2.5", "too low or too high")
	}
}

func TestGapBreaksTheCurve(t *testing.T) {
	s := newTestServer(t, runningWithLoss("a", "4", "3", "", "", "2", "1", "0.5"))
	for _, period := range [][2]int{{0, 35}, {65, 1000}} {
		if err := s.store.RecordWatched(t.Context(), builders.Time(period[0]), builders.Time(period[1])); err != nil {
			t.Fatal(err)
		}
	}

	// The status confirms the last value, the size and the run time.
	page := s.get(t, "/jobs/a-uid", http.StatusOK)
	expectTexts(t, page, "<b>0.5</b>", "min ~0.5, max ~4", "<dd>64</dd>", "<dd>16m 30s</dd>")
	if curves := findAll(page, `<path d="(.*?)"`); len(curves) != 1 || strings.Count(curves[0], "M") != 3 {
		t.Errorf("got the curves %q, want one with a part before, within and after the gap", curves)
	}

	record := s.get(t, "/api/v1/jobs/a-uid", http.StatusOK)
	if !strings.Contains(record, `"incomplete":true`) || strings.Contains(record, `"uncertain"`) {
		t.Errorf("got %s, want an incomplete record with a certain summary", record)
	}
}

func TestTrainJobEndsWhileTheServerIsStale(t *testing.T) {
	s := newTestServer(t, withReports(t, "a", 10, "loss=2", "loss=1"))
	if err := s.store.RecordWatched(t.Context(), builders.Epoch, builders.Time(40)); err != nil {
		t.Fatal(err)
	}

	expectTexts(t, s.get(t, "/jobs/a-uid", http.StatusOK), "min ~1, max ~2", "was not watching from")
}
