package results

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cmdutil"
	"github.com/trainjob/controller/pkg/cli/describe"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/output"
	"github.com/trainjob/controller/pkg/cli/transfer"
	"github.com/trainjob/controller/pkg/cli/workdir"
	"github.com/trainjob/controller/pkg/util/textutil"
)

// maxCellBytes is the width of the columns DIFFERENCES and MESSAGE. Other output formats have the whole text.
const maxCellBytes = 160

// maxDirectoriesPerCommand keeps the URL of a command in a pod short enough for a proxy.
const maxDirectoriesPerCommand = 100

// resultsOptions holds the flags of the results command.
type resultsOptions struct {
	workdir.Options
	selector cmdutil.Selector
	order    describe.Order
	printer  *cmdutil.Printer
}

// NewCommand returns the results command.
func NewCommand(parent *cmdutil.Options) *cobra.Command {
	o := &resultsOptions{Options: workdir.Options{Options: parent}}
	cmd := &cobra.Command{
		Use:   "results --workdir CLAIM[:DIR]",
		Short: "List and rank the working directories on a claim",
		Long: `List the working directories on a claim, or in and below DIR, even if their TrainJobs have been deleted.

A directory has the model of its newest run, so its row shows that run's name, outcome and metrics, and
the arguments, environment variables, sizes and labels in which the listed runs differ. With --sort-by,
a directory can come first only if its newest run has succeeded in all pods.

With -o name, the command prints each directory as CLAIM:DIR, which --workdir accepts. It prints none, and
fails, if the last runs of a directory overlapped, a record is damaged, a pod may not have started, a
Complete run lacks the metric, or a later run has left a directory without it.

The command reads the records that the run command keeps in each directory, and the status of the TrainJobs
that still exist. It starts a small pod, as cp does.`,
		Example: `  # List a sweep, with the lowest loss first
  kubectl trainjob results --workdir results -l sweep=lr --sort-by=loss

  # Copy the best model
  best=$(kubectl trainjob results --workdir results -l sweep=lr --sort-by=loss -o name | sed -n 1p)
  kubectl trainjob cp --workdir "$best" model.pt ../best.pt`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return fmt.Errorf("unexpected argument %q: select directories with --workdir CLAIM:DIR or --selector", args[0])
			}

			return o.order.Validate(nil)
		},
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}

	o.addFlags(cmd)

	return cmd
}

func (o *resultsOptions) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	o.AddFlags(flags)
	o.selector.AddFlag(cmd)
	o.order.AddFlags(flags)
	o.printer = o.AddPrinter(cmd, "")
	flags.Lookup("workdir").Usage = "Claim to list, as CLAIM or CLAIM:DIR. Defaults to $" + workdir.EnvDefault + "."
	flags.Lookup("selector").Usage = "Only list the directories in which a run had these labels, such as sweep=lr."
	flags.Lookup("runtime").Usage = "Runtime to base the pod on. Defaults to torch-distributed."
	flags.Lookup("filename").Usage = "File that was passed to run, for its security context."
}

func (o *resultsOptions) run(ctx context.Context) error {
	top, err := launch.ParseWorkdir(cmp.Or(o.Workdir, os.Getenv(workdir.EnvDefault)), ".")
	if err != nil {
		return err
	}
	if top == nil {
		return fmt.Errorf("a claim is required: pass --workdir CLAIM, or set the environment variable %s", workdir.EnvDefault)
	}

	c, err := o.Connect()
	if err != nil {
		return err
	}

	o.Workdir = top.Claim + ":" + top.Dir
	d, err := o.FindDirectory(ctx, c, "")
	if err != nil {
		return err
	}

	var runs []transfer.DirectoryRun
	var jobs liveJobs
	err = o.WithHelperPod(ctx, c, d, workdir.Helper{Command: "results", Memory: resource.MustParse("256Mi")}, func(pod *corev1.Pod) (err error) {
		// A TrainJob that is finished in this list has its whole record afterward.
		if jobs, err = listJobs(ctx, c, top); err != nil {
			return err
		}

		runs, err = searchRuns(top, jobs, func(only ...string) ([]transfer.DirectoryRun, error) {
			return workdir.ListRuns(ctx, c, pod.Name, top, "", only...)
		})

		return err
	})
	if err != nil {
		return err
	}

	return o.print(top, runs, jobs)
}

// searchRuns returns the runs that list finds by itself, and those in the directories that only a TrainJob shows.
func searchRuns(top *launch.Workdir, jobs liveJobs, list func(only ...string) ([]transfer.DirectoryRun, error)) ([]transfer.DirectoryRun, error) {
	runs, err := list()
	if err != nil {
		return nil, err
	}

	for missed := range slices.Chunk(jobs.findMissedDirectories(top, runs), maxDirectoriesPerCommand) {
		more, err := list(missed...)
		if err != nil {
			return nil, err
		}

		runs = append(runs, more...)
	}

	return runs, nil
}

// item is a directory in the structured output, with the record of its newest run.
type item struct {
	// Workdir is CLAIM:DIR.
	Workdir     string                `json:"workdir"`
	Name        string                `json:"name,omitempty"`
	State       trainer.TrainJobState `json:"state"`
	Message     string                `json:"message,omitempty"`
	Differences []string              `json:"differences,omitempty"`
	record
	// isWaiting is true if the run has no files yet.
	isWaiting bool
}

// itemList is the structured output.
type itemList struct {
	Items []item `json:"items"`
}

// tableHeader names the cells of newRow.
var tableHeader = describe.Row{Leading: []string{"DIRECTORY", "RUN", "STATE"}, Trailing: []string{"DIFFERENCES", "MESSAGE"}}

// print ranks and prints the selected directories.
func (o *resultsOptions) print(top *launch.Workdir, runs []transfer.DirectoryRun, jobs liveJobs) error {
	directories, err := o.selectDirectories(top, runs, jobs)
	if err != nil {
		return err
	}

	records := make([]*record, len(directories))
	for i, d := range directories {
		records[i] = &d.newest().record
	}

	rows := make([]describe.Run[item], len(directories))
	for i, differences := range findDifferences(records) {
		rows[i] = newRow(top.Claim, directories[i], differences, o.order.Metric)
	}

	format := o.printer.Format()
	rankErr := describe.Rank(o.ErrOut, rows, o.order, format)
	if rankErr != nil && format != "" {
		return rankErr
	}

	var list itemList
	var names strings.Builder
	for _, row := range rows {
		list.Items = append(list.Items, row.Item)
		if workdir.IsValidDir(row.Name) && !row.Item.isWaiting {
			names.WriteString(row.Item.Workdir + "\n")
		}
	}

	if format == "name" {
		// Write once, so that a reader such as head cannot close the pipe between two names.
		_, err := io.WriteString(o.Out, names.String())
		return err
	}

	err = o.printer.PrintView(list, func(out io.Writer) error { return describe.PrintRuns(out, o.ErrOut, tableHeader, rows, o.order) })

	return cmp.Or(err, rankErr)
}

// selectDirectories returns the directories that match the selector, or an error if there are none. It
// warns about what it cannot read, unless that becomes the outcome of a directory.
func (o *resultsOptions) selectDirectories(top *launch.Workdir, runs []transfer.DirectoryRun, jobs liveJobs) ([]directory, error) {
	selector, err := labels.Parse(o.selector.String())
	if err != nil {
		return nil, err
	}

	warn := func(text string) {
		o.Stderr.Printf("Warning: %s\n", textutil.TruncateMiddle(output.CollapseWhitespace(text)))
	}
	for _, r := range runs {
		if r.Error != "" && !r.IsWorkdir {
			warn(fmt.Sprintf("cannot search directory %s: %s", r.Directory, r.Error))
		}
	}

	all := append(groupByDirectory(runs, jobs), jobs.listWaiting(runs)...)
	var selected []directory
	paths := sets.New[string]()
	for _, d := range all {
		// A waiting run is going to write to a selected directory, whatever its own labels are.
		if d.matches(selector) || paths.Has(d.path) {
			selected = append(selected, d)
			paths.Insert(d.path)
		}

		// A directory can fail to match only because its labels were in the damaged record.
		for _, r := range d.runs {
			if r.Problem != "" && describeProblem(&r) != d.describeDamage() {
				warn(describeProblem(&r))
			}
		}
	}

	switch {
	case len(all) == 0:
		return nil, fmt.Errorf(`found no runs in directory %s: select the claim that you passed to "kubectl trainjob run --workdir"`, top)
	case len(selected) == 0:
		return nil, fmt.Errorf("no runs match %q in directory %s: omit --selector to list all", o.selector.String(), top)
	}

	return selected, nil
}

func newRow(claim string, d directory, differences []string, metric string) describe.Run[item] {
	newest := d.newest()
	state, message := d.outcome()
	row := describe.Run[item]{Name: d.path, State: state, Metrics: map[string]string{}, MetricsWarning: newest.record.MetricsWarning}
	row.Item = item{Workdir: claim + ":" + d.path, Name: newest.Name, State: state, Differences: differences, record: newest.record}
	row.Item.isWaiting = d.isWaiting
	if d.isWaiting {
		row.Name = newest.Name + " in " + d.path // The directory can have another row.
	}
	row.IsUnfinished = newest.job.isUnfinished() || state == trainer.TrainJobRunning

	switch state {
	case trainer.TrainJobComplete:
		for name, value := range newest.record.Metrics {
			row.Metrics[name] = string(value)
		}
	case stateDamaged, stateOverlapped, stateUnconfirmed:
		row.Unrankable = message
		fallthrough
	default:
		row.Item.Metrics = nil // Pod 0 can have a result although the run has not succeeded.
	}

	// A run that only evaluates the best model must not make the second best win.
	if replaced := d.describeReplaced(metric); replaced != "" && row.Unrankable == "" {
		row.Unrankable = output.TextIf(metric != "", replaced)
		message = strings.TrimSuffix(replaced+"; "+cmp.Or(message, row.MetricsWarning), "; ")
	}

	row.Item.Message = message
	row.Row = describe.Row{
		Leading: []string{d.path, newest.Name, string(state)},
		Trailing: []string{
			textutil.Truncate(strings.Join(differences, " "), maxCellBytes), textutil.Truncate(cmp.Or(message, row.MetricsWarning), maxCellBytes),
		},
	}

	return row
}
