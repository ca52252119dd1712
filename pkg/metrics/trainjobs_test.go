package metrics

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/component-base/metrics"
	clocktesting "k8s.io/utils/clock/testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerlisters "github.com/trainjob/controller/generated/listers/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/undecodable"
	"github.com/trainjob/controller/test/util/builders"
)

// newCollector returns a collector for the objects, with the clock set to one minute after their creation.
func newCollector(isLeader bool, objects ...any) metrics.StableCollector {
	newIndexer := func() cache.Indexer { return cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{}) }
	jobs, runtimes, clusterRuntimes := newIndexer(), newIndexer(), newIndexer()
	for _, obj := range objects {
		switch obj.(type) {
		case *trainer.TrainJob:
			jobs.Add(obj)
		case *trainer.TrainingRuntime:
			runtimes.Add(obj)
		default:
			clusterRuntimes.Add(obj)
		}
	}
	return NewTrainJobCollector(TrainJobSource{
		TrainJobs:               trainerlisters.NewTrainJobLister(jobs),
		TrainingRuntimes:        trainerlisters.NewTrainingRuntimeLister(runtimes),
		ClusterTrainingRuntimes: trainerlisters.NewClusterTrainingRuntimeLister(clusterRuntimes),
		Clock:                   clocktesting.NewFakePassiveClock(builders.Time(60)),
		IsLeader:                func() bool { return isLeader },
	})
}

var torchRuntime = builders.ClusterTrainingRuntime("torch", builders.TorchSpec())

func sampleCollector() metrics.StableCollector {
	pending := builders.State(trainer.TrainJobPending, trainer.ReasonWaitingForPods, builders.Epoch)
	return newCollector(true, torchRuntime, builders.TrainJob("a", pending, withTimeSpent("team", trainer.TimeSpent{})))
}

// scrape returns the value of each series, keyed by the metric name without its prefix, followed by
// the label values.
func scrape(t *testing.T, collector metrics.StableCollector) map[string]float64 {
	registry := metrics.NewKubeRegistry()
	registry.CustomMustRegister(collector)
	values := map[string]float64{}
	for name, family := range gather(t, registry) {
		for _, series := range family.GetMetric() {
			key := strings.TrimPrefix(name, "trainjob_controller_")
			for _, label := range series.GetLabel() {
				key += " " + label.GetValue()
			}
			values[key] = series.GetGauge().GetValue()
		}
	}
	return values
}

func TestTrainJobCollector(t *testing.T) {
	const cluster, namespaced = trainer.ClusterTrainingRuntimeKind, trainer.TrainingRuntimeKind
	job := builders.TrainJob
	running := builders.State(trainer.TrainJobRunning, trainer.ReasonPodsReady, builders.Time(1))
	complete := builders.State(trainer.TrainJobComplete, "Done", builders.Time(20))
	for name, tc := range map[string]struct {
		objects []any
		// want lists the nonzero series.
		want map[string]float64
	}{
		"states": {
			objects: []any{
				job("a", running), job("b", running), job("new"),
				job("unknown-state", builders.State("Unexpected", "Reason", builders.Epoch)),
				job("from-trainer", builders.Condition("Failed", "Reason", builders.Epoch)),
				job("multikueue", running, builders.Deadline(1), builders.ManagedBy("kueue.x-k8s.io/multikueue")),
			},
			want: map[string]float64{"trainjobs torch torch Running": 2, "trainjobs torch torch Unknown": 2, "trainjobs torch torch Failed": 1},
		},
		"runtimes": {
			objects: []any{
				builders.ClusterTrainingRuntime("plain", builders.PlainSpec()), builders.TrainingRuntime("own", builders.MPISpec()),
				job("a", running, builders.Runtime(cluster, "plain")),
				job("b", running, builders.Runtime(cluster, "gone")),
				job("c", running, builders.Runtime(namespaced, "own")),
				job("d", running, builders.Runtime(namespaced, "gone")),
				job("e", running, builders.ExternalRuntime("example.com", cluster, "torch")),
			},
			want: map[string]float64{
				"trainjobs none plain Running":           1,
				"trainjobs unknown (missing) Running":    1,
				"trainjobs mpi (namespaced) Running":     1,
				"trainjobs unknown (namespaced) Running": 1,
				"trainjobs unknown (other) Running":      1,
			},
		},
		"timers": {
			objects: []any{
				job("a", running, builders.Deadline(100)), job("b", running, builders.Deadline(45)), job("c", running, builders.Deadline(50)),
				job("d", complete, builders.Deadline(1), builders.TTL(100)), job("e", complete, builders.TTL(0), builders.MarkDeleted()),
			},
			want: map[string]float64{
				"trainjobs torch torch Running":      3,
				"trainjobs torch torch Complete":     2,
				"active_timers deadline":             3,
				"active_timers ttl":                  1,
				"timer_max_overdue_seconds deadline": 15,
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := scrape(t, newCollector(true, append(tc.objects, torchRuntime)...))
			maps.DeleteFunc(got, func(series string, value float64) bool {
				return value == 0 || strings.HasPrefix(series, "trainjobs_by_reason")
			})
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("unexpected series (-want +got):\n%s", diff)
			}
		})
	}
}

func TestReasonMetrics(t *testing.T) {
	pending := func(name, reason string, since int) any {
		return builders.TrainJob(name, builders.State(trainer.TrainJobPending, reason, builders.Time(since)))
	}
	var objects []any
	for i := range 2 * maxReasons { // A tenant's container reports a new preflight reason every time.
		reason := fmt.Sprint("Forged", i)
		job := builders.TrainJob(fmt.Sprint("forged-", i), builders.State(trainer.TrainJobFailed, reason, builders.Epoch))
		job.Status.LastFailure = &trainer.Failure{Category: trainer.CategoryPreflight, Preflight: true, Reason: reason}
		objects = append(objects, job)
	}
	objects = append(objects, pending("a", "Unschedulable", 50), pending("b", "Unschedulable", 10), pending("c", "FailedMount", 1))
	got := scrape(t, newCollector(true, objects...))
	for series, want := range map[string]float64{
		"trainjobs_by_reason Unschedulable Pending":         2,
		"trainjobs_by_reason FailedMount Pending":           1,
		"trainjobs_by_reason other Failed":                  maxReasons,
		"oldest_pending_trainjob_age_seconds Unschedulable": 50,
	} {
		if got[series] != want {
			t.Errorf("%s = %v, want %v", series, got[series], want)
		}
	}
}

func TestTrainJobCollectorOnStandby(t *testing.T) {
	want := map[string]float64{
		"active_timers deadline": 0, "active_timers ttl": 0, "timer_max_overdue_seconds deadline": 0, "timer_max_overdue_seconds ttl": 0,
	}
	if diff := cmp.Diff(want, scrape(t, newCollector(false, torchRuntime, builders.TrainJob("a", builders.Deadline(1))))); diff != "" {
		t.Errorf("unexpected series (-want +got):\n%s", diff)
	}
}

func TestTrainJobCollectorCardinality(t *testing.T) {
	var objects []any
	for i := range 3 * maxRuntimes {
		name := fmt.Sprintf("r%03d", i)
		objects = append(objects, builders.ClusterTrainingRuntime(name, builders.TorchSpec()),
			builders.TrainJob(name, builders.Runtime(trainer.ClusterTrainingRuntimeKind, name)))
	}
	got := scrape(t, newCollector(true, objects...))
	if other := got["trainjobs torch (other) Unknown"]; other != 2*maxRuntimes || got["trainjobs torch r099 Unknown"] != 1 {
		t.Errorf("got %v TrainJobs with runtime (other), want only the first %d runtimes to be labeled by name", other, maxRuntimes)
	}
	// A series is exported for every state, stall reason and kind, even if its value is zero.
	const kinds = 3
	if want := (maxRuntimes+1)*len(states) + 1 + len(stallReasons) + 2*len(Timers()) + kinds; len(got) != want {
		t.Errorf("got %d series, want %d", len(got), want)
	}
}

func TestUndecodableObjects(t *testing.T) {
	placeholder := func(namespace, name string) metav1.ObjectMeta {
		return metav1.ObjectMeta{Namespace: namespace, Name: name, Annotations: map[string]string{undecodable.Annotation: "error"}}
	}
	objects := []any{torchRuntime, &trainer.ClusterTrainingRuntime{ObjectMeta: placeholder("", "broken")}}
	for i := range maxUndecodableNames + 2 {
		objects = append(objects, &trainer.TrainJob{ObjectMeta: placeholder("team", fmt.Sprintf("j%03d", i))})
	}

	got := scrape(t, newCollector(true, objects...))
	for series, want := range map[string]float64{
		"undecodable_objects ClusterTrainingRuntime broken ": 1,
		"undecodable_objects ClusterTrainingRuntime torch ":  0,
		"undecodable_objects TrainJob j099 team":             1,
		"undecodable_objects TrainJob j100 team":             0,
		"undecodable_objects TrainJob (other) ":              2,
		"trainjobs_by_reason other Unknown":                  0,
	} {
		if got[series] != want {
			t.Errorf("got %v for %q, want %v", got[series], series, want)
		}
	}
}
