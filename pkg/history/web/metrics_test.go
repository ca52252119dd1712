package web

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/store"
	"github.com/trainjob/controller/pkg/trainjob/results"
	"github.com/trainjob/controller/test/util/builders"
)

// withReports returns a TrainJob that sent a report every five seconds from the given second. A report
// has the form "name=value name=value".
func withReports(t *testing.T, name string, start int, reports ...string) history.Change {
	t.Helper()
	change := makePopulatedChange(t, name, "x")
	change.ProgressHistory = nil
	for i, report := range reports {
		point := history.ProgressPoint{Time: builders.Time(start + 5*i), Metrics: map[string]string{}}
		for metric := range strings.FieldsSeq(report) {
			key, value, _ := strings.Cut(metric, "=")
			point.Metrics[key] = value
		}
		change.ProgressHistory = append(change.ProgressHistory, point)
	}
	return change
}

// findAll returns the first group of each match of pattern.
func findAll(page, pattern string) (all []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(page, -1) {
		all = append(all, match[1])
	}
	return all
}

func TestEveryMetricIsShown(t *testing.T) {
	report := "phase=warmup loss=1 eval_loss=2 val/Loss=3"
	want := []string{"loss", "eval_loss", "val/Loss"}
	for i := range maxCharts {
		report += fmt.Sprintf(" acc%03d=%d", i, i)
		want = append(want, fmt.Sprintf("acc%03d", i))
	}

	page := newTestServer(t, withReports(t, "a", 10, report, report)).get(t, "/jobs/a-uid", http.StatusOK)
	if got := findAll(page, `<title>(.*) over time`); !slices.Equal(got, want[:maxCharts]) {
		t.Errorf("got charts %q, want %q", got, want[:maxCharts])
	}
	expectTexts(t, page, "phase</th><td>warmup", "acc253</th><td>253", "acc255</th><td>255")
}

func TestResultIsATable(t *testing.T) {
	change := withReports(t, "a", 10, "loss=2", "loss=1")
	result := &results.Result{Metrics: []trainer.Metric{{Name: "loss", Value: "0.123456789"}}}
	for i := range 16 {
		result.Metrics = append(result.Metrics, trainer.Metric{Name: fmt.Sprint("score", i), Value: fmt.Sprintf("0.9876543%d", i)})
	}
	change.TrainJob.Status.TrainerStatus = results.WithResult(nil, result, 1, metav1.NewTime(builders.Time(80)))
	point := history.ProgressPoint{Time: builders.Time(80), Metrics: map[string]string{}}
	for _, metric := range result.Metrics {
		point.Metrics[metric.Name] = metric.Value
	}
	change.ProgressHistory = append(change.ProgressHistory, point)
	s := newTestServer(t, change)

	for _, path := range []string{"/jobs/a-uid", "/diff?job=a-uid&job=a-uid"} {
		page := s.get(t, path, http.StatusOK)
		if got := findAll(page, `<title>(.*) over time`); !slices.Equal(got, []string{"loss"}) {
			t.Errorf("%s has the charts %q, want only that of the loss", path, got)
		}
		for _, metric := range result.Metrics {
			expectTexts(t, page, "<td>"+metric.Value+"</td>")
		}
	}
}

func TestLastValueOfAFailedAttempt(t *testing.T) {
	change := withReports(t, "a", 10, "loss=2", "loss=1")
	change.Summary.State = trainer.TrainJobComplete
	change.Summary.Restarts = 1
	change.ProgressHistory[1].Attempt = 1
	change.ProgressHistory[1].Percentage = new(int32(40))
	s := newTestServer(t, change, withReports(t, "b", 10, "loss=3"))

	expectTexts(t, s.get(t, "/diff?job=a-uid&job=b-uid", http.StatusOK), "<td>1 (at 40% in attempt 1)</td><td>3</td>")
	expectTexts(t, s.get(t, "/jobs/a-uid", http.StatusOK), "<b>1</b> <small>(at 40% in attempt 1)")
}

func TestDivergence(t *testing.T) {
	const since = `since <time datetime="2026-03-01T12:00:20Z">`
	for name, tc := range map[string]struct {
		reports  []string
		diverged bool
		want     []string
	}{
		"loss stays NaN": {
			reports:  append([]string{"loss=1", "loss=0.25"}, slices.Repeat([]string{"loss=nan"}, 8)...),
			diverged: true,
			want:     []string{"loss has been nan " + since, "last finite value was 0.25", `<b class="failure">NaN</b>`, `d="M22.22 0V100H61.11V0Z"`},
		},
		"a summary follows": {
			reports:  []string{"loss=1", "loss=2", "loss=Infinity", "train_runtime=3"},
			diverged: true,
			want:     []string{"loss has been Infinity " + since},
		},
		"loss was never finite": {
			reports:  []string{"lr=1", "lr=1", "loss=-nan", "loss=-nan"},
			diverged: true,
			want:     []string{"loss has been -nan " + since, "loss over time"},
		},
		"loss recovers":  {reports: []string{"loss=1", "loss=NaN", "loss=0"}, want: []string{"where shaded", `d="M11.11 0L11.11 0M22.22 100L22.22 100"`}},
		"another metric": {reports: []string{"loss=1 grad_norm=2", "loss=1 grad_norm=inf"}, want: []string{"where shaded", `<b class="failure">+Inf</b>`}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestServer(t, withReports(t, "a", 10, tc.reports...), withReports(t, "b", 10, "loss=1"))
			page := s.get(t, "/jobs/a-uid", http.StatusOK)
			expectTexts(t, page, tc.want...)
			if got := strings.Contains(page, "Training diverged"); got != tc.diverged {
				t.Errorf("got diverged = %t on the TrainJob's page, want %t", got, tc.diverged)
			}
			if got := strings.Contains(s.get(t, "/diff?job=a-uid&job=b-uid", http.StatusOK), "Diverged"); got != tc.diverged {
				t.Errorf("got diverged = %t in the comparison, want %t", got, tc.diverged)
			}
		})
	}
}

func TestCompareMetrics(t *testing.T) {
	s := newTestServer(t,
		withReports(t, "a", 10, "loss=1", "loss=0.5", "eval_loss=0.7", "train_runtime=9"),
		withReports(t, "b", 40, "loss=0.8", "loss=0.6", "loss=0.4", "loss=0.2", "loss=0"),
		withReports(t, "silent", 0))
	page := s.get(t, "/diff?job=a-uid&job=b-uid", http.StatusOK)
	expectTexts(t, page, "<td>0.5</td><td>0</td>", "<td>0.7</td><td>–</td>", "<td>9</td><td>–</td>")

	// Both curves start at the left edge, although the second run started later.
	loss, _, _ := strings.Cut(page, "</figure>")
	if got, want := findAll(loss, `<path d="(.*?)"`), []string{"M0 0L0 0L25 50", "M0 20L0 20L25 40L50 60L75 80L100 100"}; !slices.Equal(got, want) {
		t.Errorf("got curves %q in the first chart, want %q", got, want)
	}

	expectTexts(t, s.get(t, "/diff?job=silent-uid&job=b-uid", http.StatusOK), "no values", "<td>–</td><td>0</td>")
}

func TestCompareCauses(t *testing.T) {
	failed := func(name, message string) history.Change {
		change := makePopulatedChange(t, name, "Error")
		change.Summary.Name = "llama"
		change.Summary.Message = message
		return change
	}
	recovered := failed("c", "")
	recovered.Summary.Reason = "AllJobsCompleted"
	recovered.TrainJob.Status.LastFailure = &trainer.Failure{Reason: "Error", Message: "OSError: disk full"}
	s := newTestServer(t, failed("a", "KeyError: 'label'"), failed("b", "ValueError: shape"), recovered)

	expectTexts(t, s.get(t, "/diff?job=a-uid&job=b-uid", http.StatusOK),
		"<td>KeyError: 'label'</td><td>ValueError: shape</td>", "− A: llama", "+ B: llama")
	expectTexts(t, s.get(t, "/diff?job=a-uid&job=c-uid", http.StatusOK), "<td>OSError: disk full")
}

func TestCompareAdmitsItsLimits(t *testing.T) {
	masked := func(name string) history.Change {
		change := makePopulatedChange(t, name, "x")
		change.TrainJob.Spec.Trainer.Args = []string{"--token", "(masked)", "--epochs=3", "--hf_key=(masked)"}
		change.Snapshot = ""
		return change
	}
	page := newTestServer(t, masked("a"), masked("b")).get(t, "/diff?job=a-uid&job=b-uid", http.StatusOK)
	expectTexts(t, page, "Masked values may differ", "Masked values cannot be compared", "- --token\n    - (masked)\n    - --hf_key=(masked)<",
		"Cannot be compared: for A, no runtime snapshot was recorded")
	if strings.Contains(page, "No differences") {
		t.Errorf("the page claims that there are no differences:\n%s", page)
	}
}

func TestPrunedRecord(t *testing.T) {
	pruned := makePopulatedChange(t, "a", "x")
	pruned.Summary.Deleted, pruned.Summary.DeletionReason = time.Time{}, history.DeletionReasonNone
	s := newTestServer(t, pruned)
	if _, err := s.store.Purge(t.Context(), store.Retention{Bytes: 1}, builders.Time(1000)); err != nil {
		t.Fatal(err)
	}
	if err := s.store.Write(t.Context(), []history.Change{makePopulatedChange(t, "b", "x")}); err != nil {
		t.Fatal(err)
	}

	expectTexts(t, s.get(t, "/jobs/a-uid", http.StatusOK), "removed earlier data from this record", "pods, events", "Runtime snapshot")
	page := s.get(t, "/diff?job=a-uid&job=b-uid", http.StatusOK)
	if got := findAll(page, `(.*) <span class="hidden">\(differs\)`); len(got) != 1 || !strings.Contains(got[0], "Removed by the size limit") {
		t.Errorf("got the differences %q, want only what was removed", got)
	}
}

func TestRecordWithoutSpec(t *testing.T) {
	change := makePopulatedChange(t, "large", "x")
	change.TrainJob.Spec = trainer.TrainJobSpec{RuntimeRef: trainer.RuntimeRef{Name: "torch"}}
	s := newTestServer(t, change)

	expectTexts(t, s.get(t, "/diff?job=large-uid&job=large-uid", http.StatusOK), "Cannot be compared: for A, the TrainJob's spec was not recorded")
	if page := s.get(t, "/jobs/large-uid", http.StatusOK); strings.Contains(page, "<dt>Image") {
		t.Errorf("the page shows the runtime's image, which the TrainJob may have overridden:\n%s", page)
	}
}

func TestProgramOnPages(t *testing.T) {
	own := makePopulatedChange(t, "own", "x")
	own.TrainJob.Labels = map[string]string{"example.com/owner": "ana"}
	own.TrainJob.Spec.Trainer = &trainer.Trainer{Image: new("llama:v2"), Command: []string{"python"}, Args: []string{"-c", "print(1)"}}
	inherited := makePopulatedChange(t, "inherited", "--lr=1")
	inherited.TrainJob.Spec.Trainer.Image = nil
	s := newTestServer(t, own, inherited)
	image := builders.TorchSpec().Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers[0].Image

	for path, want := range map[string][]string{
		"/jobs/own-uid": {
			"llama:v2", "python <span>-c</span> 'print(1)'", `href="/?labelSelector=example.com%2fowner%3Dana">example.com/owner=ana`,
		},
		"/jobs/inherited-uid":                 {"<dd>" + image + "</dd>", "--lr=1"},
		"/diff?job=own-uid&job=inherited-uid": {"<td>llama:v2</td><td>" + image, "python <span>-c</span> 'print(1)'", "example.com/owner=ana"},
	} {
		beforeYAML, _, _ := strings.Cut(s.get(t, path, http.StatusOK), `id="metrics"`)
		expectTexts(t, beforeYAML, want...)
	}
}
