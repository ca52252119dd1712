package metrics

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	dto "github.com/prometheus/client_model/go"
	"k8s.io/component-base/metrics"
)

// registered are metrics in a registry of their own.
func registered(t *testing.T) (*Metrics, metrics.KubeRegistry) {
	t.Helper()
	m, registry := New(), metrics.NewKubeRegistry()
	if err := m.Register(registry.Register); err != nil {
		t.Fatal(err)
	}
	return m, registry
}

// byLabel are the values of a gauge by its one label.
func byLabel(family *dto.MetricFamily) map[string]float64 {
	values := map[string]float64{}
	for _, series := range family.GetMetric() {
		values[series.GetLabel()[0].GetValue()] = series.GetGauge().GetValue()
	}
	return values
}

func TestTimersAreCountedAndMeasuredAtEveryScrape(t *testing.T) {
	var counts *JobCounts
	registry := metrics.NewKubeRegistry()
	if err := registry.CustomRegister(NewJobs(func() *JobCounts { return counts })); err != nil {
		t.Fatal(err)
	}
	timers := func(deadline, ttl Waiting) *JobCounts {
		return &JobCounts{Timers: map[Timer]Waiting{TimerDeadline: deadline, TimerTTL: ttl}}
	}
	for _, step := range []struct {
		name             string
		counts           *JobCounts
		waiting, overdue map[string]float64
	}{
		{"a replica that stands by", nil, map[string]float64{"deadline": 0, "ttl": 0}, map[string]float64{"deadline": 0, "ttl": 0}},
		{"nothing counted", &JobCounts{}, map[string]float64{"deadline": 0, "ttl": 0}, map[string]float64{"deadline": 0, "ttl": 0}},
		{"three and one", timers(Waiting{Jobs: 3}, Waiting{Jobs: 1}), map[string]float64{"deadline": 3, "ttl": 1}, map[string]float64{"deadline": 0, "ttl": 0}},
		{"one is gone, one is overdue", timers(Waiting{Jobs: 2, Longest: 1500 * time.Millisecond}, Waiting{Jobs: 1}), map[string]float64{"deadline": 2, "ttl": 1}, map[string]float64{"deadline": 1.5, "ttl": 0}},
		{"one timer is not mentioned", &JobCounts{Timers: map[Timer]Waiting{TimerTTL: {Jobs: 4}}}, map[string]float64{"deadline": 0, "ttl": 4}, map[string]float64{"deadline": 0, "ttl": 0}},
		{"clocks disagree", timers(Waiting{}, Waiting{Longest: -time.Second}), map[string]float64{"deadline": 0, "ttl": 0}, map[string]float64{"deadline": 0, "ttl": 0}},
		{"a timer nobody declared", &JobCounts{Timers: map[Timer]Waiting{"": {Jobs: 7}, "alarm": {Jobs: 9}}}, map[string]float64{"deadline": 0, "ttl": 0}, map[string]float64{"deadline": 0, "ttl": 0}},
	} {
		counts = step.counts
		families := gather(t, registry)
		if diff := cmp.Diff(step.waiting, byLabel(families["trainjob_controller_timer_waiting_jobs"])); diff != "" {
			t.Errorf("%s: jobs (-want +got):\n%s", step.name, diff)
		}
		if diff := cmp.Diff(step.overdue, byLabel(families["trainjob_controller_timer_overdue_longest_seconds"])); diff != "" {
			t.Errorf("%s: overdue (-want +got):\n%s", step.name, diff)
		}
	}
}

// The p99 that is promised lies in seconds, and so must the buckets.
func TestLatenessIsMeasuredFinelyWhereItMatters(t *testing.T) {
	m, registry := registered(t)
	m.DeadlineEnforced(0)
	m.TTLEnforced(0)
	for _, name := range []string{"trainjob_controller_deadline_lateness_seconds", "trainjob_controller_ttl_lateness_seconds"} {
		var bounds []float64
		for _, bucket := range gather(t, registry)[name].GetMetric()[0].GetHistogram().GetBucket() {
			bounds = append(bounds, bucket.GetUpperBound())
		}
		for _, span := range []struct {
			from, to time.Duration
			least    int
		}{{0, time.Second, 5}, {time.Second, 10 * time.Second, 5}, {10 * time.Second, 10 * time.Minute, 5}, {10 * time.Minute, 25 * time.Hour, 3}} {
			n := 0
			for _, bound := range bounds {
				if bound > span.from.Seconds() && bound <= span.to.Seconds() {
					n++
				}
			}
			if n < span.least {
				t.Errorf("%s has %d buckets up from %v to %v, want %d", name, n, span.from, span.to, span.least)
			}
		}
	}
}
