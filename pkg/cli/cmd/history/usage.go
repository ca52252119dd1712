package history

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/trainjob/controller/pkg/cli/cmdutil"
	"github.com/trainjob/controller/pkg/cli/output"
	"github.com/trainjob/controller/pkg/history/usage"
)

// usageOptions holds the flags of the usage command.
type usageOptions struct {
	serverOptions
	by     string
	since  string
	until  string
	format string
}

// NewUsageCommand returns the usage command.
func NewUsageCommand(parent *cmdutil.Options) *cobra.Command {
	o := &usageOptions{serverOptions: serverOptions{Options: parent}}
	cmd := &cobra.Command{
		Use:   "usage",
		Short: "Show where the GPU time went",
		Long: `Show who held GPUs, how much of that time was training, and where attempts failed.
The figures come from the history server, which you select as for the history command.`,
		Example: `  # Show the last 30 days of each namespace
  kubectl trainjob usage -A

  # Find a node that keeps failing
  kubectl trainjob usage -A --by node

  # Export March for a spreadsheet
  kubectl trainjob usage -A --since 2026-03-01 --until 2026-04-01 -o csv`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}

	flags := cmd.Flags()
	o.addFlags(flags)
	flags.StringVar(&o.by, "by", string(usage.ByNamespace), "What each row stands for: namespace, runtime, node, trainjob or label:KEY.")
	flags.StringVar(&o.since, "since", "30d", "Start of the period: a duration before now, a date (at midnight UTC) or an RFC 3339 time.")
	flags.StringVar(&o.until, "until", "", "End of the period, in the same forms. Defaults to now.")
	flags.StringVarP(&o.format, "output", "o", "", "Output format with exact values: json or csv.")

	return cmd
}

func (o *usageOptions) run(ctx context.Context) error {
	if !slices.Contains([]string{"", "json", "csv"}, o.format) {
		return fmt.Errorf("invalid --output value %q: must be json or csv", o.format)
	}

	c, err := o.newClient()
	if err != nil {
		return err
	}

	query := o.filters(c)
	query.Set("by", o.by)
	query.Set("since", o.since)
	query.Set("until", o.until)

	var report usage.Report
	if err := c.get(ctx, &report, query, "usage"); err != nil {
		return err
	}

	switch {
	case o.format == "json":
		encoder := json.NewEncoder(o.Out)
		encoder.SetIndent("", "    ")
		return encoder.Encode(report)
	case o.format == "csv":
		err = report.WriteCSV(o.Out)
	case len(report.Rows) > 0:
		header := report.Header()
		for i := range header {
			header[i] = strings.ToUpper(header[i])
		}
		err = output.PrintTable(o.Out, append([][]string{header}, report.Table()...))
	case report.By == usage.ByNode:
		o.Stderr.Printf("No failed attempts found.\n")
	default:
		o.Stderr.Printf("No TrainJobs found.\n")
	}

	o.Stderr.Printf("\n%s.\n%s\n", report.Period(), strings.Join(report.Notes, "\n"))

	return err
}
