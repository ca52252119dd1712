package describe

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// newRuns returns runs that are named after their loss. "-" has no metrics.
func newRuns(losses string) []Run[any] {
	var runs []Run[any]
	for loss := range strings.FieldsSeq(losses) {
		run := Run[any]{Name: loss, Row: Row{Leading: []string{"a"}}}
		if loss != "-" {
			run.Metrics = map[string]string{"loss": loss}
		}
		runs = append(runs, run)
	}

	return runs
}

func TestSort(t *testing.T) {
	const losses = "nan 10 - -inf 9 inf 1e-3 text -2 9.0"
	for name, tc := range map[string]struct {
		losses  string
		order   Order
		want    string
		wantErr string
	}{
		"lowest first":     {losses: losses, order: Order{Metric: "loss"}, want: "-2 1e-3 9 9.0 10 - -inf inf nan text"},
		"highest first":    {losses: losses, order: Order{Metric: "loss", Descending: true}, want: "10 9 9.0 1e-3 -2 - -inf inf nan text"},
		"no metric to use": {losses: losses, want: losses},
		"a typo":           {losses: "2 1", order: Order{Metric: "los"}, want: "1 2", wantErr: `such as ["loss"]`},
		"all diverged":     {losses: "- nan", order: Order{Metric: "loss"}, want: "- nan", wantErr: "finite number"},
		"no reports":       {losses: "-", order: Order{Metric: "loss"}, want: "-", wantErr: "metrics.json"},
		"a tensor":         {losses: "0.2 tensor(0.1000)", order: Order{Metric: "loss"}, want: "tensor(0.1000) 0.2"},
	} {
		t.Run(name, func(t *testing.T) {
			runs := newRuns(tc.losses)
			err := Sort(runs, tc.order)
			if (err == nil) != (tc.wantErr == "") || !strings.Contains(fmt.Sprint(err), tc.wantErr) {
				t.Errorf("got error %v, want %q", err, tc.wantErr)
			}

			var names []string
			for _, run := range runs {
				names = append(names, run.Name)
			}
			if got := strings.Join(names, " "); got != tc.want {
				t.Errorf("got order %q, want %q", got, tc.want)
			}
		})
	}
}

func TestPrintRunsWithHostileMetrics(t *testing.T) {
	runs := newRuns("1 2")
	runs[0].Metrics["a\x1b[2J\n\u202eb"] = "c\td\r\n\x1b[31m\u009b"
	runs[0].Metrics["zz"] = "3"
	for i := range 100 {
		runs[1].Metrics[fmt.Sprint("m", i)] = "1"
	}

	var out, notes strings.Builder
	if err := PrintRuns(&out, &notes, Row{Leading: []string{"NAME"}}, runs, Order{Metric: "zz"}); err != nil {
		t.Fatal(err)
	}

	table := out.String()
	if !strings.HasPrefix(table, "NAME  ZZ  LOSS  A B  M0") || strings.Count(table, "\n") != 3 || strings.ContainsAny(table, "\x1b\r\t\u009b\u202e") {
		t.Errorf("got %q, want three printable lines, with the sorted metric and then the common one first", table)
	}
	if !strings.Contains(notes.String(), "omits 95 metrics") {
		t.Errorf("got notes %q, want the number of omitted metrics", &notes)
	}
}

func TestSortByEmptyMetric(t *testing.T) {
	var order Order
	flags := pflag.NewFlagSet("status", pflag.ContinueOnError)
	order.AddFlags(flags)

	if err := flags.Set("sort-by", ""); err == nil {
		t.Error("got no error for an empty --sort-by")
	}
}

func TestOnlyCompleteRunsWin(t *testing.T) {
	order := Order{Metric: "loss"}
	newRun := func(name string, state trainer.TrainJobState, metric trainer.Metric) Run[any] {
		run := Run[any]{Name: name, State: state, Row: Row{Leading: []string{name}}}
		metric.Name = "loss"
		run.SetMetrics([]trainer.Metric{metric}, 1)
		return run
	}
	runs := []Run[any]{
		newRun("failed", trainer.TrainJobFailed, trainer.Metric{Value: "0.2", Attempt: 1}),
		newRun("running", trainer.TrainJobRunning, trainer.Metric{Value: "0.1", ProgressPercentage: new(int32(5))}),
		newRun("diverged", trainer.TrainJobComplete, trainer.Metric{Value: "NaN", Source: trainer.MetricSourceResult, Attempt: 1}),
		newRun("final", trainer.TrainJobComplete, trainer.Metric{Value: "3", Attempt: 2, ProgressPercentage: new(int32(100))}),
		newRun("restarted", trainer.TrainJobComplete, trainer.Metric{Value: "2", Attempt: 1}),
		newRun("dropped", trainer.TrainJobComplete, trainer.Metric{Value: "1", Attempt: 2, ProgressPercentage: new(int32(89))}),
	}

	var table, warnings strings.Builder
	if err := errors.Join(Sort(runs, order), PrintRuns(&table, &table, Row{Leading: []string{"NAME"}}, runs, order)); err != nil {
		t.Fatal(err)
	}
	const want = "NAME LOSS dropped 1 (at 89%) restarted 2 (in attempt 1) final 3 diverged NaN running 0.1 failed 0.2"
	if got := strings.Join(strings.Fields(table.String()), " "); got != want {
		t.Errorf("got table %q, want %q", got, want)
	}

	WarnAboutOrder(&warnings, runs, order)
	if !strings.Contains(warnings.String(), "by dropped at 89%, restarted in attempt 1.") {
		t.Errorf("got warnings %q, want one about both values that are not final", &warnings)
	}

	WarnAboutOrder(&warnings, runs[4:], order)
	if !strings.Contains(warnings.String(), "its state is Running") {
		t.Errorf("got warnings %q, want one because no run is Complete", &warnings)
	}

	if err := Sort(runs[3:], order); !strings.Contains(fmt.Sprint(err), "no Complete TrainJob") {
		t.Errorf("got error %v, want one because the only Complete run has diverged", err)
	}
}

func TestIsHigherBetter(t *testing.T) {
	for metric, want := range map[string]bool{
		"accuracy": true, "eval_accuracy": true, "val/acc1": true, "macro avg.f1-score": true, "mean_reward": true, "rougeL": true, "mAP": true,
		"loss": false, "dice_loss": false, "top1_error": false, "perplexity": false, "grad_accumulation": false, "mape": false,
	} {
		if got := isHigherBetter(metric); got != want {
			t.Errorf("%s: got %t, want %t", metric, got, want)
		}
	}
}
