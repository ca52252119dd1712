package cmdutil

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/output"
)

// FieldManager identifies the plugin's writes. Flux undoes those of any manager whose name starts with "kubectl".
const FieldManager = "trainjob-plugin"

// ChangeOptions holds the flags of the commands that change or create TrainJobs.
type ChangeOptions struct {
	*Options
	Printer *Printer
	DryRun  string
}

// Values of --dry-run.
const (
	DryRunNone   = "none"
	DryRunClient = "client"
	DryRunServer = "server"
)

// AddFlags adds --output and --dry-run. cmd.Args must be set.
func (o *ChangeOptions) AddFlags(cmd *cobra.Command) {
	o.Printer = o.AddPrinter(cmd, "")
	cmd.Flags().StringVar(&o.DryRun, "dry-run", DryRunNone, `Must be "none", "server" or "client". `+
		"If client, only print the result. If server, send the request without persisting the change.")
	cmd.Flags().Lookup("dry-run").NoOptDefVal = DryRunClient
	cmd.Args = cobra.MatchAll(cmd.Args, func(*cobra.Command, []string) error {
		if !slices.Contains([]string{DryRunNone, DryRunClient, DryRunServer}, o.DryRun) {
			return fmt.Errorf(`invalid --dry-run value %q: must be "none", "server" or "client"`, o.DryRun)
		}
		return nil
	})
}

// DryRunOption returns the DryRun option of a request.
func (o *ChangeOptions) DryRunOption() []string {
	if o.DryRun == DryRunServer {
		return []string{metav1.DryRunAll}
	}
	return nil
}

// Print prints a TrainJob that the command has changed. operation is a word such as "created".
func (o *ChangeOptions) Print(job *trainer.TrainJob, operation string) error {
	suffix := output.TextIf(o.DryRun == DryRunClient, " (dry run)") + output.TextIf(o.DryRun == DryRunServer, " (server dry run)")
	return o.Printer.printChange(job, operation+suffix)
}
