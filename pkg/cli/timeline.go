package cli

import (
	"context"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/trainjob/controller/pkg/inspect"
)

func newTimelineCommand(o *options) *cobra.Command {
	var p *printer
	cmd := o.setupJobCommand(&cobra.Command{
		Use:   "timeline NAME...",
		Short: "Show the timeline of TrainJobs",
		Long: `Show the lifecycle of a TrainJob in chronological order.

The timeline is built from the TrainJob, its warning events, and its Jobs and pods.`,
		Example: `  # Show the timeline of the TrainJob bert
  kubectl trainjob timeline bert`,
	}, func(ctx context.Context, c *cluster, name string) error {
		objects, err := c.getObjects(ctx, name)
		if err != nil {
			return err
		}
		timeline := inspect.NewTimeline(objects, time.Now())
		return p.printView(timeline, func(out io.Writer) error { return printTimeline(out, timeline) }, name)
	})
	p = o.addPrinter(cmd, "")
	return cmd
}

func printTimeline(out io.Writer, t *inspect.Timeline) error {
	w := &writer{out: out}
	w.printf("TrainJob %s/%s, created %s\n", t.Namespace, t.Name, t.Start.UTC().Format(time.RFC3339))
	for _, m := range t.Entries {
		w.printf("%9s  %s%s\n", "+"+m.Time.Sub(t.Start.Time).Round(time.Second).String(),
			textIf(m.Warning, "! "), collapseWhitespace(m.Object+" "+m.Message))
	}
	printReadErrors(w, t.ReadErrors)
	return w.err
}
