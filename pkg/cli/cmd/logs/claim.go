package logs

import (
	"context"
	"io"
	"slices"

	corev1 "k8s.io/api/core/v1"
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

// claimReader runs a command where the working directory of a TrainJob is mounted, and passes its output to read.
type claimReader func(
	ctx context.Context, c *cluster.Client, errOut *output.Writer, name string, command []string, read func(io.Reader) error,
) error

// readInHelperPod is the claimReader of the command.
func readInHelperPod(
	ctx context.Context, c *cluster.Client, errOut *output.Writer, name string, command []string, read func(io.Reader) error,
) error {
	o := &workdir.Options{Options: &cmdutil.Options{Stderr: errOut}}
	d, err := o.FindDirectory(ctx, c, name)
	if err != nil {
		return err
	}

	return o.WithHelperPod(ctx, c, d, workdir.Helper{Command: "logs", Memory: resource.MustParse("256Mi")}, func(pod *corev1.Pod) error {
		return workdir.ReadOutput(ctx, c, pod.Name, command, read)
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

// needsClaim reports whether the flags select a log that only the claim of a finished run has in
// full. live holds the indexes of the selected pods that still have their log.
func (l *logOptions) needsClaim(job *trainer.TrainJob, live []int) bool {
	settings, _ := launch.GetSettings(job)
	selectsTraining := !l.Previous && (l.Container == "" || l.Container == trainer.ContainerNode)
	if settings.Workdir == nil || !selectsTraining || !trainjob.IsFinished(job) || !hasRun(job) {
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
	query := transfer.LogQuery{
		Name:       settings.Name,
		ID:         settings.ID,
		MinAttempt: 1, // An attempt that only repeats an upload has no log there.
		MaxAttempt: job.Status.Restarts + 1,
		Index:      max(l.Index, -1),
		Omit:       live,
		Tail:       l.Tail,
	}
	if l.attempt > 0 {
		query.MinAttempt = l.attempt
		query.MaxAttempt = l.attempt
	}

	err := l.readClaim(ctx, c, l.ErrOut, job.Name, transfer.LogsCommand(settings.Dir(), query), func(stdout io.Reader) error {
		return transfer.ReceiveLogs(stdout, func(header transfer.LogHeader, log io.Reader) error {
			if !printed {
				l.printClaimNotice(settings, header)
			}
			printed = true

			return l.PrintFile(header.Index, log)
		})
	})
	if err != nil && !printed && ctx.Err() == nil {
		l.ErrOut.Printf("Warning: cannot read the logs in directory %s: %s\n", settings.Workdir, cmdutil.ErrorWithHint(err))
		return false, nil
	}

	return printed, err
}

func (l *logOptions) printClaimNotice(settings launch.Settings, header transfer.LogHeader) {
	l.ErrOut.Printf("This is the log of attempt %d, from directory %s.\n", header.Attempt, settings.Workdir)
	if header.Reused {
		l.ErrOut.Printf("Warning: it can start with the output of an earlier TrainJob that had the same name\n")
	}
	if l.Since > 0 {
		l.ErrOut.Printf("Warning: it has no timestamps, so --since does not apply\n")
	}
}
