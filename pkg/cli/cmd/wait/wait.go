package wait

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/trainjob/controller/pkg/cli/cmdutil"
)

// waitOptions holds the flags of the wait command.
type waitOptions struct {
	*cmdutil.Options
	selector cmdutil.Selector
	timeout  time.Duration
}

// NewCommand returns the wait command.
func NewCommand(parent *cmdutil.Options) *cobra.Command {
	o := &waitOptions{Options: parent}
	cmd := &cobra.Command{
		Use:   "wait (NAME... | -l SELECTOR)",
		Short: "Wait until TrainJobs have completed or failed",
		Long: `Wait until TrainJobs have finished, and print each result. The exit code is 0 only if all have completed.

The command waits for the TrainJobs that exist when it starts, and continues through an outage of the
API server. If a TrainJob is deleted before the command has seen it finish, its result is Unknown.`,
		Example: `  # Wait up to 12 hours for a sweep
  kubectl trainjob wait -l sweep=lr --timeout=12h`,
		Args:              o.selector.OrNames(cmdutil.RequireNames),
		ValidArgsFunction: o.CompleteJobNames,
		RunE:              func(cmd *cobra.Command, args []string) error { return o.run(cmd.Context(), args) },
	}

	o.selector.AddFlag(cmd)
	cmd.Flags().DurationVar(&o.timeout, "timeout", 0, "Maximum time to wait, such as 30m. Zero means no limit.")

	return cmd
}

func (o *waitOptions) run(ctx context.Context, args []string) error {
	if o.timeout < 0 {
		return fmt.Errorf("invalid --timeout value %s: must not be negative", o.timeout)
	}

	c, err := o.Connect()
	if err != nil {
		return err
	}

	if o.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.timeout)
		defer cancel()
	}

	w := newWaiter(o.Options, c, &o.selector, args)
	err = w.wait(ctx)
	switch {
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		return fmt.Errorf("timed out after %s waiting for %s", o.timeout, w.describeUnfinished())
	case err != nil:
		return err
	case w.failed:
		return cmdutil.ErrAlreadyReported
	}

	return o.Stdout.Err()
}
