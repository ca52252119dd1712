package history

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"net/url"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/workqueue"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/describe"
	"github.com/trainjob/controller/pkg/cli/output"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/util/textutil"
)

const (
	// maxListedCommand is the width of the COMMAND column. Other output formats have more of the command.
	maxListedCommand = 60
	// maxConcurrentReads hides the latency of the network. The server reads one record at a time for
	// each tenant, so more would not help.
	maxConcurrentReads = 4
	// manyRecords is the number of records from which reading them takes noticeable time.
	manyRecords = 200
	// maxNamedRuns is the number of TrainJobs that a warning names.
	maxNamedRuns = 3
)

// listedJob is an item of the structured output.
type listedJob struct {
	history.Summary
	// Metrics holds the last value of each metric. It is read only for --selector and --sort-by.
	Metrics map[string]string `json:"metrics,omitempty"`
	// UncertainMetrics names the metrics whose values can be too low or too high.
	UncertainMetrics []string `json:"uncertainMetrics,omitempty"`
	// values holds the same metrics with their origins.
	values []trainer.Metric
	// metricsWarning describes what the result lacks.
	metricsWarning string
}

// jobList is like history.Page, and can span several pages.
type jobList struct {
	Jobs []listedJob `json:"jobs"`
	Next string      `json:"next,omitempty"`
}

func (o *historyOptions) list(ctx context.Context, c *historyClient) error {
	if o.limit < 1 {
		return fmt.Errorf("invalid --limit value %d: must be at least 1", o.limit)
	}

	// The best run can be the oldest one.
	limit := o.limit
	if o.order.Metric != "" {
		limit = math.MaxInt32
	}

	list, err := o.readPages(ctx, c, limit)
	if err != nil {
		return err
	}
	if o.showsMetrics() {
		if err := o.readMetrics(ctx, c, list.Jobs); err != nil {
			return err
		}
	}

	now := time.Now()
	runs := make([]describe.Run[listedJob], len(list.Jobs))
	for i := range list.Jobs {
		runs[i] = o.newRun(&list.Jobs[i], now)
	}

	sortErr := describe.Rank(o.ErrOut, runs, o.order, o.printer.Format())
	if sortErr != nil && o.printer.Format() != "" {
		return sortErr
	}

	o.warnAboutMarks(runs)

	total := len(runs)
	runs = runs[:min(total, o.limit)]

	var names []string
	list.Jobs = list.Jobs[:0]
	for _, run := range runs {
		list.Jobs = append(list.Jobs, run.Item)
		names = append(names, run.Name)
	}

	err = o.printer.PrintView(list, func(out io.Writer) error { return o.printRuns(out, runs) }, names...)
	switch {
	case list.Next != "":
		o.Stderr.Printf("Only the %d most recent TrainJobs are shown. Raise --limit, or filter the list.\n", len(runs))
	case total > len(runs):
		o.Stderr.Printf("Only the best %d of %d TrainJobs are shown. Raise --limit to see more.\n", len(runs), total)
	}

	return cmp.Or(err, sortErr)
}

// warnAboutMarks names the runs that the order can have misplaced, including those that --limit hides.
func (o *historyOptions) warnAboutMarks(runs []describe.Run[listedJob]) {
	if o.order.Metric == "" {
		return
	}

	var names []string
	for _, run := range runs {
		// An uncertain run without the metric can have reported it during the gap.
		if run.Item.Uncertain || slices.Contains(run.Item.UncertainMetrics, o.order.Metric) {
			names = append(names, run.Name)
		}
	}
	if len(names) > 0 {
		o.Stderr.Printf("Warning: the order can be wrong, because the history server may have missed the last %q of %s. "+
			"That value can be lower or higher\n", o.order.Metric, textutil.Abbreviate(names, maxNamedRuns))
	}
}

func (o *historyOptions) showsMetrics() bool { return o.selector.IsSet() || o.order.Metric != "" }

// readPages returns up to limit of the TrainJobs that match the flags, most recent first.
func (o *historyOptions) readPages(ctx context.Context, c *historyClient, limit int) (*jobList, error) {
	query := o.filters(c)
	list := &jobList{Jobs: []listedJob{}}
	for {
		query.Set("limit", fmt.Sprint(limit-len(list.Jobs))) // The server can return fewer.

		var page jobList
		if err := c.get(ctx, &page, query, "jobs"); err != nil {
			return nil, err
		}
		if page.Next != "" && page.Next == list.Next {
			return nil, fmt.Errorf("the history server returned the page after %q twice: check that no proxy removes query parameters", page.Next)
		}

		list.Jobs = append(list.Jobs, page.Jobs...)
		list.Next = page.Next
		if list.Next == "" || len(list.Jobs) >= limit {
			return list, nil
		}

		query.Set("cursor", list.Next)
	}
}

// readMetrics sets the values of jobs from their records.
func (o *historyOptions) readMetrics(ctx context.Context, c *historyClient, jobs []listedJob) error {
	if len(jobs) >= manyRecords {
		o.Stderr.Printf("Reading the metrics of %d TrainJobs\n", len(jobs))
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	workqueue.ParallelizeUntil(ctx, maxConcurrentReads, len(jobs), func(i int) {
		job := &jobs[i]

		var record history.Record
		if err := c.get(ctx, &record, nil, "jobs", url.PathEscape(string(job.UID))); err != nil {
			cancel(fmt.Errorf("failed to read the metrics of TrainJob %s/%s: %w", job.Namespace, job.Name, err))
			return
		}

		job.values = record.Metrics()
		job.metricsWarning = describe.FindMetricsWarning(record.Events)
		for _, metric := range job.values {
			if record.MetricMark(metric.Name) != "" {
				job.UncertainMetrics = append(job.UncertainMetrics, metric.Name)
			}
		}
	})

	return context.Cause(ctx)
}

// newRun returns the row of a TrainJob, with the cells that printRuns names.
func (o *historyOptions) newRun(job *listedJob, now time.Time) describe.Run[listedJob] {
	var deleted string
	if job.DeletionReason != "" {
		deleted = fmt.Sprintf("%s%s ago (%s)", job.DeletionPrefix(), output.FormatAge(metav1.NewTime(job.Deleted), now), job.DeletionReason)
	}

	row := describe.Row{
		Leading: []string{
			job.Name, string(job.State), job.Reason, job.Runtime, job.Mark() + fmt.Sprint(job.Nodes), job.Mark() + fmt.Sprint(job.Restarts),
			output.FormatAge(metav1.NewTime(job.Created), now), job.Mark() + formatSeconds(job.RunSeconds),
		},
		Trailing: []string{deleted, job.Submitter, textutil.Truncate(output.CollapseWhitespace(job.Command), maxListedCommand), job.Message},
	}
	if o.all {
		row.Leading = slices.Insert(row.Leading, 0, job.Namespace)
	}

	run := describe.Run[listedJob]{Item: *job, Name: job.Name, State: job.State, Row: row, MetricsWarning: job.metricsWarning}
	run.SetMetrics(job.values, job.Restarts)
	run.Item.Metrics = maps.Clone(run.Metrics)
	for _, name := range job.UncertainMetrics {
		delete(run.Caveats, name) // It describes the last observed report, which may not be the last one.
	}

	return run
}

func (o *historyOptions) printRuns(out io.Writer, runs []describe.Run[listedJob]) error {
	if len(runs) == 0 {
		_, err := fmt.Fprintln(o.ErrOut, "No TrainJobs found.")
		return err
	}

	header := describe.Row{
		Leading:  []string{"NAME", "STATE", "REASON", "RUNTIME", "PODS", "RESTARTS", "AGE", "RUN TIME"},
		Trailing: []string{"DELETED", "SUBMITTER", "COMMAND", "MESSAGE"},
	}
	if o.all {
		header.Leading = slices.Insert(header.Leading, 0, "NAMESPACE")
	}

	notes := io.Discard
	if o.showsMetrics() {
		notes = o.ErrOut
	}

	hasMarks := false
	for _, run := range runs {
		hasMarks = hasMarks || run.Item.Uncertain || len(run.Item.UncertainMetrics) > 0
		for _, name := range run.Item.UncertainMetrics {
			run.Metrics[name] = history.UncertainMark + run.Metrics[name]
		}
	}

	err := describe.PrintRuns(out, notes, header, runs, o.order)
	if hasMarks {
		o.Stderr.Printf("%s\n", history.MarkExplanation)
	}

	return err
}

func formatSeconds(seconds int64) string {
	return timeline.FormatDuration(time.Duration(seconds) * time.Second)
}
