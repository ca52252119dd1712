package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/trainjob/controller/test/util/harness"
)

// TestSmoke runs every scenario with a few TrainJobs. The benchmark verifies the objects that it measures,
// so this also tests the controller. It checks request counts but not timings.
func TestSmoke(t *testing.T) {
	harness.SkipUnlessLong(t)
	t.Setenv("GOGC", "300") // for the control plane
	binary, err := harness.BuildBinary(t.Context(), "./cmd/trainjob-controller", false)
	if err != nil {
		t.Fatal(err)
	}
	n := len(phaseDistribution) + 1
	measure := func(t *testing.T, scenarios string) *results {
		o, err := parseOptions([]string{
			"-controller=" + binary, "-scenarios=" + scenarios,
			fmt.Sprint("-n=", n), "-large-jobs=1",
			"-quiet=300ms", "-idle=500ms", "-pods-for=3s", "-large=2,4",
			"-out=" + filepath.Join(t.TempDir(), "bench", "result.json"),
		})
		if err != nil {
			t.Fatal(err)
		}
		r, err := run(t.Context(), o, os.Stderr)
		if err != nil {
			t.Fatal(err)
		}
		r.printTable(t.Output())
		if _, err := os.Stat(o.out); err != nil {
			t.Error(err)
		}
		return r
	}

	t.Run("pods and large", func(t *testing.T) {
		t.Parallel()
		r := measure(t, "pods,large")
		mustGetMetric(t, r.recorder("large", currentName, 1), largeWritesGrowth)
		mustGetMetric(t, r.recorder("large", currentName, 1), largeRestartRatio)
		pods := r.recorder("pods", currentName, n)
		expectValue(t, pods, "pods", float64(n*podsPerJob))
		expectValue(t, pods, idleRequests, 0)
		mustGetMetric(t, pods, residentMemory)
		mustGetMetric(t, pods, "start to ready")
		// The seeded TrainJobs are already up to date, so the controller should not write to them.
		expectAtMost(t, pods, "writes during startup, with one new TrainJob", 4)
	})

	t.Run("life, scale and neighbors", func(t *testing.T) {
		t.Parallel()
		r := measure(t, "life,scale,neighbors")
		life := r.recorder("life", currentName, n)
		mustGetMetric(t, life, "relative to limit")
		expectValue(t, life, "requests: create configmaps", 1)
		expectValue(t, life, "requests: create jobsets", 1)
		expectAtMost(t, life, "requests: patch trainjobs/status", 7)
		expectValue(t, r.recorder("scale", currentName, n), startupLists, 0)
		for _, n := range []int{len(phaseDistribution), n} {
			expectValue(t, r.recorder("scale", currentName, n), "idle: writes excluding the Lease", 0)
		}
		mustGetMetric(t, r.recorder("scale", currentName, n), "live heap per TrainJob")
		mustGetMetric(t, r.recorder("neighbors", currentName, n), "new TrainJob without other load, create to JobSet p99")
		mustGetMetric(t, r.recorder("neighbors", currentName, n), latencyDuringBurst+" max")
		mustGetMetric(t, r.recorder("neighbors", currentName, n), latencyDuringLargeJobs+" max")
	})
}

// mustGetMetric returns the value of a metric and fails the test if it was not measured.
func mustGetMetric(t *testing.T, rec *recorder, metric string) float64 {
	t.Helper()
	value, found := rec.results.find(rec.scenario, rec.subjectName, rec.n, metric)
	if !found {
		t.Errorf("%s, %s: %q was not measured", rec.scenario, rec.subjectName, metric)
	}
	return value
}

func expectValue(t *testing.T, rec *recorder, metric string, want float64) {
	t.Helper()
	if got := mustGetMetric(t, rec, metric); got != want {
		t.Errorf("%s, %s: %q = %v, want %v", rec.scenario, rec.subjectName, metric, got, want)
	}
}

func expectAtMost(t *testing.T, rec *recorder, metric string, limit float64) {
	t.Helper()
	if got := mustGetMetric(t, rec, metric); got > limit {
		t.Errorf("%s, %s: %q = %v, want at most %v", rec.scenario, rec.subjectName, metric, got, limit)
	}
}
