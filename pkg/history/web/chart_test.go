package web

import (
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/test/util/builders"
)

func TestChartAxes(t *testing.T) {
	tl := &timeline.Timeline{Start: metav1.NewTime(builders.Epoch), End: metav1.NewTime(builders.Time(200))}
	labels := func(ticks []tick) (all []string) {
		for _, tick := range ticks {
			all = append(all, tick.Label)
		}
		return all
	}
	for values, want := range map[string]string{
		"2.9 0.66":          "0.5 1 1.5 2 2.5 3",
		"0 100":             "0 20 40 60 80 100",
		"2e-5 0":            "0 5e-6 1e-5 1.5e-5 2e-5",
		"-3 4":              "-4 -2 0 2 4",
		"12000 15500":       "12k 13k 14k 15k 16k",
		"5 5":               "4.4 4.6 4.8 5 5.2 5.4 5.6",
		"0 NaN -1e308 +Inf": "0 0.2 0.4 0.6 0.8 1",
		"5e-324 5e-324":     "0 0.2 0.4 0.6 0.8 1",
	} {
		t.Run(values, func(t *testing.T) {
			var points []history.ProgressPoint
			for i, value := range strings.Fields(values) {
				points = append(points, history.ProgressPoint{Time: builders.Time(50 * i), Metrics: map[string]string{"loss": value}})
			}
			c := buildCharts(newPlottedRun("A", &history.Record{ProgressHistory: points}, tl)).Shown[0]
			if got := strings.Join(labels(c.Y), " "); got != want {
				t.Errorf("got value axis %q, want %q", got, want)
			}
			if got, want := labels(c.X), []string{"0s", "1m", "2m", "3m"}; !slices.Equal(got, want) {
				t.Errorf("got time axis %q, want %q", got, want)
			}
		})
	}
	t.Run("line has a gap while suspended", func(t *testing.T) {
		tl.TrainJob.Spans = []timeline.Span{{Phase: timeline.PhaseSuspended, Start: metav1.NewTime(builders.Time(120))}}
		samples := []sample{{builders.Time(0), 1}, {builders.Time(100), 0.5}, {builders.Time(200), 0}}
		run := newPlottedRun("A", &history.Record{}, tl)
		c := newChart("loss", []plottedRun{run}, func(plottedRun) ([]sample, history.MetricValue) { return samples, history.MetricValue{} }).Lines[0]
		if want := "M0 0L0 0L50 50M100 100L100 100"; c.Path != want {
			t.Errorf("got path %q, want %q", c.Path, want)
		}
	})
}

func TestChartOutliers(t *testing.T) {
	tl := &timeline.Timeline{Start: metav1.NewTime(builders.Epoch), End: metav1.NewTime(builders.Time(200))}
	for name, tc := range map[string]struct {
		metric string
		runs   []string
		// top is the last label of the value axis.
		top string
	}{
		"a loss diverges":               {metric: "loss", runs: []string{"2.5 2 1 0.5 3e7 NaN"}, top: "2.5"},
		"for most of the run":           {metric: "loss", runs: []string{"2.5 2 1 900 3e5 3e6 3e7 3e7 3e7"}, top: "2.5"},
		"in one run of a comparison":    {metric: "loss", runs: []string{"2.5 2 1 0.5", "2.4 2 1 3e7 NaN"}, top: "2.5"},
		"a gradient norm spikes":        {metric: "grad_norm", runs: []string{"1 2 1 3e7 2 1"}, top: "2"},
		"a loss has a small spike":      {metric: "loss", runs: []string{"2 1 1 30 1"}, top: "30"},
		"a loss falls by far":           {metric: "loss", runs: []string{"10 0.01 0.001 0.001 0.001"}, top: "10"},
		"a loss starts at zero":         {metric: "loss", runs: []string{"0 0 0 0 3 2"}, top: "3"},
		"a loss grows from near zero":   {metric: "loss", runs: []string{"0 1e-8 2e-7 1e-4 0.02 0.03 0.05 0.04 0.05"}, top: "0.05"},
		"a counter grows":               {metric: "step", runs: []string{"1 2 3 400 500 600 800 1000"}, top: "1000"},
		"two runs have different sizes": {metric: "loss", runs: []string{"1 0.5", "1000 500"}, top: "1000"},
	} {
		t.Run(name, func(t *testing.T) {
			var runs []plottedRun
			for _, values := range tc.runs {
				var record history.Record
				for i, value := range strings.Fields(values) {
					point := history.ProgressPoint{Time: builders.Time(10 * i), Metrics: map[string]string{tc.metric: value}}
					record.ProgressHistory = append(record.ProgressHistory, point)
				}
				runs = append(runs, newPlottedRun("A", &record, tl))
			}

			c := buildCharts(runs...).Shown[0]
			last := c.Lines[len(c.Lines)-1]
			if top := c.Y[len(c.Y)-1].Label; top != tc.top || strings.Contains(last.Path, "-") {
				t.Errorf("got an axis up to %s and the path %q, want an axis up to %s that contains the path", top, last.Path, tc.top)
			}
			if want := last.Max == "30000000"; c.IsClipped != want {
				t.Errorf("got IsClipped = %t with a maximum of %s", c.IsClipped, last.Max)
			}
		})
	}
}

func TestChartShowsTheWholeStep(t *testing.T) {
	point := history.ProgressPoint{Metrics: map[string]string{"step": "100024"}}
	record := &history.Record{ProgressHistory: []history.ProgressPoint{point, point}}
	if got := buildCharts(newPlottedRun("A", record, &timeline.Timeline{})).Shown[0].Lines[0].Last; got != "100024" {
		t.Errorf("got the last value %q, want 100024", got)
	}
}
