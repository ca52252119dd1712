package status

import (
	"cmp"
	"fmt"
	"io"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cmdutil"
	"github.com/trainjob/controller/pkg/cli/describe"
	"github.com/trainjob/controller/pkg/cli/output"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/inspect"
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

// printTable prints one row for each TrainJob. It sends no requests, and can modify jobs.
func printTable(o *cmdutil.Options, p *cmdutil.Printer, jobs []trainer.TrainJob, order describe.Order, now time.Time) error {
	var runs []describe.Run[*inspect.Status]
	var decodeErr error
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
		runs = append(runs, newRun(&jobs[i], now))
	}

	sortErr := describe.Sort(runs, order)
	if p.Format() != "" {
		if sortErr != nil {
			return sortErr
		}
		describe.WarnAboutOrder(o.ErrOut, runs, order)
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
