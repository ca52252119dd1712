package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/sets"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/render/framework"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// logSelection selects the logs of a TrainJob, and specifies where to print them.
type logSelection struct {
	out    *writer
	errOut *writer
	// container is "" for each pod's main container, and any that has failed or delays it.
	container string
	// index selects one training pod, unless it is negative.
	index int
	// all includes the pods that do not train.
	all bool
	// follow, previous, tail and since are as in kubectl logs. A negative tail selects all lines.
	follow   bool
	previous bool
	tail     int64
	since    time.Duration
	// omitPrefix prints the lines without the index of their pod.
	omitPrefix bool
}

// logOptions holds the flags of the logs command.
type logOptions struct {
	logSelection
	attempt int32
	// hasAttempt reports whether --attempt is set.
	hasAttempt func() bool
}

func newLogsCommand(o *options) *cobra.Command {
	l := &logOptions{logSelection: logSelection{out: o.stdout, errOut: o.stderr}}
	cmd := o.setupJobCommand(&cobra.Command{
		Use:   "logs NAME",
		Short: "Print the logs of a TrainJob's pods",
		Long: `Print the logs of a TrainJob's pods. Each line is prefixed with the pod's index.
Control characters, including colors, are removed.

By default, it includes the training pods of the current attempt, and a step that is failing, such as
an upload. If a failure has deleted pod 0, it prints the saved end of that pod's log.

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

  # Include the dataset and model initializers
  kubectl trainjob logs bert --all-pods`,
	}, l.run)

	flags := cmd.Flags()
	flags.StringVarP(&l.container, "container", "c", "",
		"Print the logs of this container. Defaults to each pod's main container, and any that has failed or delays it.")
	flags.IntVar(&l.index, "index", -1, "Only print the logs of the pod with this index. Defaults to all pods.")
	flags.BoolVar(&l.all, "all-pods", false, "If true, include the pods of all replicated jobs, such as initializers.")
	flags.BoolVarP(&l.follow, "follow", "f", false, "If true, stream the logs until the TrainJob finishes, and exit with its result.")
	flags.BoolVarP(&l.previous, "previous", "p", false, "If true, print the logs of the previous instance of each container.")
	flags.Int64Var(&l.tail, "tail", -1, "Number of recent lines to print per container. Defaults to all lines.")
	flags.DurationVar(&l.since, "since", 0, "Only print logs newer than a relative duration like 5s, 2m, or 3h. Defaults to all logs.")
	l.addAttemptFlag(cmd)

	return cmd
}

func (l *logOptions) run(ctx context.Context, c *cluster, name string) error {
	if l.hasAttempt() {
		return l.printAttempt(ctx, c, name)
	}
	if !l.follow {
		return l.printOnce(ctx, c, name)
	}

	if l.previous {
		return errors.New("--previous cannot be used with --follow: remove one of them")
	}

	f := l.newFollower(c, name)
	if err := f.wait(ctx); err != nil {
		return err
	}

	saved := l.findLogsOfDeletedPods(ctx, c, f.job, f.followed)
	if err := l.printSavedLogs(saved); err != nil {
		return err
	}
	if len(saved) > 0 || len(f.followed) == 0 {
		l.printCopyCommand(c, f.job)
	}
	if len(saved)+len(f.followed) == 0 {
		fmt.Fprintln(l.errOut, "Warning:", l.newNoLogsError(c, f.job, nil))
	}

	return f.printResult()
}

// printOnce prints the saved and the live logs as they are now.
func (l *logOptions) printOnce(ctx context.Context, c *cluster, name string) error {
	objects, err := c.getJobAndPods(ctx, name)
	if err != nil {
		return err
	}

	indexes := inspect.GetIndexes(objects)
	pods := l.selectPods(objects, indexes)
	started := l.selectContainers(objects.Job, pods)

	// The pod that has failed usually remains, so that its error comes last.
	saved := l.findLogsOfDeletedPods(ctx, c, objects.Job, started)
	if err := l.printSavedLogs(saved); err != nil {
		return err
	}

	complete, err := l.print(ctx, c, started, indexes)
	if err != nil {
		return err
	}

	if len(saved) > 0 || len(started) == 0 {
		l.printCopyCommand(c, objects.Job)
	}
	if len(saved)+len(started) == 0 {
		return l.newNoLogsError(c, objects.Job, pods)
	}
	if !complete {
		return errAlreadyReported
	}

	return nil
}

// print prints logs one after another, and reports whether it could read all of them. It returns an error that affects all logs,
// and prints any other.
func (l *logSelection) print(ctx context.Context, c *cluster, containers []podContainer, indexes inspect.Indexes) (complete bool, _ error) {
	complete = true
	for _, container := range containers {
		pod := container.pod
		printer := &logPrinter{out: l.out, prefix: l.prefixOf(container, indexes)}

		err := c.printLog(ctx, pod.Name, l.podLogOptions(container.name), printer)
		if apierrors.IsForbidden(err) || l.out.Err() != nil || ctx.Err() != nil {
			return false, err
		}
		if err != nil {
			fmt.Fprintf(l.errOut, "%s%s: %v\n", printer.prefix, pod.Name, err)
			complete = false
		}
	}

	return complete, nil
}

func (l *logSelection) podLogOptions(container string) corev1.PodLogOptions {
	options := corev1.PodLogOptions{Container: container, Follow: l.follow, Previous: l.previous}
	if l.tail >= 0 {
		options.TailLines = &l.tail
	}
	if l.since > 0 {
		options.SinceSeconds = new(max(int64(l.since/time.Second), 1))
	}

	return options
}

// validateContainer rejects a --container that none of the pods has.
func (l *logSelection) validateContainer(pods []*corev1.Pod) error {
	names := sets.New[string]()
	for _, pod := range pods {
		for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
			names.Insert(c.Name)
		}
	}

	if len(pods) > 0 && l.container != "" && !names.Has(l.container) {
		return fmt.Errorf("invalid --container value %q: must be one of %s", l.container, strings.Join(sets.List(names), ", "))
	}

	return nil
}

// newNoLogsError returns an error that describes why no logs are available.
func (l *logOptions) newNoLogsError(c *cluster, job *trainer.TrainJob, pods []*corev1.Pod) error {
	if err := l.validateContainer(pods); err != nil {
		return err
	}

	status := fmt.Sprintf(`"kubectl trainjob status %s %s"`, job.Name, c.scope())
	switch {
	case !trainjob.IsManaged(job):
		return fmt.Errorf("%s is managed by MultiKueue: read its logs in the worker cluster while it runs", jobID(job))
	case len(pods) == 0 && l.index >= 0:
		return fmt.Errorf("%s has no pod with index %d: run %s to list its pods", jobID(job), l.index, status)
	case len(pods) == 0 && trainjob.IsFinished(job):
		return fmt.Errorf("%s has finished and has no pods: run %s for details", jobID(job), status)
	}
	return fmt.Errorf("%s has no started containers: run %s for details", jobID(job), status)
}

// selectPods returns the pods that match the flags, sorted by index.
func (l *logSelection) selectPods(objects *inspect.Objects, indexes inspect.Indexes) []*corev1.Pod {
	pods := inspect.SortPodsByIndex(objects.Pods)
	failure := objects.Job.Status.LastFailure
	onlyTraining := !l.all && slices.ContainsFunc(pods, isTrainingPod)
	return slices.DeleteFunc(pods, func(pod *corev1.Pod) bool {
		if index, ok := indexes.Get(pod); l.index >= 0 {
			return !ok || index != l.index
		}
		isFailing := isFailureOfStep(failure) && pod.Labels[jobset.ReplicatedJobNameKey] == failure.ReplicatedJob

		return onlyTraining && !isTrainingPod(pod) && !isFailing
	})
}

// isFailureOfStep reports whether a failure is that of a pod that does not train, such as an upload. f may be nil.
func isFailureOfStep(f *trainer.Failure) bool {
	return f != nil && f.Index == nil && f.ReplicatedJob != "" && f.ReplicatedJob != framework.MPILauncher
}

// podContainer identifies a log.
type podContainer struct {
	pod  *corev1.Pod
	name string
}

// selectContainers returns the started containers whose logs are printed. Unless --container is set, those are each pod's main
// container, and any other container that has failed or that the pod is waiting for.
func (l *logSelection) selectContainers(job *trainer.TrainJob, pods []*corev1.Pod) []podContainer {
	// While following, omit the init containers of a normal start.
	showsWait := !l.follow || job.Status.BlockedBy != nil

	var selected []podContainer
	for _, pod := range pods {
		main := l.mainContainerOf(pod)
		if l.container == "" {
			for _, name := range podinfo.BlockingContainers(pod, showsWait) {
				if name != main {
					selected = append(selected, podContainer{pod: pod, name: name})
				}
			}
		}
		if hasStarted(pod, main) {
			selected = append(selected, podContainer{pod: pod, name: main})
		}
	}

	return selected
}

// mainContainerOf returns the container whose log is always printed.
func (l *logSelection) mainContainerOf(pod *corev1.Pod) string {
	return cmp.Or(l.container, podinfo.MainContainer(pod))
}

// prefixOf returns the prefix of each line of a log, such as "[0] " or "[0 check-net] ".
func (l *logSelection) prefixOf(container podContainer, indexes inspect.Indexes) string {
	label := textIf(!l.omitPrefix, indexes.Label(container.pod))
	if container.name != l.mainContainerOf(container.pod) {
		label = strings.TrimSpace(label + " " + container.name)
	}

	return textIf(label != "", "["+label+"] ")
}
