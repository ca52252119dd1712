package describe

import (
	"fmt"
	"strings"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func TestRank(t *testing.T) {
	complete := func(metric, value string) Run[any] {
		return Run[any]{Name: "other", State: trainer.TrainJobComplete, Metrics: map[string]string{metric: value}}
	}
	ignored := Run[any]{Name: "other", State: trainer.TrainJobComplete, MetricsWarning: "it is\nignored"}

	for name, tc := range map[string]struct {
		other Run[any]
		// want is in the error for names, and otherwise in a warning.
		want string
	}{
		"NaN is a value":     {other: complete("loss", "NaN")},
		"a failed run":       {other: Run[any]{Name: "other", State: trainer.TrainJobFailed}},
		"another metric":     {other: complete("f1", "1"), want: "other: no value for \"loss\"\nA run reports the numbers in metrics.json"},
		"a text":             {other: complete("loss", "low"), want: `the text "low"`},
		"a restart":          {other: complete("loss_after_restart", "0"), want: "only loss_after_restart"},
		"an ignored file":    {other: ignored, want: "it is ignored"},
		"an unknown outcome": {other: Run[any]{Name: "other", Unrankable: "it is damaged"}, want: "other: it is damaged"},
	} {
		t.Run(name, func(t *testing.T) {
			rank := func(order Order, format string) (string, error) {
				var warnings strings.Builder
				order.Metric = "loss"
				err := Rank(&warnings, []Run[any]{tc.other, complete("loss", "1")}, order, format)

				before, _, _ := strings.Cut(warnings.String(), "First is ")

				return before, err
			}

			_, err := rank(Order{}, "name")
			if (err != nil) != (tc.want != "") || !strings.Contains(fmt.Sprint(err), tc.want) {
				t.Errorf("got error %v, want %q", err, tc.want)
			}
			if err != nil && !strings.HasSuffix(err.Error(), "--allow-missing") {
				t.Errorf("got error %v, want the way out", err)
			}

			for format, order := range map[string]Order{"name": {AllowMissing: true}, "": {}, "json": {}} {
				if warnings, err := rank(order, format); err != nil || (warnings != "") != (tc.want != "") || !strings.Contains(warnings, tc.want) {
					t.Errorf("format %q: got error %v and warnings %q, want only the warning %q", format, err, warnings, tc.want)
				}
			}
		})
	}

	if err := Rank(t.Output(), []Run[any]{ignored}, Order{Metric: "loss", AllowMissing: true}, "name"); !strings.Contains(fmt.Sprint(err), "ignored") {
		t.Errorf("got error %v, want the cause for which no run has a value", err)
	}
}

func TestRankWithoutCompleteRun(t *testing.T) {
	runs := []Run[any]{{Name: "crashed", State: trainer.TrainJobFailed, Metrics: map[string]string{"loss": "1"}}}
	const want = `crashed has the best "loss", but its state is Failed`

	if err := Rank(t.Output(), runs, Order{Metric: "loss"}, "name"); !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got error %v, want %q", err, want)
	}

	var warnings strings.Builder
	if err := Rank(&warnings, runs, Order{Metric: "loss", AllowMissing: true}, "name"); err != nil || !strings.Contains(warnings.String(), want) {
		t.Errorf("with --allow-missing: got error %v and warnings %q, want only the warning %q", err, &warnings, want)
	}

	if err := Rank(t.Output(), runs, Order{}, "name"); err != nil {
		t.Errorf("without --sort-by: got error %v, want none", err)
	}
}
