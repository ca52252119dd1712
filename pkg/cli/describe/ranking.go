package describe

import (
	"errors"
	"fmt"
	"io"
	"strings"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/output"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/results"
	"github.com/trainjob/controller/pkg/util/textutil"
)

const (
	// maxMissingRuns is the number of runs that an incomplete ranking names.
	maxMissingRuns = 20
	// afterRestart ends the name under which the launcher stores a value that a restart has distorted.
	afterRestart = "_after_restart"
)

// Rank sorts runs as Sort does, for an output format, which is "" for a table. It returns an error if the
// first run can pass for the best without being it. Only a table should then be printed.
func Rank[T any](warnings io.Writer, runs []Run[T], order Order, format string) error {
	missing := describeMissing(runs, order)
	if err := Sort(runs, order); err != nil {
		// After a typo in the metric, all runs lack it. Only those with a known cause add to the error.
		for _, run := range runs {
			if run.Unrankable != "" && len(metricNames(runs, "")) == 0 {
				return errors.New(missing) // Advice on how to report a metric would mislead.
			}
			if run.Unrankable != "" || run.explainMissing(order.Metric) != "" {
				return errors.Join(err, errors.New(missing))
			}
		}

		return err
	}

	// A script takes the first name for the best model.
	namesWinner := format == "name" && order.Metric != "" && len(runs) > 0 && !order.AllowMissing
	switch {
	case missing != "" && format == "name" && !order.AllowMissing:
		return fmt.Errorf("%s\nTo rank the others, pass --allow-missing", missing)
	case missing != "":
		fmt.Fprintln(warnings, "Warning:", missing)
	case namesWinner && runs[0].State != trainer.TrainJobComplete:
		return fmt.Errorf("no run is Complete: %s has the best %q, but its state is %s. To rank unfinished runs, pass --allow-missing",
			runs[0].Name, order.Metric, runs[0].State)
	}

	if format != "" {
		WarnAboutOrder(warnings, runs, order)
	}
	if format != "" && order.Metric != "" && len(runs) > 0 {
		direction := map[bool]string{false: "lowest", true: "highest"}[order.Descending]
		line := fmt.Sprintf("First is %s, with the %s %s: %s", runs[0].Name, direction, order.Metric, runs[0].Metrics[order.Metric])
		fmt.Fprintln(warnings, output.CollapseWhitespace(line))
	}

	return nil
}

// LacksValue reports whether a run is Complete, and has no number for a metric. NaN is a number.
func (r *Run[T]) LacksValue(metric string) bool {
	_, isNumber := results.Number(r.Metrics[metric])

	return metric != "" && r.State == trainer.TrainJobComplete && !isNumber
}

// explainMissing returns why a run lacks a value, or "" if that is unknown, or it has one.
func (r *Run[T]) explainMissing(metric string) string {
	switch {
	case !r.LacksValue(metric):
		return ""
	case r.Metrics[metric] != "":
		return fmt.Sprintf("it has reported the text %q", r.Metrics[metric])
	case r.Metrics[metric+afterRestart] != "":
		return fmt.Sprintf("it can have restarted, so it has only %s%s, which is not comparable", metric, afterRestart)
	}

	return r.MetricsWarning
}

// describeMissing returns a list of the runs that could be the best but cannot be ranked, or "".
func describeMissing[T any](runs []Run[T], order Order) string {
	var lines []string
	hasUnknownCause := false
	for _, run := range runs {
		cause := run.Unrankable
		if cause == "" && run.LacksValue(order.Metric) {
			explanation := run.explainMissing(order.Metric)
			hasUnknownCause = hasUnknownCause || explanation == ""
			cause = fmt.Sprintf("no value for %q", order.Metric) + output.TextIf(explanation != "", ": "+explanation)
		}
		if cause != "" {
			lines = append(lines, "  "+textutil.TruncateMiddle(output.CollapseWhitespace(run.Name+": "+cause)))
		}
	}
	if len(lines) == 0 {
		return ""
	}

	title := fmt.Sprintf("the ranking lacks %s:\n", output.Pluralize(len(lines), "run"))
	if len(lines) > maxMissingRuns {
		lines = append(lines[:maxMissingRuns], fmt.Sprintf("  and %d more", len(lines)-maxMissingRuns))
	}
	if hasUnknownCause {
		lines = append(lines, "A run reports the numbers in metrics.json at the top of its working directory, or in its --metrics-file.")
	}

	return title + strings.Join(lines, "\n")
}

// FindMetricsWarning returns what the Events of a TrainJob report that its result lacks, or "".
func FindMetricsWarning(events []corev1.Event) string {
	for _, event := range events {
		if event.Reason == trainjob.EventMetricsOmitted {
			return event.Message
		}
	}

	return ""
}
