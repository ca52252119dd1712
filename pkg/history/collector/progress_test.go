package collector

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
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
