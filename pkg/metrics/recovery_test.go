package metrics

import (
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-base/metrics"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
)

// timeSpentStates are the values of the "state" label in the metrics for status.timeSpent.
var timeSpentStates = [...]string{"Pending", "Suspended", "Running", "Stalled", "Restarting"}

// withTimeSpent sets a TrainJob's namespace and its status.timeSpent as of 10 seconds before the scrape.
func withTimeSpent(namespace string, timeSpent trainer.TimeSpent) builders.TrainJobOption {
	return func(job *trainer.TrainJob) {
		timeSpent.LastUpdateTime = metav1.NewTime(builders.Time(50))
		job.Namespace, job.Status.TimeSpent = namespace, &timeSpent
	}
}

func TestStallAndTimeSpentMetrics(t *testing.T) {
	running := builders.State(trainer.TrainJobRunning, trainer.ReasonPodsReady, builders.Time(50))
	complete := builders.State(trainer.TrainJobComplete, "Done", builders.Time(50))
	finished := func(job *trainer.TrainJob) { job.Status.CompletionTime = job.Status.LastTransitionTime }
	stalled := func(job *trainer.TrainJob) {
		job.Status.Training = &trainer.TrainingStatus{Stall: &trainer.Stall{Reason: trainer.StallPodsNotReady}}
	}
	got := scrape(t, newCollector(true,
		builders.TrainJob("a", running, withTimeSpent("x", trainer.TimeSpent{PendingSeconds: 5})),
		builders.TrainJob("b", complete, finished, withTimeSpent("x", trainer.TimeSpent{SuspendedSeconds: 7, RunningSeconds: 20})),
		builders.TrainJob("c", running, stalled, withTimeSpent("y", trainer.TimeSpent{})),
		builders.TrainJob("d", running, stalled, withTimeSpent("z", trainer.TimeSpent{}), builders.ManagedBy("kueue.x-k8s.io/multikueue")),
	))
	maps.DeleteFunc(got, func(series string, value float64) bool { return value == 0 || !strings.HasPrefix(series, "trainjobs_") })
	want := map[string]float64{
		"trainjobs_by_reason PodsReady Running":    2,
		"trainjobs_by_reason Done Complete":        1,
		"trainjobs_stalled PodsNotReady":           1,
		"trainjobs_time_spent_seconds Pending x":   5,
		"trainjobs_time_spent_seconds Suspended x": 7,
		"trainjobs_time_spent_seconds Running x":   30,
		"trainjobs_time_spent_seconds Stalled y":   10,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected series (-want +got):\n%s", diff)
	}
}

func TestProgressProbeMetric(t *testing.T) {
	const name = "trainjob_controller_progress_probe_success"
	m, registry := New(), metrics.NewKubeRegistry()
	if err := m.Register(registry.Register); err != nil {
		t.Fatal(err)
	}
	if family := gather(t, registry)[name]; family != nil {
		t.Errorf("got %v before the first probe, want no series", family)
	}
	for success, want := range map[bool]float64{true: 1, false: 0} {
		m.SetProgressProbe(success)
		if got := gather(t, registry)[name].GetMetric()[0].GetGauge().GetValue(); got != want {
			t.Errorf("got %v after SetProgressProbe(%t), want %v", got, success, want)
		}
	}
}
