package logs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/cmdutil"
	"github.com/trainjob/controller/pkg/cli/podlogs"
	"github.com/trainjob/controller/pkg/cli/workdir"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/trainjob"
)

const (
	// maxConcurrentJobs is the number of selected TrainJobs whose logs are read at a time.
	maxConcurrentJobs = 32
	// maxFollowedJobs limits --follow, which keeps several requests open for each TrainJob.
	maxFollowedJobs = 100
)

// logOptions holds the flags of the logs command.
type logOptions struct {
	podlogs.Selection
	attempt int32
	// hasAttempt reports whether --attempt is set.
	hasAttempt func() bool
	// claim holds the flags that select a directory, and describe a helper pod.
	claim     workdir.Options
	readClaim claimReader
}

// NewCommand returns the logs command.
func NewCommand(o *cmdutil.Options) *cobra.Command {
	l := &logOptions{Selection: podlogs.Selection{Out: o.Stdout, ErrOut: o.Stderr}, claim: workdir.Options{Options: o}}
	l.readClaim = l.readInHelperPod
	cmd := o.SetupJobCommand(&cobra.Command{
		Use:   "logs (NAME | -l SELECTOR)",
		Short: "Print the logs of a TrainJob's pods",
		Long: `Print the logs of a TrainJob's pods. Each line is prefixed with the pod's index and, with --selector,
the TrainJob's name. Control characters, including colors, are removed.

By default, it includes the training pods of the current attempt, and a step that is failing, such as
an upload. If a failure has deleted pod 0, it prints the saved end of that pod's log.
Once the pods of a finished or suspended run are gone, it reads their logs from its claim, as cp does.
If the TrainJob has been deleted, pass --workdir CLAIM.

With --follow, the command continues through queueing, restarts and dropped connections, and prints each
change of state to standard error. It exits when the TrainJob finishes, with code 0 only if it has completed.`,
		Example: `  # Print the logs of all pods
  kubectl trainjob logs bert

  # Stream the logs of pod 0, starting with the last 20 lines
  kubectl trainjob logs bert --index=0 --tail=20 -f

  # Print the saved log of the failed second attempt
  kubectl trainjob logs bert --attempt=2

  # Print the last lines of pod 0 in that attempt
  kubectl trainjob logs bert --attempt=2 --index=0

  # Print the logs of a run that has been deleted
  kubectl trainjob logs gpt-x7k2p --workdir results

  # Include the dataset and model initializers
  kubectl trainjob logs bert --all-pods`,
	}, l.run)
	l.acceptDirectory(cmd)
	o.AcceptSelector(cmd, func(ctx context.Context, c *cluster.Client, jobs []trainer.TrainJob) error {
		return l.runSelected(ctx, o, c, jobs)
	})
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if cmd.Flags().Changed("selector") && l.selectsDirectory() {
			return fmt.Errorf("invalid --workdir value %q: with --selector, each TrainJob has its own directory, so omit it", l.claim.Workdir)
		}
		if l.Follow && l.Previous {
			return errors.New("--previous cannot be used with --follow: remove one of them")
		}
		return nil
	}

	flags := cmd.Flags()
	flags.StringVarP(&l.Container, "container", "c", "",
		"Print the logs of this container. Defaults to each pod's main container, and any that has failed or delays it.")
	flags.IntVar(&l.Index, "index", -1, "Only print the logs of the pod with this index. Defaults to all pods.")
	flags.BoolVar(&l.All, "all-pods", false, "If true, include the pods of all replicated jobs, such as initializers.")
	flags.BoolVarP(&l.Follow, "follow", "f", false, "If true, stream the logs until the TrainJob finishes, and exit with its result.")
	flags.BoolVarP(&l.Previous, "previous", "p", false, "If true, print the logs of the previous instance of each container.")
	flags.Int64Var(&l.Tail, "tail", -1, "Number of recent lines to print per container. Defaults to all lines.")
	flags.DurationVar(&l.Since, "since", 0, "Only print logs newer than a relative duration like 5s, 2m, or 3h. Defaults to all logs.")
	l.addAttemptFlag(cmd)
	l.claim.AddFlags(flags)

	return cmd
}

// acceptDirectory lets --workdir CLAIM:DIR stand in for the name that cmd requires.
func (l *logOptions) acceptDirectory(cmd *cobra.Command) {
	requireName := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 && l.selectsDirectory() {
			return nil
		}
		return requireName(cmd, args)
	}

	runName := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			args = []string{""}
		}
		return runName(cmd, args)
	}
}

// selectsDirectory reports whether the user has passed --workdir CLAIM:DIR.
func (l *logOptions) selectsDirectory() bool { return strings.Contains(l.claim.Workdir, ":") }

// runSelected prints the logs of several TrainJobs: in the order of their names or, with --follow,
// as the lines arrive.
func (l *logOptions) runSelected(ctx context.Context, o *cmdutil.Options, c *cluster.Client, jobs []trainer.TrainJob) error {
	run := func(task *cmdutil.Task) error {
		one := *l
		one.Out = task.Stdout
		one.ErrOut = task.Stderr

		return one.run(ctx, c.Fork(), task.Name)
	}

	if !l.Follow {
		return o.RunInOrder(ctx, jobs, maxConcurrentJobs, run)
	}
	if len(jobs) > maxFollowedJobs {
		return fmt.Errorf("--selector matches %d TrainJobs, but --follow is limited to %d: select fewer, or omit --follow", len(jobs), maxFollowedJobs)
	}

	return o.RunTogether(ctx, jobs, run)
}

func (l *logOptions) run(ctx context.Context, c *cluster.Client, name string) error {
	if l.needsOnlyClaim(ctx, c, name) {
		return l.printWithoutJob(ctx, c, name)
	}

	err := l.printWithJob(ctx, c, name)
	if apierrors.IsNotFound(err) && !cluster.IsMissingResource(err) && l.claim.Workdir == "" {
		return fmt.Errorf("%s\nIf it has run on a claim, pass --workdir CLAIM to print its logs from there", cmdutil.ErrorWithHint(err))
	}

	return err
}

// printWithJob prints the logs of a TrainJob that exists.
func (l *logOptions) printWithJob(ctx context.Context, c *cluster.Client, name string) error {
	if l.hasAttempt() {
		return l.printAttempt(ctx, c, name)
	}
	if !l.Follow {
		return l.printOnce(ctx, c, name)
	}

	f := l.NewFollower(c, name)
	if err := f.Wait(ctx); err != nil {
		return err
	}

	found, err := l.printDeletedPods(ctx, c, f.Job, f.Followed)
	if err != nil {
		return err
	}
	if found.needsCopyCommand {
		l.printCopyCommand(c, f.Job)
	}
	if !found.printed && len(f.Followed) == 0 {
		fmt.Fprintln(l.ErrOut, "Warning:", l.newNoLogsError(c, f.Job, nil))
	}

	return f.PrintResult()
}

// printOnce prints the saved and the live logs as they are now.
func (l *logOptions) printOnce(ctx context.Context, c *cluster.Client, name string) error {
	objects, err := c.GetJobAndPods(ctx, name)
	if err != nil {
		return err
	}

	indexes := inspect.GetIndexes(objects)
	pods := l.Pods(objects, indexes)
	started := l.Containers(objects.TrainJob, pods)

	// The pod that has failed usually remains, so that its error comes last.
	found, err := l.printDeletedPods(ctx, c, objects.TrainJob, started)
	if err != nil {
		return err
	}

	complete, err := l.Print(ctx, c, started, indexes)
	if err != nil {
		return err
	}

	if found.needsCopyCommand {
		l.printCopyCommand(c, objects.TrainJob)
	}
	if !found.printed && len(started) == 0 {
		return l.newNoLogsError(c, objects.TrainJob, pods)
	}
	if !complete {
		return cmdutil.ErrAlreadyReported
	}

	return nil
}

// deletedLogs describes what printDeletedPods has found.
type deletedLogs struct {
	printed bool
	// needsCopyCommand is true if the working directory can have more than the user gets to see.
	needsCopyCommand bool
}

// printDeletedPods prints the logs of the selected pods that are not among the live containers: from
// the claim, or else their saved ends.
func (l *logOptions) printDeletedPods(
	ctx context.Context, c *cluster.Client, job *trainer.TrainJob, live []podlogs.Container,
) (deletedLogs, error) {
	fromClaim, err := l.printFromClaim(ctx, c, job, trainingIndexes(live))
	if err != nil {
		return deletedLogs{}, err
	}

	saved := l.findLogsOfDeletedPods(ctx, c, job, live)
	if fromClaim {
		return deletedLogs{printed: true}, l.printSavedLogs(slices.DeleteFunc(saved, func(log deletedPodLog) bool { return log.isTraining }))
	}

	return deletedLogs{printed: len(saved) > 0, needsCopyCommand: len(saved) > 0 || len(live) == 0}, l.printSavedLogs(saved)
}

// newNoLogsError returns an error that describes why no logs are available.
func (l *logOptions) newNoLogsError(c *cluster.Client, job *trainer.TrainJob, pods []*corev1.Pod) error {
	if err := l.ValidateContainer(pods); err != nil {
		return err
	}

	status := fmt.Sprintf(`"kubectl trainjob status %s %s"`, job.Name, c.Scope())
	switch {
	case !trainjob.IsManaged(job):
		return fmt.Errorf("%s is managed by MultiKueue: read its logs in the worker cluster while it runs", cluster.JobID(job))
	case len(pods) == 0 && l.Index >= 0:
		return fmt.Errorf("%s has no pod with index %d: run %s to list its pods", cluster.JobID(job), l.Index, status)
	case len(pods) == 0 && trainjob.IsFinished(job):
		return fmt.Errorf("%s has finished and has no pods: run %s for details", cluster.JobID(job), status)
	case len(pods) == 0 && trainjob.IsSuspended(job):
		return fmt.Errorf("%s is suspended and has no pods: run %s for details", cluster.JobID(job), status)
	}
	return fmt.Errorf("%s has no started containers: run %s for details", cluster.JobID(job), status)
}
