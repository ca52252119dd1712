package process

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
)

// waitForMetric waits until a metric has the expected value.
func waitForMetric(t *testing.T, want float64, name string, labels map[string]string) {
	t.Helper()
	harness.Eventually(t, harness.Timeout, func() string {
		if got := harness.MetricValue(env.Controller.Metrics(t), name, labels); got != want {
			return fmt.Sprintf("metric %s%v = %v, want %v", name, labels, got, want)
		}
		return ""
	})
}

// patchJobSetStatus patches a JobSet's status to simulate the JobSet controller.
func patchJobSetStatus(t *testing.T, namespace, name, status string) {
	t.Helper()
	_, err := env.JobSet.JobsetV1alpha2().JobSets(namespace).Patch(t.Context(), name, types.MergePatchType,
		[]byte(`{"status":`+status+`}`), metav1.PatchOptions{}, "status")
	if err != nil {
		t.Fatal(err)
	}
}

const (
	readyStatus     = `{"replicatedJobsStatus":[{"name":"node","ready":1,"active":1,"succeeded":0,"failed":0,"suspended":0}]}`
	completedStatus = `{"terminalState":"Completed",` +
		`"conditions":[{"type":"Completed","status":"True","reason":"AllJobsCompleted","message":"done","lastTransitionTime":"2026-01-01T00:00:00Z"}]}`
)

func TestLatencyMetricsAcrossRestarts(t *testing.T) {
	stopSharedController(t)
	namespace := env.Namespace(t)
	createRuntime(t, namespace)
	restart := func() {
		t.Helper()
		if env.Controller != nil {
			if err := env.KillController(); err != nil {
				t.Fatal(err)
			}
		}
		if err := env.StartController(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	restart()
	t.Cleanup(func() {
		if err := env.StopController(); err != nil {
			t.Error(err)
		}
	})
	const (
		started  = "trainjob_controller_trainjob_time_to_start_seconds_count"
		running  = "trainjob_controller_trainjob_time_to_running_seconds_count"
		finished = "trainjob_controller_trainjob_time_to_finish_seconds_count"
	)
	notQueued := map[string]string{"suspended": "false"}
	counts := func() []float64 {
		all := env.Controller.Metrics(t)
		return []float64{
			harness.MetricValue(all, started, notQueued),
			harness.MetricValue(all, running, notQueued),
			harness.MetricValue(all, finished, nil),
		}
	}

	env.Create(t, newJob(namespace, "job"))
	waitForMetric(t, 1, started, notQueued)
	pendingLabels := map[string]string{"state": "Pending", "runtime": "(namespaced)", "framework": "none"}
	waitForMetric(t, 1, "trainjob_controller_trainjobs", pendingLabels)
	waitForMetric(t, 1, "trainjob_controller_trainjobs_by_reason", map[string]string{"reason": trainer.ReasonWaitingForPods})

	restart()
	patchJobSetStatus(t, namespace, "job", readyStatus)
	waitForMetric(t, 1, running, notQueued)
	if diff := cmp.Diff([]float64{0, 1, 0}, counts()); diff != "" {
		t.Errorf("unexpected start, running and finish latency counts after the first restart (-want +got):\n%s", diff)
	}

	restart()
	patchJobSetStatus(t, namespace, "job", completedStatus)
	waitForMetric(t, 1, finished, map[string]string{"result": "Complete"})
	if diff := cmp.Diff([]float64{0, 0, 1}, counts()); diff != "" {
		t.Errorf("unexpected start, running and finish latency counts after the second restart (-want +got):\n%s", diff)
	}
}

func TestAPIWriteMetrics(t *testing.T) {
	namespace := env.Namespace(t)
	createRuntime(t, namespace)
	env.StopControllerForTest(t)
	env.EnsureController(t) // a restart ensures that the runtime is cached before the TrainJob exists
	before := env.Controller.Metrics(t)
	env.Create(t, newJob(namespace, "job"))
	env.WaitForState(t, namespace, "job", trainer.TrainJobPending, trainer.ReasonWaitingForPods, harness.Timeout)
	patched := map[string]string{"verb": "patch", "resource": "trainjobs/status", "code": "200"}
	const name = "trainjob_controller_api_writes_total"
	waitForMetric(t, harness.MetricValue(before, name, patched)+1, name, patched)
	after := env.Controller.Metrics(t)
	for _, labels := range []map[string]string{
		{"verb": "create", "resource": "configmaps", "code": "201"},
		{"verb": "create", "resource": "jobsets", "code": "201"},
		{"verb": "patch", "resource": "trainjobs/status", "code": "200"},
	} {
		if delta := harness.MetricValue(after, name, labels) - harness.MetricValue(before, name, labels); delta != 1 {
			t.Errorf("write count increased by %v for %v, want 1", delta, labels)
		}
	}
}

func TestLeaderOnlyMetrics(t *testing.T) {
	stopSharedController(t)
	namespace := env.Namespace(t)
	createRuntime(t, namespace)
	flags := setUpLeaderElection(t)
	first := startReplica(t, "first", flags...)
	waitForLeader(t)
	second := startReplica(t, "second", flags...)
	env.Create(t, newJob(namespace, "job"))
	env.WaitForState(t, namespace, "job", trainer.TrainJobPending, trainer.ReasonWaitingForPods, harness.Timeout)
	leaderMetrics := func(c *harness.Controller) []float64 {
		all := c.Metrics(t)
		return []float64{
			harness.MetricValue(all, "trainjob_controller_leader", nil),
			harness.MetricValue(all, "leader_election_master_status", nil),
			min(1, harness.MetricValue(all, "trainjob_controller_trainjobs", nil)),
		}
	}
	harness.Eventually(t, harness.Timeout, func() string {
		return cmp.Diff([][]float64{{1, 1, 1}, {0, 0, 0}}, [][]float64{leaderMetrics(first), leaderMetrics(second)})
	})
	if err := first.Stop(); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, harness.Timeout, func() string {
		return cmp.Diff([]float64{1, 1, 1}, leaderMetrics(second))
	})
}

// docs/reference/metrics.md is generated by a unit test. Check it against a running controller that has processed
// TrainJobs.
func TestDocumentedMetrics(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(harness.SourceDir(), "docs", "reference", "metrics.md"))
	if err != nil {
		t.Fatal(err)
	}
	documented := map[string][]string{}
	for _, row := range regexp.MustCompile("(?m)^\\| `([a-z_]+)` \\| [a-z]+ \\| ([^|]*) \\|").FindAllStringSubmatch(string(page), -1) {
		documented[row[1]] = nil
		for _, label := range regexp.MustCompile("`([a-z_]+)`").FindAllStringSubmatch(row[2], -1) {
			documented[row[1]] = append(documented[row[1]], label[1])
		}
	}
	checked := 0
	for name, all := range env.Controller.Metrics(t) {
		if !strings.HasPrefix(name, "trainjob_") && !strings.HasPrefix(name, "workqueue_") {
			continue
		}
		checked++
		histogram := regexp.MustCompile("_(bucket|sum|count)$").ReplaceAllString(name, "")
		if _, found := documented[histogram]; found {
			name = histogram
		}
		labels := map[string]bool{}
		for _, series := range all {
			for label := range series.Metric {
				if label != "__name__" && label != "le" {
					labels[string(label)] = true
				}
			}
		}
		if diff := cmp.Diff(documented[name], slices.Sorted(maps.Keys(labels))); diff != "" || documented[name] == nil && len(labels) > 0 {
			t.Errorf("unexpected labels for metric %s (-want +got):\n%s", name, diff)
		}
		if _, found := documented[name]; !found {
			t.Errorf("%s is missing from docs/reference/metrics.md", name)
		}
	}
	if checked < 15 {
		t.Errorf("checked %d metrics, want at least 15", checked)
	}
}

func TestProfilingFlag(t *testing.T) {
	if body, err := env.Controller.Get(t.Context(), "/debug/pprof/"); err == nil {
		t.Errorf("/debug/pprof/ is served without --profiling:\n%s", body)
	}
	stopSharedController(t)
	c := startReplica(t, "profiled", "--profiling")
	for path, want := range map[string]string{
		"/debug/pprof/": "goroutine", "/debug/pprof/goroutine?debug=1": "goroutine profile:",
		"/debug/pprof/cmdline": "--profiling", "/debug/pprof/profile?seconds=1": "",
	} {
		if body, err := c.Get(t.Context(), path); err != nil || !strings.Contains(body, want) || body == "" {
			t.Errorf("GET %s: got body %.200q (error: %v), want it to contain %q", path, body, err, want)
		}
	}
}

func TestVModuleFlag(t *testing.T) {
	stopSharedController(t)
	logFile := filepath.Join(t.TempDir(), "verbose.log")
	c, err := harness.StartController(t.Context(), env.Binary, env.ControllerKubeconfig(), logFile, "--vmodule=queue=2")
	if err != nil {
		t.Fatal(err)
	}
	var log []byte
	harness.Eventually(t, harness.Timeout, func() string {
		if log, err = os.ReadFile(logFile); err != nil || !strings.Contains(string(log), `"Starting workers" queue=`) {
			return fmt.Sprintf("expected a V(2) log line from queue.go (error: %v), got:\n%s", err, log)
		}
		return ""
	})
	if err := c.Stop(); err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(log), "reflector.go") {
		t.Errorf("--vmodule raised the verbosity of other files:\n%s", log)
	}
}
