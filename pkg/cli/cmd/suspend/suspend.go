package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/util/textutil"
)

func newSuspendCommand(parent *options) *cobra.Command {
	o := &changeOptions{options: parent}
	return o.setup(&cobra.Command{
		Use:   "suspend NAME...",
		Short: "Suspend TrainJobs",
		Long: `Suspend TrainJobs by setting spec.suspend to true.

Suspending a TrainJob deletes its pods. When the TrainJob is resumed, training restarts in new
pods. To preserve progress, the training code must save and load checkpoints.

Kueue would resume a TrainJob that it manages, so the command fails for such a TrainJob, and prints
the commands that deactivate and reactivate its Workload.`,
		Example: `  # Suspend the TrainJob bert
  kubectl trainjob suspend bert

  # Suspend all TrainJobs with the label project=nlp
  kubectl trainjob suspend $(kubectl get trainjobs -l project=nlp -o name)`,
	}, func(ctx context.Context, c *cluster, name string) error {
		return o.setSuspend(ctx, c, name, operationSuspended)
	})
}

func newResumeCommand(parent *options) *cobra.Command {
	o := &changeOptions{options: parent}
	return o.setup(&cobra.Command{
		Use:   "resume NAME...",
		Short: "Resume suspended TrainJobs",
		Long: `Resume suspended TrainJobs by setting spec.suspend to false.

Only Kueue can resume a TrainJob that it manages. The command prints why Kueue has not admitted it,
or how to reactivate its Workload.`,
		Example: `  # Resume the TrainJob bert
  kubectl trainjob resume bert`,
	}, func(ctx context.Context, c *cluster, name string) error {
		return o.setSuspend(ctx, c, name, operationResumed)
	})
}

// The operations of setSuspend, as they are printed.
const (
	operationSuspended = "suspended"
	operationResumed   = "resumed"
)

func (o *changeOptions) setSuspend(ctx context.Context, c *cluster, name, operation string) error {
	job, err := c.get(ctx, name)
	if err != nil {
		return err
	}

	if trainjob.IsFinished(job) {
		return fmt.Errorf(`TrainJob %s/%s is %s and cannot be %s: use "kubectl trainjob rerun %[2]s %[5]s" to run it again`,
			job.Namespace, name, trainjob.TerminalState(job), operation, c.scope())
	}
	if err := c.rejectIfKueueManages(ctx, job, operation); err != nil {
		return err
	}

	suspend := operation == operationSuspended
	switch {
	case trainjob.IsSuspended(job) == suspend:
		operation = "already " + operation
	case o.dryRun == dryRunClient:
		job.Spec.Suspend = &suspend
	default:
		patch := fmt.Appendf(nil, `{"spec":{"suspend":%t}}`, suspend)
		options := metav1.PatchOptions{FieldManager: fieldManager, DryRun: o.dryRunOption()}
		if job, err = c.trainer.TrainJobs(c.namespace).Patch(ctx, name, types.MergePatchType, patch, options); err != nil {
			return err
		}
	}

	if queue := job.Labels[trainer.LabelKueueQueueName]; queue != "" {
		fmt.Fprintf(o.ErrOut, "Warning: TrainJob %s is managed by Kueue (queue %q), which may override spec.suspend\n", name, queue)
	}

	return o.print(job, operation)
}

// rejectIfKueueManages returns an error if the TrainJob has a Workload. Kueue reverts a change of spec.suspend, but only after the
// pods have stopped.
func (c *cluster) rejectIfKueueManages(ctx context.Context, job *trainer.TrainJob, operation string) error {
	objects := &inspect.Objects{Job: job}
	err := c.readWorkload(ctx, objects)
	if ignoreForbidden(err) != nil && !apierrors.IsNotFound(err) {
		return err
	}

	// A user who cannot list Workloads can still tell that Kueue is installed.
	mayHaveWorkload := apierrors.IsForbidden(err) && hasKueuePatch(job)
	queue := objects.Queue

	var workload string
	switch {
	case queue != nil && queue.Workload != "":
		workload = "workloads.kueue.x-k8s.io/" + queue.Workload
	case queue != nil && mayHaveWorkload:
		workload = fmt.Sprintf("$(kubectl get workloads.kueue.x-k8s.io %s -l %s=%s -o name)", c.scope(), labelKueueJobUID, job.UID)
	case mayHaveWorkload && operation == operationResumed:
		c.warn("if Kueue requires a queue in this namespace, it suspends the TrainJob again: " +
			"checking that requires permission to list workloads.kueue.x-k8s.io")
		return nil
	default:
		return nil
	}

	message := fmt.Sprintf("%s is managed by Kueue, which would revert the change", jobID(job))
	if operation == operationResumed {
		message = textutil.JoinSentences(message, collapseWhitespace(queue.DescribeWait()))
		if isActive := queue.Workload != "" && !queue.Deactivated; isActive {
			return errors.New(message) // Reactivating the Workload would not help.
		}
	}

	return fmt.Errorf(`%s
To stop it, deactivate its Workload:
  kubectl patch %[2]s %[3]s --type=merge -p '{"spec":{"active":false}}'
To queue it again, reactivate the Workload:
  kubectl patch %[2]s %[3]s --type=merge -p '{"spec":{"active":true}}'
This requires permission to patch workloads.kueue.x-k8s.io`, message, c.scope(), workload)
}
