package main

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

func TestQuantile(t *testing.T) {
	hundred := make([]time.Duration, 100)
	for i := range hundred {
		hundred[i] = time.Duration(i + 1)
	}
	for name, tc := range map[string]struct {
		sorted []time.Duration
		q      float64
		want   time.Duration
	}{
		"p50 of 100":   {hundred, 0.5, 50},
		"p99 of 100":   {hundred, 0.99, 99},
		"maximum":      {hundred, 1, 100},
		"minimum":      {hundred, 0, 1},
		"single value": {hundred[:1], 0.99, 1},
		"p99 of 10":    {hundred[:10], 0.99, 10},
		"p50 of 3":     {hundred[:3], 0.5, 2},
	} {
		t.Run(name, func(t *testing.T) {
			if got := quantile(tc.sorted, tc.q); got != tc.want {
				t.Errorf("quantile() = %d, want %d", got, tc.want)
			}
		})
	}
}

func TestPrintTable(t *testing.T) {
	r := &results{CPUs: 2, Go: "go1.99", Load: "0.25"}
	b := &bench{results: r, controllers: []command{{name: currentName}, {name: "peer"}}}
	for _, rate := range []float64{90, 50, 80} {
		r.recorder("life", baselineName, 50).add("rate", "1/s", 100)
		r.recorder("life", currentName, 50).add("rate", "1/s", rate)
	}
	r.recorder("life", "peer", 50).add("rate", "1/s", 20)
	b.recordRatio("life", 50, "relative to limit", "rate")
	b.recordRatio("life", 51, "no limit measured", "rate")
	got := tableLines(r)
	want := []string{
		"", "2 CPUs, go1.99; load average at start: 0.25.", "", "| **life, 50 TrainJobs** | limit | ours | peer |",
		got[4], "| rate | 100 1/s | 80 1/s (50 to 90) | 20 1/s |", "| relative to limit | | 0.800 × | 0.200 × |",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected table (-want +got):\n%s", diff)
	}
}

// tableLines returns the lines of the table with the column padding collapsed.
func tableLines(r *results) []string {
	var out strings.Builder
	r.printTable(&out)
	var lines []string
	for line := range strings.Lines(out.String()) {
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}
	return lines
}

func TestPrintTableWithPreviousBuild(t *testing.T) {
	r := &results{}
	r.recorder("life", currentName, 50).recordCPU(
		usage{subject: time.Second, etcd: time.Second}, usage{subject: 2 * time.Second, etcd: time.Second}, 50)
	if got, want := tableLines(r)[3], "| **life, 50 TrainJobs** | ours |"; got != want {
		t.Errorf("table header = %q, want %q", got, want)
	}
	r.recorder("life", previousName, 50).recordCPU(usage{}, usage{subject: 2 * time.Second}, 50)
	got := tableLines(r)[3:]
	want := []string{"| **life, 50 TrainJobs** | ours | before |", got[1], "| CPU per 1,000 TrainJobs | 20 s | 40 s |"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected table (-want +got):\n%s", diff)
	}
}

func TestDiscardOnError(t *testing.T) {
	r := &results{}
	r.recorder("life", currentName, 50).add("rate", "1/s", 80)
	measure := func(err error) func() error {
		return func() error {
			recorder := r.recorder("life", currentName, 100)
			recorder.add("rate", "1/s", 90)
			return err
		}
	}
	wantErr := errors.New("a JobSet is missing")
	if err := r.discardOnError(measure(wantErr)); !errors.Is(err, wantErr) || len(r.Measurements) != 1 {
		t.Errorf("got error %v and measurements %v, want an error and 1 measurement", err, r.Measurements)
	}
	if err := r.discardOnError(measure(nil)); err != nil || len(r.Measurements) != 2 {
		t.Errorf("got error %v and measurements %v, want no error and 2 measurements", err, r.Measurements)
	}
}

func TestRequestCounts(t *testing.T) {
	event := func(verb, resource, sub, name string, code int) cluster.AuditEvent {
		return cluster.AuditEvent{Verb: verb, Resource: resource, Subresource: sub, Namespace: "ns", Name: name, Code: code}
	}
	events := []cluster.AuditEvent{
		event("create", "configmaps", "", "", 201), event("create", "jobsets", "", "", 201), event("create", "jobsets", "", "", 409),
		event("create", "events", "", "", 201), event("update", "leases", "", "l", 200), event("get", "trainjobs", "", "a", 200),
		event("patch", "trainjobs", "status", "a", 200), event("patch", "trainjobs", "status", "a", 200),
		event("patch", "trainjobs", "status", "a", 409), event("patch", "trainjobs", "status", "b", 200),
	}
	if maxPerJob, total := countStatusWrites(events); maxPerJob != 2 || total != 3 {
		t.Errorf("countStatusWrites() = %d, %d; want 2, 3", maxPerJob, total)
	}
	want := map[string]int{
		"create configmaps": 1, "create jobsets": 1, "create jobsets (409)": 1, "create events": 1, "update leases": 1,
		"get trainjobs": 1, "patch trainjobs/status": 3, "patch trainjobs/status (409)": 1,
	}
	if diff := cmp.Diff(want, harness.CountRequests(events)); diff != "" {
		t.Errorf("unexpected counts (-want +got):\n%s", diff)
	}
}

func TestObserver(t *testing.T) {
	o := &observer{observations: map[cache.ObjectName]*observation{}}
	job := newTrainJob("ns", "job", 1)
	o.recordCreateStart(job)
	js := &jobset.JobSet{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: job.Name, UID: "one"}}
	o.onJobSetUpdate(js)
	at := o.get(job).jobSet
	o.onJobSetUpdate(js)
	if again := o.get(job).jobSet; at.IsZero() || !again.Equal(at) {
		t.Errorf("got JobSet timestamps %v and %v, want the same nonzero time", at, again)
	}
	job.Status.Conditions = []metav1.Condition{{Type: string(trainer.TrainJobComplete), Status: metav1.ConditionTrue, Reason: "Done"}}
	o.onTrainJobUpdate(job)
	if n := o.get(job); n.finished.IsZero() || n.reason != "Done" || o.violations() != nil {
		t.Errorf("got %+v and violations %v, want a finished TrainJob and no violations", n, o.violations())
	}
	js = js.DeepCopy()
	js.UID = "two"
	o.onJobSetUpdate(js)
	job = job.DeepCopy()
	job.Status.Conditions[0].Reason = "Otherwise"
	o.onTrainJobUpdate(job)
	for _, fault := range []string{"created twice", "changed its terminal reason from Done to Otherwise"} {
		expectError(t, o.violations(), fault)
	}
}

func TestSumSamples(t *testing.T) {
	const body = "# HELP depth x\ndepth{name=\"a\"} 3\ndepth{name=\"b\"} 4\ndepth_total 9\nheap 1.5e+06\n"
	for name, tc := range map[string]struct {
		metric string
		labels []string
		want   float64
		found  bool
	}{
		"sum of all samples":              {"depth", nil, 7, true},
		"label filter":                    {"depth", []string{`name="b"`}, 4, true},
		"no labels":                       {"heap", nil, 1.5e6, true},
		"unknown metric":                  {"missing", nil, 0, false},
		"prefix of a metric name":         {"dep", nil, 0, false},
		"label filter without matches":    {"depth", []string{`name="c"`}, 0, false},
		"name prefixed by another metric": {"depth_total", nil, 9, true},
	} {
		t.Run(name, func(t *testing.T) {
			if got, found := sumSamples(body, tc.metric, tc.labels...); got != tc.want || found != tc.found {
				t.Errorf("sumSamples() = %v, %v, want %v, %v", got, found, tc.want, tc.found)
			}
		})
	}
}
