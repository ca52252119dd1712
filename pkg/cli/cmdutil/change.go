package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

const fieldManager = "kubectl-trainjob"

// changeOptions holds the flags of the commands that change or create TrainJobs.
type changeOptions struct {
	*options
	printer *printer
	dryRun  string
}

// Values of --dry-run.
const (
	dryRunNone   = "none"
	dryRunClient = "client"
	dryRunServer = "server"
)

// setup is like setupJobCommand, and adds the flags.
func (o *changeOptions) setup(cmd *cobra.Command, run func(ctx context.Context, c *cluster, name string) error) *cobra.Command {
	o.setupJobCommand(cmd, run)
	o.addChangeFlags(cmd)

	return cmd
}

// addChangeFlags adds --output and --dry-run. cmd.Args must be set.
func (o *changeOptions) addChangeFlags(cmd *cobra.Command) {
	o.printer = o.addPrinter(cmd, "")
	cmd.Flags().StringVar(&o.dryRun, "dry-run", dryRunNone, `Must be "none", "server" or "client". `+
		"If client, only print the result. If server, send the request without persisting the change.")
	cmd.Flags().Lookup("dry-run").NoOptDefVal = dryRunClient
	cmd.Args = cobra.MatchAll(cmd.Args, func(*cobra.Command, []string) error {
		if !slices.Contains([]string{dryRunNone, dryRunClient, dryRunServer}, o.dryRun) {
			return fmt.Errorf(`invalid --dry-run value %q: must be "none", "server" or "client"`, o.dryRun)
		}
		return nil
	})
}

// dryRunOption returns the DryRun option of a request.
func (o *changeOptions) dryRunOption() []string {
	if o.dryRun == dryRunServer {
		return []string{metav1.DryRunAll}
	}
	return nil
}

func (o *changeOptions) print(job *trainer.TrainJob, operation string) error {
	suffix := textIf(o.dryRun == dryRunClient, " (dry run)") + textIf(o.dryRun == dryRunServer, " (server dry run)")
	return o.printer.printChange(job, operation+suffix)
}
