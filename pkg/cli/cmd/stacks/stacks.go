package stacks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/util/workqueue"

	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/cmdutil"
	"github.com/trainjob/controller/pkg/cli/output"
	"github.com/trainjob/controller/pkg/cli/samples"
	"github.com/trainjob/controller/pkg/inspect"
)

const (
	// maxConcurrentExecs limits the number of connections to the API server.
	maxConcurrentExecs = 256
	// execTimeout is how long a pod can take in addition to the sampling.
	execTimeout = 15 * time.Second
	// minPrintedPercent hides the lines in which the workers spend little time.
	minPrintedPercent = 5
)

// stacksOptions holds the flags of the stacks command.
type stacksOptions struct {
	*cmdutil.Options
	printer  *cmdutil.Printer
	duration time.Duration
	full     bool
}

// NewCommand returns the stacks command.
func NewCommand(parent *cmdutil.Options) *cobra.Command {
	o := &stacksOptions{Options: parent}
	cmd := o.SetupJobCommand(&cobra.Command{
		Use:   "stacks NAME",
		Short: "Show where the processes of a running TrainJob are",
		Long: `Show why a PyTorch TrainJob is slow or stuck.

The command samples the main thread of every worker, groups the ranks that behave alike, and
prints the smallest group first. Training continues meanwhile.

It requires the worker hook, and permission to create pods/exec.`,
		Example: `  # Find the rank that the others are waiting for
  kubectl trainjob stacks bert

  # Sample several long steps, and print whole stacks
  kubectl trainjob stacks bert --duration=30s --full`,
	}, o.run)

	cmd.Flags().DurationVar(&o.duration, "duration", 4*time.Second, "How long to sample. It should cover several training steps.")
	cmd.Flags().BoolVar(&o.full, "full", false, "If true, print the most frequent stack of each line.")
	o.printer = o.AddPrinter(cmd, "")

	return cmd
}

func (o *stacksOptions) run(ctx context.Context, c *cluster.Client, name string) error {
	if o.duration <= 0 {
		return fmt.Errorf("invalid --duration value %s: must be positive", o.duration)
	}

	pods, err := getPodsToSample(ctx, c, name)
	if err != nil {
		return err
	}

	workers := make([][]samples.Worker, len(pods))
	errs := make([]error, len(pods))
	workqueue.ParallelizeUntil(ctx, maxConcurrentExecs, len(pods), func(i int) {
		errs[i] = cmdutil.PanicAsError(func() (err error) {
			workers[i], err = o.sample(ctx, c, pods[i])
			return err
		})
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}

	report := samples.NewReport(slices.Concat(workers...))
	for i, err := range errs {
		if apierrors.IsForbidden(err) {
			return err
		}
		if err != nil {
			report.PodErrors = append(report.PodErrors, samples.PodError{Pod: pods[i].Name, Node: pods[i].Spec.NodeName, Message: err.Error()})
		}
	}

	err = o.printer.PrintView(report, func(out io.Writer) error { return o.printReport(out, report) }, name)
	if err == nil && len(report.Groups) == 0 {
		return errors.New("no worker could be sampled")
	}

	return err
}

// getPodsToSample returns the current training pods that have the worker hook.
func getPodsToSample(ctx context.Context, c *cluster.Client, name string) ([]*corev1.Pod, error) {
	objects, err := c.GetJobAndPods(ctx, name)
	if err != nil {
		return nil, err
	}

	pods := slices.DeleteFunc(inspect.LatestPods(objects.Pods), func(pod *corev1.Pod) bool { return !cluster.IsTrainingPod(pod) })
	if !slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return pod.Status.Phase == corev1.PodRunning }) {
		return nil, fmt.Errorf(`TrainJob %s/%s has no running training pods: run "kubectl trainjob status %[2]s %[3]s" for details`,
			c.Namespace, name, c.Scope())
	}

	pods = slices.DeleteFunc(pods, func(pod *corev1.Pod) bool { return !cluster.HasWorkerHook(pod) })
	if len(pods) == 0 {
		return nil, fmt.Errorf("TrainJob %s/%s does not use the worker hook: use a PyTorch runtime with mlPolicy.torch.workerHook: Enabled",
			c.Namespace, name)
	}

	return pods, nil
}

// sample returns the samples of all workers in a pod.
func (o *stacksOptions) sample(ctx context.Context, c *cluster.Client, pod *corev1.Pod) ([]samples.Worker, error) {
	if pod.Status.Phase != corev1.PodRunning {
		return nil, fmt.Errorf("the pod is %s", pod.Status.Phase)
	}

	// A worker can take the whole duration to respond to the last request.
	timeout := 2*o.duration + execTimeout
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no response within %s", timeout))
	defer cancel()

	return c.RunSampler(ctx, pod, fmt.Sprint(o.duration.Seconds()))
}

func (o *stacksOptions) printReport(out io.Writer, report *samples.Report) error {
	if report.Hang != "" {
		fmt.Fprintf(out, "Hang: %s\n\n", output.CollapseWhitespace(report.Hang))
	}

	table := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(table, "RANKS\tSAMPLES\tLINE")
	for _, pod := range report.PodErrors {
		fmt.Fprintf(table, "? (%s)\t-\tpod %s: %s\n", output.ValueOrDash(pod.Node), pod.Pod, output.CollapseWhitespace(pod.Message))
	}

	for _, group := range report.Groups {
		label := group.Label()
		if group.Problem != "" {
			fmt.Fprintf(table, "%s\t-\tno response: %s\n", label, output.CollapseWhitespace(group.Problem))
		}

		for i, line := range group.Lines {
			if i > 0 && line.Percent < minPrintedPercent {
				break
			}

			text := line.Location + output.TextIf(line.Activity != "", " ("+line.Activity+")")
			fmt.Fprintf(table, "%s\t%d%%\t%s\n", output.TextIf(i == 0, label), line.Percent, output.CollapseWhitespace(text))
			if o.full {
				for _, frame := range line.Stack {
					fmt.Fprintf(table, "\t\t  %s\n", output.CollapseWhitespace(frame))
				}
			}
		}
	}

	return table.Flush()
}
