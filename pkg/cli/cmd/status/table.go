package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/cmdutil"
	"github.com/trainjob/controller/pkg/cli/describe"
	"github.com/trainjob/controller/pkg/cli/output"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/results"
	"github.com/trainjob/controller/pkg/undecodable"
	"github.com/trainjob/controller/pkg/util/textutil"
)

// statusList is the structured output of --selector. Its items have only what the TrainJobs
// themselves record, and so no pods or events.
type statusList struct {
	Items []*inspect.Status `json:"items"`
}

// tableHeader names the cells of newRun.
var tableHeader = describe.Row{Leading: []string{"NAME", "STATE", "RESTARTS", "RUN TIME", "PROGRESS"}, Trailing: []string{"MESSAGE"}}

// maxMessageBytes is the width of the MESSAGE column. The status of one TrainJob has the whole message.
const maxMessageBytes = 160

// printTable prints one row for each TrainJob. It can modify jobs.
func printTable(
	ctx context.Context, c *cluster.Client, o *cmdutil.Options, p *cmdutil.Printer, jobs []trainer.TrainJob, order describe.Order, now time.Time,
) error {
	var runs []describe.Run[*inspect.Status]
	var decodeErr error
	listWarnings := sync.OnceValue(func() map[types.UID][]corev1.Event { return listMetricsWarnings(ctx, c) })
	for i := range jobs {
		if err := undecodable.Err(&jobs[i]); err != nil {
			cmdutil.PrintError(o.ErrOut, err)
			decodeErr = cmdutil.ErrAlreadyReported
			continue
		}

		// Masking secrets in these long texts would take most of the time, and only structured output has them.
		if format := p.Format(); format == "" || format == "name" {
			jobs[i].Status.Attempts = nil
			jobs[i].Status.LastFailure = nil
		}

		run := newRun(&jobs[i], now)
		if run.LacksValue(order.Metric) {
			run.MetricsWarning = describe.FindMetricsWarning(listWarnings()[jobs[i].UID])
		}
		runs = append(runs, run)
	}

	// A TrainJob that cannot be decoded can be the best.
	if decodeErr != nil && order.Metric != "" && p.Format() == "name" && !order.AllowMissing {
		return errors.New("the ranking lacks the TrainJobs that cannot be decoded. To rank the others, pass --allow-missing")
	}

	sortErr := describe.Rank(o.ErrOut, runs, order, p.Format())
	if sortErr != nil && p.Format() != "" {
		return sortErr
	}

	var list statusList
	var names []string
	for _, run := range runs {
		list.Items = append(list.Items, run.Item)
		names = append(names, run.Name)
	}

	err := p.PrintView(list, func(out io.Writer) error { return describe.PrintRuns(out, o.ErrOut, tableHeader, runs, order) }, names...)

	return cmp.Or(err, sortErr, decodeErr)
}

// listMetricsWarnings returns the Events about incomplete results, by TrainJob. They only add detail, and
// expire, so it ignores errors.
func listMetricsWarnings(ctx context.Context, c *cluster.Client) map[types.UID][]corev1.Event {
	list, err := c.Core.Events(c.Namespace).List(ctx, metav1.ListOptions{FieldSelector: "reason=" + trainjob.EventMetricsOmitted})
	if err != nil {
		return nil
	}

	events := map[types.UID][]corev1.Event{}
	for _, event := range list.Items {
		events[event.InvolvedObject.UID] = append(events[event.InvolvedObject.UID], event)
	}

	return events
}

func newRun(job *trainer.TrainJob, now time.Time) describe.Run[*inspect.Status] {
	s := inspect.NewStatus(&inspect.Objects{TrainJob: job}, now)
	run := describe.Run[*inspect.Status]{Item: s, Name: s.Name, State: s.State}
	run.SetMetrics(results.Metrics(s.Progress), s.Restarts)

	var progress string
	if s.Progress != nil && s.Progress.ProgressPercentage != nil {
		progress = fmt.Sprintf("%d%%", *s.Progress.ProgressPercentage)
	}

	state := string(s.State)
	message := describe.Cause(s)
	switch {
	case s.Terminating:
		state += " (terminating)"
	case s.Stall != nil && s.State == trainer.TrainJobRunning:
		state += " (stalled)"
		message = s.Stall.Message
	case message != "" && s.Reason != "" && s.Reason != state:
		state += " (" + s.Reason + ")"
	}

	_, runTime := timeline.Durations(job, now)
	run.Row.Leading = []string{s.Name, state, fmt.Sprint(s.Restarts), output.TextIf(runTime > 0, timeline.FormatDuration(runTime)), progress}
	run.Row.Trailing = []string{textutil.Truncate(output.CollapseWhitespace(message), maxMessageBytes)}

	return run
}
