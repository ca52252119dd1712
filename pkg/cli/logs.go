package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/util/retry"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/trainjob"
)

// logOptions holds the flags of the logs command.
type logOptions struct {
	*options
	container string
	index     int
	all       bool
	follow    bool
	previous  bool
	tail      int64
	since     time.Duration

	// incomplete is true if any log stream failed. fatal is true if the error affects all streams.
	incomplete, fatal atomic.Bool
}

func newLogsCommand(o *options) *cobra.Command {
	l := &logOptions{options: o}
	cmd := o.setupJobCommand(&cobra.Command{
		Use:   "logs NAME",
		Short: "Print the logs of a TrainJob's pods",
		Long: `Print the logs of a TrainJob's pods. Each line is prefixed with the pod's index.
Control characters, including colors, are removed.

By default, only the training pods of the current attempt are included. With --follow, the command
also streams the logs of later attempts, until the TrainJob finishes.`,
		Example: `  # Print the logs of all pods
  kubectl trainjob logs bert

  # Stream the logs of pod 0, starting with the last 20 lines
  kubectl trainjob logs bert --index=0 --tail=20 -f

  # Include the dataset and model initializers
  kubectl trainjob logs bert --all-pods`,
	}, l.run)
	flags := cmd.Flags()
	flags.StringVarP(&l.container, "container", "c", "", "Print the logs of this container. Defaults to the main container of each pod.")
	flags.IntVar(&l.index, "index", -1, "Only print the logs of the pod with this index. Defaults to all pods.")
	flags.BoolVar(&l.all, "all-pods", false, "If true, include the pods of all replicated jobs, such as initializers.")
	flags.BoolVarP(&l.follow, "follow", "f", false, "If true, stream the logs until the TrainJob finishes.")
	flags.BoolVarP(&l.previous, "previous", "p", false, "If true, print the logs of the previous instance of each container.")
	flags.Int64Var(&l.tail, "tail", -1, "Number of recent lines to print per container. Defaults to all lines.")
	flags.DurationVar(&l.since, "since", 0, "Only print logs newer than a relative duration like 5s, 2m, or 3h. Defaults to all logs.")
	return cmd
}

func (l *logOptions) run(ctx context.Context, c *cluster, name string) error {
	seen := sets.New[string]()
	streams := &logStreams{cancels: map[string][]context.CancelFunc{}}
	var attempt int32
	// printNew prints the logs of containers started since the last call. Log streams use ctx, which outlives readCtx.
	printNew := func(readCtx context.Context) (done bool, err error) {
		o := &inspect.Objects{}
		if o.Job, err = c.get(readCtx, name); err != nil {
			return false, err
		}
		if o.Pods, err = c.listPods(readCtx, name); err != nil {
			return false, err
		}
		_ = c.readRuntime(readCtx, o) // Only needed to compute indexes for MPI pods created by Kubeflow Trainer.
		removeStaleObjects(o)
		streams.closeAllExcept(o.Pods)
		indexes := inspect.GetIndexes(o)
		pods := l.selectPods(o.Pods, indexes)
		for _, pod := range pods {
			container := cmp.Or(l.container, getMainContainer(pod))
			restarts, started := getContainerState(pod, container)
			run := fmt.Sprint(pod.Name, "/", restarts) // A restarted container needs a new log stream.
			if !started || seen.Has(run) {
				continue
			}
			seen.Insert(run)
			if n := trainjob.AttemptFromLabels(pod.Labels); n > attempt {
				if attempt > 0 {
					fmt.Fprintf(l.ErrOut, "TrainJob %s restarted: attempt %d\n", name, n)
				}
				attempt = n
			}
			streams.start(ctx, pod.Name, func(ctx context.Context) { l.print(ctx, c, pod.Name, container, "["+indexes.Label(pod)+"] ") })
			if !l.follow {
				streams.Wait()
			}
		}
		done = !l.follow || trainjob.IsFinished(o.Job)
		if done {
			streams.closeAllExcept(slices.DeleteFunc(slices.Clone(o.Pods), func(pod corev1.Pod) bool {
				return pod.Status.Phase != corev1.PodSucceeded && pod.Status.Phase != corev1.PodFailed
			}))
		}
		if done && seen.Len() == 0 {
			return true, l.newNoLogsError(o.Job, pods)
		}
		return done || l.fatal.Load(), nil
	}
	var err error
	if l.follow {
		err = c.follow(ctx, l.ErrOut, printNew)
	} else {
		_, err = printNew(ctx)
	}
	streams.Wait()
	if err == nil && l.incomplete.Load() {
		return errAlreadyReported
	}
	return err
}

// logGracePeriod is how long a log stream can continue after its pod is gone or has outlived its attempt.
const logGracePeriod = 30 * time.Second

// logStreams tracks the open log streams. The stream of a pod on a lost node never ends by itself.
type logStreams struct {
	sync.WaitGroup
	cancels map[string][]context.CancelFunc // by pod name
}

// start runs stream in a new goroutine.
func (s *logStreams) start(ctx context.Context, pod string, stream func(context.Context)) {
	ctx, cancel := context.WithCancel(ctx)
	s.cancels[pod] = append(s.cancels[pod], cancel)
	s.Go(func() {
		defer cancel()
		stream(ctx)
	})
}

// closeAllExcept cancels the streams of all other pods after logGracePeriod.
func (s *logStreams) closeAllExcept(pods []corev1.Pod) {
	current := sets.New[string]()
	for i := range pods {
		current.Insert(pods[i].Name)
	}
	for pod, cancels := range s.cancels {
		if !current.Has(pod) {
			for _, cancel := range cancels {
				time.AfterFunc(logGracePeriod, cancel)
			}
			delete(s.cancels, pod)
		}
	}
}

// newNoLogsError returns an error that describes why no logs are available.
func (l *logOptions) newNoLogsError(job *trainer.TrainJob, pods []*corev1.Pod) error {
	containers := sets.New[string]()
	for _, pod := range pods {
		for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
			containers.Insert(c.Name)
		}
	}
	switch {
	case !trainjob.IsManaged(job):
		return fmt.Errorf("TrainJob %s/%s is managed by MultiKueue: read its logs in the worker cluster while it runs", job.Namespace, job.Name)
	case len(pods) == 0 && l.index >= 0:
		return fmt.Errorf(`TrainJob %s/%s has no pod with index %d: run "kubectl trainjob status -n %[1]s %[2]s" to list its pods`,
			job.Namespace, job.Name, l.index)
	case len(pods) == 0 && trainjob.IsFinished(job):
		return fmt.Errorf(`TrainJob %s/%s has finished and has no pods: run "kubectl trainjob status -n %[1]s %[2]s" for details`,
			job.Namespace, job.Name)
	case len(pods) > 0 && l.container != "" && !containers.Has(l.container):
		return fmt.Errorf("invalid --container value %q: must be one of %s", l.container, strings.Join(sets.List(containers), ", "))
	}
	return fmt.Errorf(`TrainJob %s/%s has no started containers: run "kubectl trainjob status -n %[1]s %[2]s" for details`, job.Namespace, job.Name)
}

// selectPods returns the pods that match the flags, sorted by index.
func (l *logOptions) selectPods(all []corev1.Pod, indexes inspect.Indexes) []*corev1.Pod {
	pods := inspect.SortPodsByIndex(all)
	onlyTraining := !l.all && slices.ContainsFunc(pods, isTrainingPod)
	return slices.DeleteFunc(pods, func(pod *corev1.Pod) bool {
		if index, ok := indexes.Get(pod); l.index >= 0 {
			return !ok || index != l.index
		}
		return onlyTraining && !isTrainingPod(pod)
	})
}

// isTrainingPod reports whether a pod has the training container.
func isTrainingPod(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == trainer.ContainerNode })
}

func getMainContainer(pod *corev1.Pod) string {
	if isTrainingPod(pod) {
		return trainer.ContainerNode
	}
	return pod.Spec.Containers[0].Name
}

func getContainerState(pod *corev1.Pod, container string) (restarts int32, started bool) {
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if s.Name == container {
			return s.RestartCount, s.State.Running != nil || s.State.Terminated != nil || s.LastTerminationState.Terminated != nil
		}
	}
	return 0, false
}

// print copies the log of one container, line by line. An error does not interrupt other
// log streams.
func (l *logOptions) print(ctx context.Context, c *cluster, pod, container, prefix string) {
	options := &corev1.PodLogOptions{Container: container, Follow: l.follow, Previous: l.previous}
	if l.tail >= 0 {
		options.TailLines = &l.tail
	}
	if l.since > 0 {
		n := max(int64(l.since/time.Second), 1)
		options.SinceSeconds = &n
	}
	var stream io.ReadCloser
	// With --follow, retry if the kubelet is temporarily unreachable.
	retriable := func(err error) bool { return l.follow && apierrors.IsInternalError(err) }
	err := retry.OnError(wait.Backoff{Duration: time.Second, Steps: 10}, retriable, func() (err error) {
		stream, err = c.core.CoreV1().Pods(c.namespace).GetLogs(pod, options).Stream(ctx)
		return err
	})
	if err == nil {
		defer stream.Close()
		err = copyLines(l.Out, prefix, stream)
	}
	if l.follow && apierrors.IsNotFound(err) { // A restart can delete the pod before its log is requested.
		fmt.Fprintf(l.ErrOut, "%s%s: the pod was deleted before its log could be read\n", prefix, pod)
		return
	}
	if err != nil && ctx.Err() == nil {
		l.incomplete.Store(true)
		_, outputErr := l.Out.Write(nil) // Check whether an earlier write failed.
		if fatal := apierrors.IsForbidden(err) || outputErr != nil; !fatal || !l.fatal.Swap(true) {
			fmt.Fprintf(l.ErrOut, "%s%s: %s\n", prefix, pod, describeError(err))
		}
	}
}

// copyLines writes each log line with a prefix. It uses a single write per line so that concurrent logs can be interleaved.
// Lines are split at 64 KiB and at carriage returns, which are used by progress bars.
func copyLines(out io.Writer, prefix string, log io.Reader) error {
	reader := bufio.NewReaderSize(log, 64<<10)
	for {
		line, _, err := reader.ReadLine()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			_, err = io.WriteString(out, prefix+strings.ReplaceAll(strings.Trim(string(line), "\r"), "\r", "\n"+prefix)+"\n")
		}
		if err != nil {
			return err
		}
	}
}
