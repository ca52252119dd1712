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
		"5":                 "4.4 4.6 4.8 5 5.2 5.4 5.6",
		"0 NaN -1e308 +Inf": "0 0.2 0.4 0.6 0.8 1",
		"5e-324":            "0 0.2 0.4 0.6 0.8 1",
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
		c := newChart("loss", []plottedRun{{timeline: tl}}, func(plottedRun) []sample { return samples }).Lines[0]
		if want := "M0 0L0 0L50 50M100 100L100 100"; c.Path != want {
			t.Errorf("got path %q, want %q", c.Path, want)
		}
	})
}
