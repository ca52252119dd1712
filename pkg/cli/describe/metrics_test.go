package describe

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/pflag"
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
		"lowest first":     {losses: losses, order: Order{Metric: "loss"}, want: "-2 1e-3 9 9.0 10 nan - -inf inf text"},
		"highest first":    {losses: losses, order: Order{Metric: "loss", Descending: true}, want: "10 9 9.0 1e-3 -2 nan - -inf inf text"},
		"no metric to use": {losses: losses, want: losses},
		"a typo":           {losses: "2 1", order: Order{Metric: "los"}, want: "2 1", wantErr: `such as ["loss"]`},
		"all diverged":     {losses: "- nan", order: Order{Metric: "loss"}, want: "- nan", wantErr: "finite number"},
		"no reports":       {losses: "-", order: Order{Metric: "loss"}, want: "-", wantErr: "update_trainjob_status"},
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
