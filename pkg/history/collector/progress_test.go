package collector

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/trainjob/results"
	"github.com/trainjob/controller/test/util/builders"
)

// report observes a progress report that has the given time, and that arrived at the second received.
func (f *fixture) report(job *trainer.TrainJob, at time.Time, received int, name, value string) {
	job.Status.TrainerStatus = &trainer.TrainerStatus{LastUpdatedTime: metav1.NewTime(at), Metrics: []trainer.Metric{{Name: name, Value: value}}}
	job.Status.LastProgressTime = new(metav1.NewTime(builders.Time(received)))
	f.observe(job, watch.Modified, builders.Time(received))
}

func TestLastMetricsSurvive(t *testing.T) {
	f := newFixture(t)
	job := builders.TrainJob("a")
	report := func(second int, name, value string) { f.report(job, builders.Time(second), second, name, value) }
	for second := range 1200 {
		switch {
		case second == 301:
			report(second, "lr", "0.1")
		case second < 503:
			report(second, "loss", "0.25")
		case second < 511:
			report(second, "loss", "nan")
		default:
			report(second, "eval_loss", "2")
		}
	}
	report(1200, "eval_loss", "3")
	report(1200, "accuracy", "0.5")
	f.mustFlush()
	report(1200, "train_runtime", "1200")

	record := f.flushAndGetRecord(job.UID)
	want := map[string]history.MetricValue{
		"lr":            {Value: "0.1", Time: builders.Time(301)},
		"loss":          {Value: "nan", Time: builders.Time(510), DivergedTime: builders.Time(503)},
		"eval_loss":     {Value: "3", Time: builders.Time(1200)},
		"accuracy":      {Value: "0.5", Time: builders.Time(1200)},
		"train_runtime": {Value: "1200", Time: builders.Time(1200)},
	}
	if diff := cmp.Diff(want, record.LastMetrics()); diff != "" || len(record.ProgressHistory) > 1000 {
		t.Errorf("unexpected metrics in %d points, which should be downsampled (-want +got):\n%s", len(record.ProgressHistory), diff)
	}
}

func TestReportsFromASlowClock(t *testing.T) {
	f := newFixture(t)
	job := builders.TrainJob("a")
	f.report(job, builders.Time(10).Add(-time.Hour), 10, "loss", "2")
	f.report(job, builders.Time(20).Add(-time.Hour), 20, "loss", "1")
	f.mustFlush()
	f.report(job, builders.Time(20).Add(-time.Hour), 90, "loss", "1") // A heartbeat updates only lastProgressTime.

	var got []time.Time
	for _, point := range f.flushAndGetRecord(job.UID).ProgressHistory {
		got = append(got, point.Time)
	}
	if diff := cmp.Diff([]time.Time{builders.Time(10), builders.Time(20)}, got); diff != "" {
		t.Errorf("unexpected times (-want +got):\n%s", diff)
	}
}

// Each evaluation is followed by another report before the status is written, and then stays in it.
func TestKeptValuesAreChartedOnce(t *testing.T) {
	f := newFixture(t)
	job := builders.TrainJob("a")
	var want []time.Time
	for i := range 1100 {
		name := "loss"
		if i%100 == 50 {
			name = "eval_loss"
			want = append(want, builders.Time(i))
		}
		report := &trainer.TrainerStatus{LastUpdatedTime: metav1.NewTime(builders.Time(i)), Metrics: []trainer.Metric{{Name: name, Value: fmt.Sprint(i)}}}
		job.Status.TrainerStatus = results.AddReport(job.Status.TrainerStatus, report, builders.Time(i))
		if name == "loss" {
			f.observe(job, watch.Modified, builders.Time(i))
		}
		if i%100 == 0 {
			f.mustFlush()
		}
	}

	points := f.flushAndGetRecord(job.UID).ProgressHistory
	var got []time.Time
	for _, point := range points {
		if point.Metrics["eval_loss"] != "" {
			got = append(got, point.Time)
		}
	}
	if diff := cmp.Diff(want, got); diff != "" || len(points) > 1000 {
		t.Errorf("unexpected evaluations in %d points, which should be downsampled (-want +got):\n%s", len(points), diff)
	}
}

// With a TTL of 0, the deletion can be the first event that has the result.
func TestResultOfDeletedTrainJob(t *testing.T) {
	f := newFixture(t)
	job := builders.TrainJob("a")
	f.report(job, builders.Time(10).Add(-time.Hour), 10, "loss", "2")

	result := &results.Result{Metrics: []trainer.Metric{{Name: "loss", Value: "0.1"}, {Name: "best_epoch", Value: "7"}}}
	job.Status.TrainerStatus = results.WithResult(job.Status.TrainerStatus, result, 1, metav1.NewTime(builders.Time(11)))
	f.observe(job, watch.Deleted, builders.Time(11))

	record := f.flushAndGetRecord(job.UID)
	want := map[string]history.MetricValue{
		"loss":       {Value: "0.1", Time: builders.Time(11), IsResult: true},
		"best_epoch": {Value: "7", Time: builders.Time(11), IsResult: true},
	}
	if diff := cmp.Diff(want, record.LastMetrics()); diff != "" {
		t.Errorf("unexpected charted metrics (-want +got):\n%s", diff)
	}
	if got := record.Metrics(); len(got) != 2 || got[1].Value != "0.1" || !results.IsResult(got[1]) {
		t.Errorf("got metrics %+v, want the result", got)
	}
}

func TestResultIsChartedOnlyIfItStays(t *testing.T) {
	for name, tc := range map[string]struct {
		state trainer.TrainJobState
		want  string
	}{
		"the TrainJob completes":     {state: trainer.TrainJobComplete, want: "0.1"},
		"the controller discards it": {state: trainer.TrainJobFailed, want: "2"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			job := builders.TrainJob("a")
			f.report(job, builders.Time(10), 10, "loss", "2")

			result := &results.Result{Metrics: []trainer.Metric{{Name: "loss", Value: "0.1"}}}
			job.Status.TrainerStatus = results.WithResult(job.Status.TrainerStatus, result, 1, metav1.NewTime(builders.Time(11)))
			f.observe(job, watch.Modified, builders.Time(11))
			if got := f.flushAndGetRecord(job.UID).LastMetrics()["loss"].Value; got != "0.1" {
				t.Errorf("got the loss %q, want the stored result", got)
			}

			builders.State(tc.state, "Done", builders.Time(12))(job)
			if tc.state == trainer.TrainJobFailed {
				job.Status.TrainerStatus = results.WithResult(job.Status.TrainerStatus, nil, 0, metav1.NewTime(builders.Time(12)))
			}
			f.observe(job, watch.Modified, builders.Time(12))

			record := f.flushAndGetRecord(job.UID)
			charted := record.ProgressHistory[len(record.ProgressHistory)-1].Metrics["loss"]
			got := []string{charted, record.LastMetrics()["loss"].Value, record.Metrics()[0].Value}
			if diff := cmp.Diff([]string{tc.want, tc.want, tc.want}, got); diff != "" {
				t.Errorf("unexpected charted, shown and ranked loss (-want +got):\n%s", diff)
			}
		})
	}
}
