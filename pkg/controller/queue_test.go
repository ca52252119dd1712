package controller

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"
	componentmetrics "k8s.io/component-base/metrics"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/trainjob/controller/pkg/metrics"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/util/fairqueue"
)

// runQueue runs a queue with one worker and the given keys, in a synctest bubble. The returned
// function stops the queue and waits for it.
func runQueue(t *testing.T, m *metrics.Metrics, handler SyncHandler, keys ...string) (stop func()) {
	queue := NewQueue(metrics.QueueJobSet, Config{Clock: clock.RealClock{}, Metrics: m, DrainTimeout: 10 * time.Second}, handler)
	for _, key := range keys {
		name, _ := cache.ParseObjectName(key)
		queue.Add(name)
	}
	ctx, cancel := context.WithCancel(klog.NewContext(t.Context(), klog.Logger{}))
	done := make(chan struct{})
	go func() {
		queue.Run(ctx, 1)
		close(done)
	}()
	synctest.Wait()
	return func() {
		cancel()
		<-done
	}
}

func TestQueueRequeue(t *testing.T) {
	type result struct {
		requeueAfter time.Duration
		err          error
	}
	const ms, base = time.Millisecond, fairqueue.MinBackoff
	failure := result{err: errors.New("failure")}
	var backoffs []time.Duration
	for i := range 12 {
		backoffs = append(backoffs, min(base<<i, 45*time.Second))
	}
	for name, tc := range map[string]struct {
		results []result
		want    []time.Duration // expected delays between syncs
	}{
		"success":                    {results: []result{{}}},
		"delay":                      {results: []result{{requeueAfter: time.Minute}}, want: []time.Duration{time.Minute}},
		"long delay":                 {results: []result{{requeueAfter: 48 * time.Hour}}, want: []time.Duration{time.Hour}},
		"stale cache":                {results: []result{{err: ErrStale}}, want: []time.Duration{base}},
		"delay shorter than backoff": {results: []result{{requeueAfter: ms, err: ErrStale}}, want: []time.Duration{ms}},
		"outdated precondition": {
			results: []result{{err: WrapConflict(apierrors.NewConflict(schema.GroupResource{}, "a", errors.New("modified")))}},
			want:    []time.Duration{outdatedRetryDelay},
		},
		"success resets the backoff": {
			results: []result{failure, failure, {requeueAfter: time.Second}, failure},
			want:    []time.Duration{base, 2 * base, time.Second, base},
		},
		"backoff is capped": {results: slices.Repeat([]result{failure}, 12), want: backoffs},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var delays []time.Duration
				syncs, last := 0, time.Now()
				stop := runQueue(t, metrics.New(), func(context.Context, cache.ObjectName) (time.Duration, error) {
					if syncs++; syncs > 1 {
						delays, last = append(delays, time.Since(last)), time.Now()
					}
					if syncs > len(tc.results) {
						return 0, nil
					}
					return tc.results[syncs-1].requeueAfter, tc.results[syncs-1].err
				}, "ns/a")
				time.Sleep(61 * time.Minute)
				stop()
				if diff := cmp.Diff(tc.want, delays); diff != "" {
					t.Errorf("Unexpected delays (-want +got):\n%s", diff)
				}
			})
		})
	}
}

func TestQueueResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, registry := metrics.New(), componentmetrics.NewKubeRegistry()
		if err := m.Register(registry.Register); err != nil {
			t.Fatal(err)
		}
		errs := map[string]error{"stale": ErrStale, "blocked": trainjob.Errorf("Reason", "blocked"), "failed": errors.New("failure")}
		runQueue(t, m, func(_ context.Context, key cache.ObjectName) (time.Duration, error) {
			if key.Name == "panic" {
				panic("bug")
			}
			return 0, errs[key.Name]
		}, "panic", "stale", "blocked", "failed", "ok")()

		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		got := map[string]int{}
		for _, family := range families {
			for _, series := range family.GetMetric() {
				switch family.GetName() {
				case "trainjob_controller_sync_duration_seconds":
					got[series.GetLabel()[1].GetValue()] = int(series.GetHistogram().GetSampleCount())
				case "trainjob_controller_sync_panics_total":
					got["panics"] += int(series.GetCounter().GetValue())
				}
			}
		}
		if diff := cmp.Diff(map[string]int{"success": 1, "conflict": 1, "pending": 1, "error": 2, "panics": 1}, got); diff != "" {
			t.Errorf("Unexpected metrics (-want +got):\n%s", diff)
		}
	})
}

func TestQueueFairness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var order []string
		runQueue(t, metrics.New(), func(_ context.Context, key cache.ObjectName) (time.Duration, error) {
			order = append(order, key.String())
			return 0, nil
		}, "a/1", "a/2", "a/1", "a/3", "a/4", "b/1", "b/2", "c/1")()
		if diff := cmp.Diff([]string{"a/1", "b/1", "c/1", "a/2", "b/2", "a/3", "a/4"}, order); diff != "" {
			t.Errorf("Unexpected order (-want +got):\n%s", diff)
		}
	})
}

func TestQueueNamespaceLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		start, started := time.Now(), map[string]time.Duration{}
		config := Config{Clock: clock.RealClock{}, Metrics: metrics.New()}
		queue := NewQueue(metrics.QueueJobSet, config, func(_ context.Context, key cache.ObjectName) (time.Duration, error) {
			mu.Lock()
			started[key.String()] = time.Since(start)
			mu.Unlock()
			time.Sleep(time.Minute)
			return 0, nil
		})
		for _, name := range []string{"1", "2", "3", "4", "5"} {
			queue.Add(cache.NewObjectName("busy", name))
		}
		go queue.Run(klog.NewContext(t.Context(), klog.Logger{}), 3)
		time.Sleep(time.Second)
		queue.Add(cache.NewObjectName("other", "1"))
		time.Sleep(time.Hour)

		mu.Lock()
		defer mu.Unlock()
		want := map[string]time.Duration{
			"busy/1": 0, "busy/2": 0, "other/1": time.Second, "busy/3": time.Minute, "busy/4": time.Minute, "busy/5": 2 * time.Minute,
		}
		if diff := cmp.Diff(want, started); diff != "" {
			t.Errorf("Unexpected start times (-want +got):\n%s", diff)
		}
	})
}

func TestQueueShutdown(t *testing.T) {
	for name, tc := range map[string]struct{ syncDuration, want time.Duration }{
		"waits for an in-flight sync":             {syncDuration: 3 * time.Second, want: 3 * time.Second},
		"a sync is canceled at the drain timeout": {syncDuration: time.Hour, want: 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				syncs, start := 0, time.Now()
				runQueue(t, metrics.New(), func(ctx context.Context, _ cache.ObjectName) (time.Duration, error) {
					syncs++
					select {
					case <-time.After(tc.syncDuration):
					case <-ctx.Done():
					}
					return 0, ctx.Err()
				}, "ns/a", "ns/b")()
				if took := time.Since(start); took != tc.want || syncs != 1 {
					t.Errorf("Got shutdown duration %v and %d syncs, want %v and 1 sync", took, syncs, tc.want)
				}
			})
		})
	}
}

func TestMinDelay(t *testing.T) {
	for want, delays := range map[time.Duration][]time.Duration{0: {0, -1}, 1: {1, 2, 0}, 2: {-1, 3, 2}} {
		if got := MinDelay(delays...); got != want {
			t.Errorf("MinDelay(%v) = %v, want %v", delays, got, want)
		}
	}
}
