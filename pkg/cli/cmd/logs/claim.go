package logs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/cmdutil"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/output"
	"github.com/trainjob/controller/pkg/cli/podlogs"
	"github.com/trainjob/controller/pkg/cli/transfer"
	"github.com/trainjob/controller/pkg/cli/workdir"
	"github.com/trainjob/controller/pkg/trainjob"
)

// claimReader calls use for each log that a query selects in the working directory of its TrainJob, or in
// that of --workdir.
type claimReader func(ctx context.Context, c *cluster.Client, errOut *output.Writer, query transfer.LogQuery, use logUser) error

// logUser receives a log from a directory.
type logUser func(dir *launch.Workdir, header transfer.LogHeader, log io.Reader) error

// readInHelperPod is the claimReader of the command.
func (l *logOptions) readInHelperPod(ctx context.Context, c *cluster.Client, errOut *output.Writer, query transfer.LogQuery, use logUser) error {
	o := l.claim
	o.Options = &cmdutil.Options{IOStreams: o.IOStreams, Stderr: errOut}
	if query.ID != "" {
		o.Workdir = "" // The TrainJob exists, and has its claim.
	}

	d, err := o.FindDirectory(ctx, c, query.Name)
	if err != nil {
		return err
	}

	return o.WithHelperPod(ctx, c, d, workdir.Helper{Command: "logs", Memory: resource.MustParse("256Mi")}, func(pod *corev1.Pod) error {
		if err := o.Locate(ctx, c, pod.Name, d); err != nil {
			return err
		}

		return workdir.ReadOutput(ctx, c, pod.Name, transfer.LogsCommand(d.Settings.Dir(), query), func(stdout io.Reader) error {
			return transfer.ReceiveLogs(stdout, func(header transfer.LogHeader, log io.Reader) error { return use(d.Settings.Workdir, header, log) })
		})
	})
}

// hasRun reports whether the training container of a TrainJob has ever started.
func hasRun(job *trainer.TrainJob) bool {
	// A short program can exit before the TrainJob is Running.
	hasCrashed := job.Status.LastFailure != nil && job.Status.LastFailure.ContainerName == trainer.ContainerNode

	return job.Status.FirstRunningTime != nil || hasCrashed || trainjob.TerminalState(job) == trainer.TrainJobComplete
}

// trainingIndexes returns the indexes of the training containers.
func trainingIndexes(containers []podlogs.Container) []int {
	var indexes []int
	for _, container := range containers {
		if index := container.TrainingIndex(); index >= 0 && !slices.Contains(indexes, index) {
			indexes = append(indexes, index)
		}
	}

	return indexes
}

// selectsTraining reports whether the flags select the logs that a claim has.
func (l *logOptions) selectsTraining() bool {
	return !l.Previous && (l.Container == "" || l.Container == trainer.ContainerNode)
}

// needsClaim reports whether the flags select a log that only the claim of a finished or suspended run
// has in full. live holds the indexes of the selected pods that still have their log.
func (l *logOptions) needsClaim(job *trainer.TrainJob, live []int) bool {
	settings, _ := launch.GetSettings(job)
	hasStopped := trainjob.IsFinished(job) || trainjob.IsSuspended(job)
	if settings.Workdir == nil || !l.selectsTraining() || !hasStopped || !hasRun(job) {
		return false
	}

	// A Job deletes the peers of a failed pod. The user needs that pod's error, and should not wait for a helper pod.
	lacksPeers := l.Index < 0 && len(live) < int(ptr.Deref(job.Status.Resources.NumNodes, 0))

	return len(live) == 0 || (lacksPeers && trainjob.TerminalState(job) == trainer.TrainJobComplete)
}

// printFromClaim prints the logs that needsClaim has found missing, and reports whether there were
// any. A user who cannot start a helper pod gets a warning, and then the logs that the cluster has.
func (l *logOptions) printFromClaim(ctx context.Context, c *cluster.Client, job *trainer.TrainJob, live []int) (printed bool, _ error) {
	if !l.needsClaim(job, live) {
		return false, nil
	}

	settings, _ := launch.GetSettings(job)
	printed, err := l.printQuery(ctx, c, transfer.LogQuery{Name: job.Name, ID: settings.ID, MaxAttempt: job.Status.Restarts + 1, Omit: live})
	if err != nil && !printed && ctx.Err() == nil {
		l.ErrOut.Printf("Warning: cannot read the logs in directory %s: %s\n", settings.Workdir, cmdutil.ErrorWithHint(err))
		return false, nil
	}

	return printed, err
}

// needsOnlyClaim reports whether the user has selected a directory, or the TrainJob is gone and the user
// has named its claim.
func (l *logOptions) needsOnlyClaim(ctx context.Context, c *cluster.Client, name string) bool {
	if l.selectsDirectory() {
		return true
	}
	if claim := cmp.Or(l.claim.Workdir, os.Getenv(workdir.EnvDefault)); claim == "" || claim == launch.NoWorkdir {
		return false
	}

	_, err := c.GetJob(ctx, name)

	return apierrors.IsNotFound(err) && !cluster.IsMissingResource(err)
}

// printWithoutJob prints the logs of a directory's last run with a name or, if name is "", of its last run.
func (l *logOptions) printWithoutJob(ctx context.Context, c *cluster.Client, name string) error {
	switch {
	case l.Follow: // The exit code would claim that the run has completed.
		return errors.New("--follow requires a TrainJob that exists, and no --workdir CLAIM:DIR: omit it to print the logs on the claim")
	case !l.selectsTraining():
		return errors.New("a claim has only the logs of the training containers: omit --container and --previous")
	case l.hasAttempt() && l.attempt < 1:
		return fmt.Errorf("invalid --attempt value %d: must be at least 1", l.attempt)
	}

	printed, err := l.printQuery(ctx, c, transfer.LogQuery{Name: name, MaxAttempt: math.MaxInt32})
	if err != nil || printed {
		return err
	}

	advice := `"kubectl trainjob results" lists the directories and their runs`
	if l.hasAttempt() || l.Index >= 0 {
		advice = "omit --attempt and --index to print all logs of the last attempt"
	}

	return fmt.Errorf("the directory has no such log of %s: %s", cmp.Or(name, "any run"), advice)
}

// printQuery prints the logs that both a query and the flags select, and reports whether there were any.
func (l *logOptions) printQuery(ctx context.Context, c *cluster.Client, query transfer.LogQuery) (printed bool, _ error) {
	query.MinAttempt = 1 // An attempt that only repeats an upload has no log there.
	query.Index = max(l.Index, -1)
	query.Tail = l.Tail
	if l.attempt > 0 {
		query.MinAttempt = l.attempt
		query.MaxAttempt = l.attempt
	}

	err := l.readClaim(ctx, c, l.ErrOut, query, func(dir *launch.Workdir, header transfer.LogHeader, log io.Reader) error {
		if !printed {
			l.printClaimNotice(dir, query, header)
		}
		printed = true

		return l.PrintFile(header.Index, log)
	})

	return printed, err
}

func (l *logOptions) printClaimNotice(dir *launch.Workdir, query transfer.LogQuery, header transfer.LogHeader) {
	run := output.TextIf(query.Name == "", " of "+output.CollapseWhitespace(header.Name))
	l.ErrOut.Printf("This is the log of attempt %d%s, from directory %s.\n", header.Attempt, run, dir)
	if header.Reused {
		l.ErrOut.Printf("Warning: it can start with the output of an earlier TrainJob that had the same name\n")
	}
	if l.Since > 0 {
		l.ErrOut.Printf("Warning: it has no timestamps, so --since does not apply\n")
	}
}
