package main

import (
	"fmt"
	"io"
	"strings"
)

// target is a maximum for one of this controller's metrics. The bounds assume an otherwise idle machine and
// the default scenario sizes.
type target struct {
	scenario, metric string
	bound            float64
}

var targets = []target{
	// A read of the runtime, a snapshot, a JobSet, two Events and three to four statuses. The bound tolerates occasional conflicts.
	{scenario: "life", metric: lifeRequests, bound: 9.9},
	// One more status write adds 1.6 MiB. These three bounds are about 4% above the highest results with Kubernetes 1.34.
	{scenario: "life", metric: apiServerAllocations, bound: 32.5},
	{scenario: "queued", metric: apiServerAllocations, bound: 21},
	{scenario: "neighbors", metric: apiServerAllocations, bound: 4.25},
	// The state follows the pods, and does not wait for JobSet.
	{scenario: "life", metric: runningDelayShare, bound: 20},
	{scenario: "scale", metric: peakMemory, bound: 1280 << 20 / 1e6},
	// Without fair queues, a neighbor would wait for most of the burst.
	{scenario: "neighbors", metric: latencyShareOfBurst, bound: 2},
	{scenario: "neighbors", metric: latencyDuringLargeJobs + " max", bound: 5},
	{scenario: "pods", metric: idleRequests, bound: 0},
	{scenario: "pods", metric: residentMemory, bound: 500},
	{scenario: "large", metric: largeCPUGrowth, bound: 1.2},
	// The controller skips the status of a step that takes less than a second, so a small TrainJob saves up to four writes.
	{scenario: "large", metric: largeWritesGrowth, bound: 1.5},
	{scenario: "large", metric: largeRestartRatio, bound: 1.1},
	{scenario: "plugin", metric: pluginStatusRequests, bound: 10},
	{scenario: "plugin", metric: pluginStatusRatio, bound: 2},
	{scenario: "plugin", metric: pluginLogsRatio, bound: 0.2},
	{scenario: "plugin", metric: pluginRejectRatio, bound: 2},
	{scenario: "plugin", metric: pluginCompletionMissing, bound: 0},
	{scenario: "plugin", metric: pluginHistoryMissing, bound: 0},
	// Ten times as many files may take ten times as long.
	{scenario: "upload", metric: uploadGrowth, bound: 1},
	// A further run only reads the files. It starts no pod, and compresses nothing.
	{scenario: "upload", metric: uploadSweepRatio, bound: 0.33},
	{scenario: "packages", metric: packagesRatio, bound: 1.3},
	{scenario: "packages", metric: packagesInstallations, bound: 1},
	{scenario: "history", metric: historyListRatio, bound: 1.2},
	{scenario: "usage", metric: usageSlowest, bound: 1},
}

// checkTargets prints a line for each measured target, and returns an error if any target is missed. It evaluates the
// median at the largest size of each scenario.
func (r *results) checkTargets(out io.Writer) error {
	fmt.Fprintln(out)
	missed := 0
	for _, t := range targets {
		f, measured := r.evaluate(t)
		if !measured {
			continue
		}
		result := "ok"
		if f.Value > t.bound {
			result = "MISSED"
			missed++
		}
		fmt.Fprintf(out, "%-6s  %s (%d): %s = %s (target: at most %s)\n",
			result, f.Scenario, f.N, f.Metric, strings.TrimSpace(formatValue(f.Value)+" "+f.Unit), formatValue(t.bound))
	}
	if missed > 0 {
		return fmt.Errorf("missed %d performance targets", missed)
	}
	return nil
}

// evaluate returns the measurement to compare with a target's bound, and whether the run has produced it.
func (r *results) evaluate(t target) (measurement, bool) {
	var f measurement
	for _, m := range r.Measurements {
		if m.Subject == currentName && m.Scenario == t.scenario && m.Metric == t.metric && m.N >= f.N {
			f = m
		}
	}
	var measured bool
	f.Value, measured = r.find(t.scenario, currentName, f.N, t.metric)

	return f, measured
}
