package describe

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/output"
	"github.com/trainjob/controller/pkg/trainjob/results"
	"github.com/trainjob/controller/pkg/util/textutil"
)

// maxMetricColumns keeps a table readable. Each TrainJob can report hundreds of metrics.
const maxMetricColumns = 8

// maxNamedRuns is the number of TrainJobs that a warning names.
const maxNamedRuns = 3

// howToReport explains how training code reports its result.
const howToReport = `To report one, write a file metrics.json such as {"loss": 0.1} in the working directory of "kubectl trainjob run"`

// Run is a TrainJob in a comparison.
type Run[T any] struct {
	// Item is what the structured output formats print.
	Item    T
	Name    string
	State   trainer.TrainJobState
	Metrics map[string]string
	// Caveats describes, by name, why a value of a Complete run may not be that of its final model.
	Caveats map[string]string
	// MetricsWarning describes what the result of the run lacks, if that is known.
	MetricsWarning string
	// Unrankable describes why it is unknown whether the run has the best model, or is "".
	Unrankable string
	// IsUnfinished is true if the run can still get another result.
	IsUnfinished bool
	Row          Row
}

// SetMetrics sets Metrics, Caveats and IsUnfinished for a run whose State is set, and that has restarted the given
// number of times.
func (r *Run[T]) SetMetrics(metrics []trainer.Metric, restarts int32) {
	r.IsUnfinished = r.State != trainer.TrainJobComplete && r.State != trainer.TrainJobFailed
	r.Metrics = map[string]string{}
	r.Caveats = map[string]string{}
	for _, metric := range metrics {
		r.Metrics[metric.Name] = metric.Value
		if caveat := results.Caveat(metric, r.State, restarts); caveat != "" {
			r.Caveats[metric.Name] = caveat
		}
	}
}

// Row holds the cells of a table that precede and follow the metrics.
type Row struct {
	Leading  []string
	Trailing []string
}

// Order holds the flags that sort TrainJobs by a metric.
type Order struct {
	// Metric is "" to keep the order.
	Metric     string
	Descending bool
	// AllowMissing accepts a list of names although a run cannot be ranked.
	AllowMissing bool
	// direction is the flag --descending.
	direction *pflag.Flag
}

// AddFlags adds --sort-by, --descending and --allow-missing.
func (o *Order) AddFlags(flags *pflag.FlagSet) {
	flags.Var((*metricFlag)(&o.Metric), "sort-by",
		"Metric to sort by, lowest first. NaN, infinite and missing values follow, and then the runs that are not Complete.")
	flags.BoolVar(&o.Descending, "descending", false,
		"If true, --sort-by puts the highest value first. For a metric such as accuracy, you must set it to true or false.")
	o.direction = flags.Lookup("descending")
	flags.BoolVar(&o.AllowMissing, "allow-missing", false,
		"If true, -o name prints the names even if a run cannot be ranked, such as a Complete one that lacks the metric.")
}

// metricFlag is the value of --sort-by.
type metricFlag string

// Set implements pflag.Value.
func (m *metricFlag) Set(value string) error {
	// With an unset shell variable, the first run by name would pass for the best.
	if value == "" {
		return errors.New("must be the name of a metric, such as loss")
	}

	*m = metricFlag(value)

	return nil
}

// String implements pflag.Value.
func (m *metricFlag) String() string { return string(*m) }

// Type implements pflag.Value.
func (*metricFlag) Type() string { return "string" }

// Validate rejects flags that would have no effect. names holds the arguments of the command.
func (o *Order) Validate(names []string) error {
	switch {
	case o.Metric == "" && o.Descending:
		return errors.New("--descending requires a metric: add --sort-by=METRIC")
	case o.Metric != "" && len(names) > 0:
		return fmt.Errorf("cannot use --sort-by=%s with names: select the TrainJobs with --selector", o.Metric)
	case isHigherBetter(o.Metric) && !o.direction.Changed:
		return fmt.Errorf("--sort-by=%s would put the lowest value first, which is usually the worst: add --descending, or --descending=false",
			o.Metric)
	}

	return nil
}

var (
	higherIsBetterRegexp = regexp.MustCompile(`(?i)(^|[^a-z])(acc|accuracy|au(ro)?c|bleu|dice|f1|m?iou|map|precision|psnr|recall|rewards?|` +
		`rouge(l|lsum)?|ssim|top[15])([^a-z]|$)`)
	wordStartRegexp     = regexp.MustCompile(`([a-z]{3})([A-Z])`) // as in valAcc, but not in mAP
	lowerIsBetterRegexp = regexp.MustCompile(`(?i)loss|err`)
)

// isHigherBetter reports whether the name of a metric suggests that a user wants its highest value.
func isHigherBetter(metric string) bool {
	metric = wordStartRegexp.ReplaceAllString(metric, "${1}_$2")
	return higherIsBetterRegexp.MatchString(metric) && !lowerIsBetterRegexp.MatchString(metric)
}

// Sort puts the best Complete run first, and the runs in other states last. Equal runs are sorted by
// name. It returns an error if the first run has no number for the metric, because it would pass for the best.
func Sort[T any](runs []Run[T], order Order) error {
	if order.Metric == "" || len(runs) == 0 {
		return nil
	}

	group := func(run Run[T]) int {
		if run.State == trainer.TrainJobComplete {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(runs, func(a, b Run[T]) int {
		return cmp.Or(group(a)-group(b), cmp.Compare(order.key(a.Metrics), order.key(b.Metrics)), cmp.Compare(a.Name, b.Name))
	})
	if !math.IsInf(order.key(runs[0].Metrics), 1) {
		return nil
	}

	names := metricNames(runs, "")
	if len(names) == 0 {
		problem := "no TrainJob has reported a metric"
		if runs[0].State != trainer.TrainJobComplete {
			problem = "no TrainJob is Complete, and none has reported a metric"
		}

		return fmt.Errorf("cannot sort by %q: %s. %s", order.Metric, problem, howToReport)
	}
	if slices.Contains(names, order.Metric) {
		return fmt.Errorf("cannot sort by %q: no %sTrainJob has reported a finite number for it",
			order.Metric, output.TextIf(runs[0].State == trainer.TrainJobComplete, "Complete "))
	}

	return fmt.Errorf("invalid --sort-by value %q: must be a reported metric, such as %q", order.Metric, names[:min(len(names), 4*maxMetricColumns)])
}

// key returns a number that is lower for a better run. It is +Inf for a run without a finite value.
func (o *Order) key(metrics map[string]string) float64 {
	value, isNumber := results.Number(metrics[o.Metric])
	switch {
	case !isNumber || math.IsNaN(value) || math.IsInf(value, 0):
		return math.Inf(1)
	case o.Descending:
		return -value
	}

	return value
}

// WarnAboutOrder prints what a list of the sorted names does not show: that no run has completed, that
// some are unfinished, or that the order rests on values which may not be final.
func WarnAboutOrder[T any](warnings io.Writer, runs []Run[T], order Order) {
	if order.Metric == "" || len(runs) == 0 {
		return
	}
	if runs[0].State != trainer.TrainJobComplete {
		fmt.Fprintf(warnings, "Warning: TrainJob %s has the best %q, but its state is %s\n", runs[0].Name, order.Metric, runs[0].State)
	}

	var doubtful, unfinished []string
	for _, run := range runs {
		if run.IsUnfinished {
			unfinished = append(unfinished, output.CollapseWhitespace(run.Name))
		}
		if caveat := run.Caveats[order.Metric]; caveat != "" {
			doubtful = append(doubtful, run.Name+" "+caveat)
		}
	}
	if len(unfinished) > 0 {
		fmt.Fprintf(warnings, "Warning: the best run can still change, because these have not finished: %s\n",
			textutil.Abbreviate(unfinished, maxMissingRuns))
	}
	if len(doubtful) > 0 {
		fmt.Fprintf(warnings, "Warning: %q may not be that of the final model, because it was last reported by %s. "+
			"Write the final value to metrics.json\n", order.Metric, textutil.Abbreviate(doubtful, maxNamedRuns))
	}
}

// metricNames returns the names of all metrics: first, if a run has it, and then the most common ones.
func metricNames[T any](runs []Run[T], first string) []string {
	counts := map[string]int{}
	for _, run := range runs {
		for name := range run.Metrics {
			counts[name]++
		}
	}
	if counts[first] > 0 {
		counts[first] = math.MaxInt
	}

	return slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		// A summary precedes the nested numbers of each class.
		return cmp.Or(cmp.Compare(counts[b], counts[a]), strings.Count(a, ".")-strings.Count(b, "."), cmp.Compare(a, b))
	})
}

// PrintRuns prints a table with a column for each metric. It prints to notes what the table lacks.
func PrintRuns[T any](out, notes io.Writer, header Row, runs []Run[T], order Order) error {
	all := metricNames(runs, order.Metric)
	names := all[:min(len(all), maxMetricColumns)]

	cells := make([]string, len(names))
	for i, name := range names {
		cells[i] = strings.ToUpper(output.CollapseWhitespace(name))
	}

	rows := [][]string{slices.Concat(header.Leading, cells, header.Trailing)}
	for _, run := range runs {
		for i, name := range names {
			cells[i] = run.Metrics[name] + output.TextIf(run.Caveats[name] != "", " ("+run.Caveats[name]+")")
		}
		rows = append(rows, slices.Concat(run.Row.Leading, cells, run.Row.Trailing))
	}
	if err := output.PrintTable(out, rows); err != nil {
		return err
	}

	switch {
	case len(all) > len(names):
		fmt.Fprintf(notes, "The table omits %s. To list all, use -o yaml.\n", output.Pluralize(len(all)-len(names), "metric"))
	case len(all) == 0 && order.Metric == "": // Otherwise, Sort has returned this advice.
		fmt.Fprintf(notes, "No TrainJob has reported a metric. %s.\n", howToReport)
	}

	return nil
}
