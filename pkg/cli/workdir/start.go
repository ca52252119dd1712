package workdir

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/cmdutil"
	"github.com/trainjob/controller/pkg/errortext"
	"github.com/trainjob/controller/pkg/trainjob"
)

const (
	// helperStartTimeout allows for a new node and a large image.
	helperStartTimeout = 20 * time.Minute
	// slowStartInterval is how often the plugin looks for the cause of a slow start.
	slowStartInterval = 3 * time.Second
)

// startBackoff finds a pod soon after a quick start, and needs few requests for a slow one.
var startBackoff = wait.Backoff{Duration: 100 * time.Millisecond, Factor: 1.05, Cap: 2 * time.Second, Steps: math.MaxInt}

// fatalWaitingReasons lists the reasons for which a container does not start without a change.
var fatalWaitingReasons = []string{"ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull", "CreateContainerConfigError", "CreateContainerError"}

// giveUpFunc is called from time to time while a helper pod does not start. An error ends the wait.
// isQueued is true if the pod waits for a quota or in a queue.
type giveUpFunc func(ctx context.Context, isQueued bool) error

// startHelperPod creates a pod and waits until it runs. giveUp can be nil.
func (o *Options) startHelperPod(ctx context.Context, c *cluster.Client, v variants, giveUp giveUpFunc) (*corev1.Pod, error) {
	waitCtx, cancel := context.WithTimeout(ctx, helperStartTimeout)
	defer cancel()

	if giveUp == nil {
		giveUp = func(context.Context, bool) error { return nil }
	}

	pod, err := createHelperPod(waitCtx, c, v, giveUp)
	if err != nil {
		return nil, fmt.Errorf("failed to create a pod that mounts the directory: %w", err)
	}

	o.Stderr.Printf("Starting pod %s\n", pod.Name)

	whileSlow := &rate.Sometimes{Interval: slowStartInterval}
	whileSlow.Do(func() {})

	var retrier cluster.Retrier
	err = startBackoff.DelayFunc().Until(waitCtx, false, true, func(ctx context.Context) (bool, error) {
		current, err := c.Core.Pods(c.Namespace).Get(ctx, pod.Name, metav1.GetOptions{})
		if err != nil && retrier.ShouldRetry(err) {
			return false, nil
		}
		if err != nil {
			return false, err
		}

		retrier.RecordSuccess()

		if isRunning, err := hasStarted(current); isRunning || err != nil {
			return isRunning, err
		}

		if reason := describeUnscheduled(c, current); reason != "" {
			c.Warn("the pod is not scheduled yet: " + reason)
		}

		whileSlow.Do(func() {
			reportKubeletEvents(ctx, c, current)
			err = giveUp(ctx, waitsForKueue(current))
		})

		return false, err
	})
	if wait.Interrupted(err) {
		return nil, fmt.Errorf(`pod %s did not start within %s: see "kubectl events %s --for pod/%[1]s"`, pod.Name, helperStartTimeout, c.Scope())
	}
	if err != nil {
		return nil, fmt.Errorf("pod %s did not start: %w", pod.Name, err)
	}

	return pod, nil
}

// createHelperPod creates a pod. Like the Job controller for a training pod, it waits until ctx ends for a ResourceQuota.
func createHelperPod(ctx context.Context, c *cluster.Client, v variants, giveUp giveUpFunc) (pod *corev1.Pod, err error) {
	// The result is in err, which remains that of the quota if ctx ends.
	_ = wait.PollUntilContextCancel(ctx, slowStartInterval, true, func(ctx context.Context) (bool, error) {
		// If the request were interrupted, the API server could create the pod after its deletion.
		createCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
		defer cancel()

		if pod, _, err = v.admit(createCtx, c); err == nil {
			_, err = cluster.Create(createCtx, c.Core.Pods(c.Namespace), pod, metav1.CreateOptions{FieldManager: cmdutil.FieldManager})
		}
		if !trainjob.ExceededQuota(err) {
			return true, nil
		}

		if reason := giveUp(ctx, true); reason != nil {
			err = reason
			return true, nil
		}

		c.Warn(fmt.Sprintf("waiting up to %s for quota: %v", helperStartTimeout, err))

		return false, nil
	})

	return pod, err
}

// hasStarted reports whether a helper pod runs. It returns an error if it never will.
func hasStarted(pod *corev1.Pod) (bool, error) {
	switch state := cluster.GetContainerStatus(pod, trainer.ContainerNode).State; {
	case state.Waiting != nil && slices.Contains(fatalWaitingReasons, state.Waiting.Reason):
		return false, fmt.Errorf("%s: %s; to use another image, pass --image", state.Waiting.Reason, errortext.Shorten(state.Waiting.Message))
	case state.Terminated != nil:
		return false, fmt.Errorf("%s: %s; to use another image, pass --image", state.Terminated.Reason, errortext.Shorten(state.Terminated.Message))
	case pod.Status.Phase == corev1.PodFailed:
		return false, fmt.Errorf("%s: %s", pod.Status.Reason, errortext.Shorten(pod.Status.Message))
	default:
		return state.Running != nil, nil
	}
}

// reportKubeletEvents prints why a scheduled pod waits, such as for its image or a volume. Its status shows only ContainerCreating.
func reportKubeletEvents(ctx context.Context, c *cluster.Client, pod *corev1.Pod) {
	if pod.Spec.NodeName == "" {
		return
	}

	events, err := c.Core.Events(c.Namespace).List(ctx, metav1.ListOptions{FieldSelector: "involvedObject.uid=" + string(pod.UID)})
	if err != nil {
		c.Warn("cannot read why the pod has not started yet: " + cluster.DescribeError(err))
		return
	}

	for _, event := range events.Items {
		isProblem := event.Type == corev1.EventTypeWarning && event.Reason != "FailedScheduling"
		if isProblem || event.Reason == "Pulling" {
			c.Warn("the pod has not started yet: " + errortext.Shorten(event.Message))
		}
	}
}

// describeUnscheduled returns why a pod cannot be scheduled, or "".
func describeUnscheduled(c *cluster.Client, pod *corev1.Pod) string {
	setQueue := fmt.Sprintf("kubectl label pod %s %s --overwrite %s=QUEUE", c.Scope(), pod.Name, trainer.LabelKueueQueueName)
	switch {
	case lacksQueue(pod):
		return "Kueue requires a queue. To select one, run in another terminal: " + setQueue
	case waitsForKueue(pod):
		return fmt.Sprintf("it waits in the Kueue LocalQueue %q, which needs quota for its CPU and memory. "+
			"To change the queue, run in another terminal: %s", pod.Labels[trainer.LabelKueueQueueName], setQueue)
	}

	for _, condition := range pod.Status.Conditions {
		if condition.Type == corev1.PodScheduled && condition.Reason == corev1.PodReasonUnschedulable {
			return condition.Message
		}
	}

	return ""
}
