package suspend

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/cmdutil"
	"github.com/trainjob/controller/pkg/cli/describe"
	"github.com/trainjob/controller/pkg/cli/output"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/util/textutil"
)

// NewCommand returns the suspend command.
func NewCommand(parent *cmdutil.Options) *cobra.Command {
	return setup(parent, operationSuspended, &cobra.Command{
		Use:   "suspend (NAME... | -l SELECTOR)",
		Short: "Suspend TrainJobs",
		Long: `Suspend TrainJobs by setting spec.suspend to true.

Suspending a TrainJob deletes its pods. When the TrainJob is resumed, training restarts in new
pods. To preserve progress, the training code must save and load checkpoints.

Kueue would resume a TrainJob that it manages, so the command fails for such a TrainJob, and prints
the commands that deactivate and reactivate its Workload.`,
		Example: `  # Suspend the TrainJob bert
  kubectl trainjob suspend bert

  # Suspend all unfinished TrainJobs with the label project=nlp
  kubectl trainjob suspend -l project=nlp`,
	})
}

// NewResumeCommand returns the resume command.
func NewResumeCommand(parent *cmdutil.Options) *cobra.Command {
	return setup(parent, operationResumed, &cobra.Command{
		Use:   "resume (NAME... | -l SELECTOR)",
		Short: "Resume suspended TrainJobs",
		Long: `Resume suspended TrainJobs by setting spec.suspend to false.

Only Kueue can resume a TrainJob that it manages. The command prints why Kueue has not admitted it,
or how to reactivate its Workload.`,
		Example: `  # Resume the TrainJob bert
  kubectl trainjob resume bert`,
	})
}

// The operations of setSuspend, as they are printed.
const (
	operationSuspended = "suspended"
	operationResumed   = "resumed"
)

// maxConcurrentChanges is the number of selected TrainJobs that are changed at a time.
const maxConcurrentChanges = 16

// setup makes cmd apply an operation to the TrainJobs that its arguments or flags select.
func setup(parent *cmdutil.Options, operation string, cmd *cobra.Command) *cobra.Command {
	o := &cmdutil.ChangeOptions{Options: parent}
	o.SetupJobCommand(cmd, func(ctx context.Context, c *cluster.Client, name string) error {
		job, err := c.GetJob(ctx, name)
		if err != nil {
			return err
		}

		job, outcome, err := setSuspend(ctx, o, c, job, operation)
		if err != nil {
			return err
		}
		return printOutcome(o, job, outcome)
	})

	o.AcceptSelector(cmd, func(ctx context.Context, c *cluster.Client, jobs []trainer.TrainJob) error {
		var printErr error
		err := o.RunInOrder(ctx, jobs, maxConcurrentChanges, func(task *cmdutil.Task) error {
			job, err := c.GetJob(ctx, task.Name)
			if err != nil {
				return err
			}

			// Some runs of a sweep finish before the others.
			if trainjob.IsFinished(job) {
				task.Schedule(func() {
					fmt.Fprintf(o.ErrOut, "Skipped TrainJob %s, which is %s\n", job.Name, trainjob.TerminalState(job))
				})
				return nil
			}

			job, outcome, err := setSuspend(ctx, o, c, job, operation)
			if err == nil {
				task.Schedule(func() { printErr = cmp.Or(printErr, printOutcome(o, job, outcome)) })
			}
			return err
		})
		return cmp.Or(printErr, err)
	})
	o.AddFlags(cmd)

	return cmd
}

// setSuspend returns the changed TrainJob, and the outcome to print, such as "already suspended".
func setSuspend(
	ctx context.Context, o *cmdutil.ChangeOptions, c *cluster.Client, job *trainer.TrainJob, operation string,
) (*trainer.TrainJob, string, error) {
	name := job.Name
	if trainjob.IsFinished(job) {
		advice := fmt.Sprintf(`use "kubectl trainjob rerun %s %s" to run it again`, name, c.Scope())
		// A user who tries to resume wants the checkpoints, and rerun usually starts in a new directory.
		if source := inspect.GetSource(job); source.Workdir != "" {
			advice = "continue from its files with a new run.\n" + describe.HowToContinue(source)
		}

		return nil, "", fmt.Errorf("TrainJob %s/%s is %s and cannot be %s: %s", job.Namespace, name, trainjob.TerminalState(job), operation, advice)
	}
	if err := rejectIfKueueManages(ctx, c, job, operation); err != nil {
		return nil, "", err
	}

	suspend := operation == operationSuspended
	switch {
	case trainjob.IsSuspended(job) == suspend:
		operation = "already " + operation
	case o.DryRun == cmdutil.DryRunClient:
		job.Spec.Suspend = &suspend
	default:
		patch := fmt.Appendf(nil, `{"spec":{"suspend":%t}}`, suspend)
		options := metav1.PatchOptions{FieldManager: cmdutil.FieldManager, DryRun: o.DryRunOption()}
		patched, err := c.Trainer.TrainJobs(c.Namespace).Patch(ctx, name, types.MergePatchType, patch, options)
		return patched, operation, err
	}

	return job, operation, nil
}

func printOutcome(o *cmdutil.ChangeOptions, job *trainer.TrainJob, outcome string) error {
	if queue := job.Labels[trainer.LabelKueueQueueName]; queue != "" {
		fmt.Fprintf(o.ErrOut, "Warning: TrainJob %s is managed by Kueue (queue %q), which may override spec.suspend\n", job.Name, queue)
	}

	return o.Print(job, outcome)
}

// rejectIfKueueManages returns an error if the TrainJob has a Workload. Kueue reverts a change of
// spec.suspend, but only after the pods have stopped.
func rejectIfKueueManages(ctx context.Context, c *cluster.Client, job *trainer.TrainJob, operation string) error {
	objects := &inspect.Objects{TrainJob: job}
	err := c.ReadWorkload(ctx, objects)
	if cluster.IgnoreForbidden(err) != nil && !apierrors.IsNotFound(err) {
		return err
	}

	// A user who cannot list Workloads can still tell that Kueue is installed.
	mayHaveWorkload := apierrors.IsForbidden(err) && cluster.HasKueuePatch(job)
	queue := objects.Queue

	var workload string
	switch {
	case queue != nil && queue.Workload != "":
		workload = "workloads.kueue.x-k8s.io/" + queue.Workload
	case queue != nil && mayHaveWorkload:
		workload = fmt.Sprintf("$(kubectl get workloads.kueue.x-k8s.io %s -l %s=%s -o name)", c.Scope(), cluster.LabelKueueJobUID, job.UID)
	case mayHaveWorkload && operation == operationResumed:
		c.Warn("if Kueue requires a queue in this namespace, it suspends the TrainJob again: " +
			"checking that requires permission to list workloads.kueue.x-k8s.io")
		return nil
	default:
		return nil
	}

	message := fmt.Sprintf("%s is managed by Kueue, which would revert the change", cluster.JobID(job))
	if operation == operationResumed {
		message = textutil.JoinSentences(message, output.CollapseWhitespace(queue.DescribeWait()))
		if isActive := queue.Workload != "" && !queue.Deactivated; isActive {
			return errors.New(message) // Reactivating the Workload would not help.
		}
	}

	return fmt.Errorf(`%s
To stop it, deactivate its Workload:
  kubectl patch %[2]s %[3]s --type=merge -p '{"spec":{"active":false}}'
To queue it again, reactivate the Workload:
  kubectl patch %[2]s %[3]s --type=merge -p '{"spec":{"active":true}}'
This requires permission to patch workloads.kueue.x-k8s.io`, message, c.Scope(), workload)
}
