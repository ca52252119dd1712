package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
)

// mainContainer is the name of the training container in all runtimes.
const mainContainer = "node"

// exit describes how a pod's main process ends.
type exit struct {
	code int32
	// reason defaults to Completed or Error.
	reason string
	// log is the end of the container's log.
	log string
	// exception, if set, is what the worker hook reports instead of the log.
	exception string
	// runTime, if set, is how long the container appears to have run.
	runTime time.Duration
	// delay is how long the process keeps running, for example to save a checkpoint after SIGTERM.
	delay time.Duration
	// reportDelay is how long the kubelet takes to report that the process has ended.
	reportDelay time.Duration
	// reportAfter, if set, also delays the report until it is closed.
	reportAfter chan struct{}
}

// kubeletKill describes why the kubelet stops a pod on its own initiative.
type kubeletKill struct {
	reason  string
	message string
}

// The reasons and messages are those of the kubelet's node shutdown manager and eviction manager.
var (
	nodeShutdown = kubeletKill{reason: "Terminated", message: "Pod was terminated in response to imminent node shutdown."}
	nodePressure = kubeletKill{
		reason: "Evicted",
		message: "The node was low on resource: memory. Threshold quantity: 100Mi, available: 61848Ki. " +
			"Container node was using 15Gi, request is 1Gi, has larger consumption of memory. ",
	}
)

// The reasons for which the kubelet rejects a pod.
var (
	noHealthyDevices = kubeletKill{
		reason: "UnexpectedAdmissionError",
		message: "Pod was rejected: Allocate failed due to no healthy devices present; " +
			"cannot allocate unhealthy devices nvidia.com/gpu, which is unexpected",
	}
	outOfCPU = kubeletKill{
		reason:  "OutOfcpu",
		message: "Pod was rejected: Node didn't have enough resource: cpu, requested: 8000, used: 8000, capacity: 8000",
	}
)

// behavior customizes how the kubelet starts the pods of a namespace.
type behavior struct {
	// rejects reports whether the kubelet rejects a pod at admission.
	rejects func(*corev1.Pod) bool
	// rejection defaults to noHealthyDevices.
	rejection kubeletKill
	// clockOffsets specifies, by completion index, how far the clock of a pod's node is ahead.
	clockOffsets map[string]time.Duration
	// imagePulled, if set, keeps the pods Pending until it is closed.
	imagePulled chan struct{}
	// failsAtStart, if set, is how every training process ends right after it starts.
	failsAtStart *exit
}

// simulatedKubelet reports the status of all pods in the same steps as the kubelet: first the containers' states, then
// the terminal phase, and finally a deletion with a grace period of zero. Initializers succeed immediately. Other
// containers run until a test stops them or their pod is deleted.
type simulatedKubelet struct {
	ctx    context.Context
	lastIP atomic.Int32

	mu           sync.Mutex
	workers      map[types.UID]*podWorker
	behaviors    map[string]behavior
	disconnected map[string]bool
	errs         []error
}

// podWorker serializes the kubelet's operations on one pod.
type podWorker struct {
	mu        sync.Mutex
	start     sync.Once
	terminate sync.Once
	// busy is locked while the main process ignores SIGTERM.
	busy sync.Mutex
	// onSIGTERM overrides how the main process ends when the pod is deleted.
	onSIGTERM atomic.Pointer[exit]
	// exited is closed when the main process first ends, which is before the kubelet reports it.
	exited     chan struct{}
	markExited func()
}

func newKubelet(ctx context.Context) *simulatedKubelet {
	return &simulatedKubelet{
		ctx:          ctx,
		workers:      map[types.UID]*podWorker{},
		behaviors:    map[string]behavior{},
		disconnected: map[string]bool{},
	}
}

func (k *simulatedKubelet) worker(pod *corev1.Pod) *podWorker {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.workers[pod.UID] == nil {
		exited := make(chan struct{})
		k.workers[pod.UID] = &podWorker{exited: exited, markExited: sync.OnceFunc(func() { close(exited) })}
	}
	return k.workers[pod.UID]
}

func (k *simulatedKubelet) setBehavior(namespace string, b behavior) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.behaviors[namespace] = b
}

func (k *simulatedKubelet) behavior(namespace string) behavior {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.behaviors[namespace]
}

// check records an unexpected API error, which fails the test binary.
func (k *simulatedKubelet) check(err error) {
	if err == nil || apierrors.IsNotFound(err) || k.ctx.Err() != nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.errs = append(k.errs, err)
}

func (k *simulatedKubelet) err() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return errors.Join(k.errs...)
}

// syncPod starts a pod that has been bound to a node, and terminates a pod that has been deleted.
func (k *simulatedKubelet) syncPod(pod *corev1.Pod) {
	if pod.Spec.NodeName == "" || k.isDisconnected(pod.Spec.NodeName) {
		return
	}
	w := k.worker(pod)
	if pod.DeletionTimestamp == nil {
		w.start.Do(func() { go k.start(pod) })
	} else {
		w.terminate.Do(func() { go k.terminate(pod) })
	}
}

func (k *simulatedKubelet) start(pod *corev1.Pod) {
	b := k.behavior(pod.Namespace)
	if b.rejects != nil && b.rejects(pod) {
		k.updateStatus(pod, func(pod *corev1.Pod) {
			pod.Status.Phase = corev1.PodFailed
			pod.Status.StartTime = new(nodeTime(pod))
			rejection := cmp.Or(b.rejection, noHealthyDevices)
			pod.Status.Reason = rejection.reason
			pod.Status.Message = rejection.message
		})
		return
	}
	if b.imagePulled != nil {
		<-b.imagePulled
	}

	ip := k.lastIP.Add(1)
	k.updateStatus(pod, func(pod *corev1.Pod) {
		if pod.DeletionTimestamp != nil {
			return
		}
		pod.Status.Phase = corev1.PodRunning
		pod.Status.StartTime = new(nodeTime(pod))
		pod.Status.PodIP = fmt.Sprintf("10.244.%d.%d", ip/250, ip%250+1)
		pod.Status.PodIPs = []corev1.PodIP{{IP: pod.Status.PodIP}}
		for _, c := range pod.Spec.InitContainers {
			status := runningStatus(pod, c)
			if ptr.Deref(c.RestartPolicy, "") != corev1.ContainerRestartPolicyAlways {
				setTerminated(pod, &status, exit{}, nodeTime(pod))
				status.Ready = true
			}
			pod.Status.InitContainerStatuses = append(pod.Status.InitContainerStatuses, status)
		}
		for _, c := range pod.Spec.Containers {
			pod.Status.ContainerStatuses = append(pod.Status.ContainerStatuses, runningStatus(pod, c))
		}
		setCondition(pod, corev1.PodCondition{Type: corev1.PodInitialized, Status: corev1.ConditionTrue})
		setReadiness(pod)
	})

	switch {
	case isInitializer(pod.Labels[jobset.ReplicatedJobNameKey]):
		k.kill(pod, exit{}, nil)
	case b.failsAtStart != nil:
		k.exitContainer(pod, mainContainer, *b.failsAtStart)
	}
}

// terminate stops the containers of a deleted pod and then removes the pod.
func (k *simulatedKubelet) terminate(pod *corev1.Pod) {
	w := k.worker(pod)
	w.busy.Lock()
	defer w.busy.Unlock()

	e := exit{code: 143}
	if override := w.onSIGTERM.Load(); override != nil {
		e = *override
	} else if slices.Contains(pod.Spec.Containers[0].Command, "/usr/sbin/sshd") {
		e = exit{}
	}
	k.kill(pod, e, nil)

	options := metav1.DeleteOptions{GracePeriodSeconds: new(int64(0)), Preconditions: metav1.NewUIDPreconditions(string(pod.UID))}
	k.check(env.Core.CoreV1().Pods(pod.Namespace).Delete(k.ctx, pod.Name, options))
}

// kill stops all containers of a pod. If cause is set, the kubelet adds the DisruptionTarget condition together with the
// terminal phase, two seconds after it reported the containers.
func (k *simulatedKubelet) kill(pod *corev1.Pod, e exit, cause *kubeletKill) {
	w := k.worker(pod)
	w.mu.Lock()
	defer w.mu.Unlock()

	finished := w.waitForExit(pod, e)
	k.updateStatus(pod, func(pod *corev1.Pod) {
		for i := range pod.Status.ContainerStatuses {
			setTerminated(pod, &pod.Status.ContainerStatuses[i], e, finished)
		}
		setReadiness(pod)
	})
	if cause != nil {
		time.Sleep(2 * time.Second)
	}

	k.updateStatus(pod, func(pod *corev1.Pod) {
		setTerminalPhase(pod)
		if cause == nil {
			return
		}
		setCondition(pod, corev1.PodCondition{
			Type:    corev1.DisruptionTarget,
			Status:  corev1.ConditionTrue,
			Reason:  corev1.PodReasonTerminationByKubelet,
			Message: cause.message,
		})
		if pod.Status.Phase == corev1.PodFailed {
			pod.Status.Reason, pod.Status.Message = cause.reason, cause.message
		}
	})
}

// exitContainer simulates a container that exits by itself. The kubelet then applies the pod's restart policy.
func (k *simulatedKubelet) exitContainer(pod *corev1.Pod, container string, e exit) {
	w := k.worker(pod)
	w.mu.Lock()
	defer w.mu.Unlock()

	finished := w.waitForExit(pod, e)
	k.updateStatus(pod, func(pod *corev1.Pod) {
		if status := containerStatus(pod, container); status != nil {
			setTerminated(pod, status, e, finished)
			setReadiness(pod)
		}
	})

	k.updateStatus(pod, func(pod *corev1.Pod) {
		restarts := e.code != 0 && pod.Spec.RestartPolicy == corev1.RestartPolicyOnFailure && pod.DeletionTimestamp == nil
		switch {
		case restarts:
			status := containerStatus(pod, container)
			status.LastTerminationState = status.State
			status.State = corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: nodeTime(pod)}}
			status.RestartCount++
			status.Ready, status.Started = true, new(true)
			setReadiness(pod)
		case !slices.ContainsFunc(pod.Status.ContainerStatuses, isRunning):
			setTerminalPhase(pod)
		}
	})
}

// waitForExit waits until the kubelet notices that the process has ended, and returns when it ended.
func (w *podWorker) waitForExit(pod *corev1.Pod, e exit) metav1.Time {
	time.Sleep(e.delay)
	finished := nodeTime(pod)
	w.markExited()
	time.Sleep(e.reportDelay)
	if e.reportAfter != nil {
		<-e.reportAfter
	}
	return finished
}

// updateStatus applies change to a pod, unless the pod is terminal or gone.
func (k *simulatedKubelet) updateStatus(pod *corev1.Pod, change func(*corev1.Pod)) {
	pods := env.Core.CoreV1().Pods(pod.Namespace)
	backoff := retry.DefaultRetry
	backoff.Steps = 20
	k.check(retry.RetryOnConflict(backoff, func() error {
		current, err := pods.Get(k.ctx, pod.Name, metav1.GetOptions{})
		if err != nil || isTerminal(current) {
			return err
		}
		change(current)
		_, err = pods.UpdateStatus(k.ctx, current, metav1.UpdateOptions{})
		return err
	}))
}

// nodeTime returns the time on the clock of a pod's node.
func nodeTime(pod *corev1.Pod) metav1.Time {
	offset := kubelet.behavior(pod.Namespace).clockOffsets[pod.Annotations[batchv1.JobCompletionIndexAnnotation]]
	return metav1.NewTime(time.Now().Add(offset))
}

func runningStatus(pod *corev1.Pod, c corev1.Container) corev1.ContainerStatus {
	return corev1.ContainerStatus{
		Name:    c.Name,
		Image:   c.Image,
		Ready:   true,
		Started: new(true),
		State:   corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: nodeTime(pod)}},
	}
}

// setTerminated marks a container as terminated if it is running.
func setTerminated(pod *corev1.Pod, status *corev1.ContainerStatus, e exit, finished metav1.Time) {
	if !isRunning(*status) {
		return
	}
	state := &corev1.ContainerStateTerminated{
		ExitCode:   e.code,
		Reason:     e.reason,
		StartedAt:  status.State.Running.StartedAt,
		FinishedAt: finished,
	}
	if e.runTime > 0 {
		state.StartedAt = metav1.NewTime(finished.Add(-e.runTime))
	}
	switch {
	case e.code == 0:
		state.Reason = "Completed"
	case e.reason == "":
		state.Reason = "Error"
	}
	for _, c := range pod.Spec.Containers {
		if c.Name == status.Name && c.TerminationMessagePolicy == corev1.TerminationMessageFallbackToLogsOnError && e.code != 0 {
			state.Message = e.log
		}
	}
	if e.exception != "" {
		rank := pod.Annotations[batchv1.JobCompletionIndexAnnotation]
		header := fmt.Sprintf(`trainjob-hook/v1 {"kind": "Exception", "rank": %s, "time": %d}`, rank, finished.Unix())
		state.Message = header + "\n" + e.exception
	}
	status.State = corev1.ContainerState{Terminated: state}
	status.Ready, status.Started = false, new(false)
}

// setTerminalPhase stops the sidecars, whose exit codes do not affect the phase, and finishes the pod.
func setTerminalPhase(pod *corev1.Pod) {
	for i := range pod.Status.InitContainerStatuses {
		setTerminated(pod, &pod.Status.InitContainerStatuses[i], exit{code: 143}, nodeTime(pod))
	}
	failed := func(s corev1.ContainerStatus) bool {
		return s.State.Terminated == nil || s.State.Terminated.ExitCode != 0
	}
	pod.Status.Phase = corev1.PodSucceeded
	if len(pod.Status.ContainerStatuses) == 0 || slices.ContainsFunc(pod.Status.ContainerStatuses, failed) {
		pod.Status.Phase = corev1.PodFailed
	}
	setReadiness(pod)
}

// setReadiness derives the Ready and ContainersReady conditions from the phase and the containers.
func setReadiness(pod *corev1.Pod) {
	condition := corev1.PodCondition{Status: corev1.ConditionFalse}
	switch {
	case pod.Status.Phase == corev1.PodSucceeded:
		condition.Reason = "PodCompleted"
	case pod.Status.Phase == corev1.PodFailed:
		condition.Reason = "PodFailed"
	case pod.Status.Phase == corev1.PodPending,
		slices.ContainsFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool { return !s.Ready }):
		condition.Reason = "ContainersNotReady"
	default:
		condition.Status = corev1.ConditionTrue
	}
	for _, condition.Type = range []corev1.PodConditionType{corev1.PodReady, corev1.ContainersReady} {
		setCondition(pod, condition)
	}
}

func setCondition(pod *corev1.Pod, condition corev1.PodCondition) {
	condition.LastTransitionTime = nodeTime(pod)
	i := slices.IndexFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == condition.Type })
	if i < 0 {
		pod.Status.Conditions = append(pod.Status.Conditions, condition)
		return
	}
	if old := pod.Status.Conditions[i]; old.Status == condition.Status {
		condition.LastTransitionTime = old.LastTransitionTime
	}
	pod.Status.Conditions[i] = condition
}

// containerStatus returns the status of a container, or nil if the pod has not started.
func containerStatus(pod *corev1.Pod, name string) *corev1.ContainerStatus {
	for i := range pod.Status.ContainerStatuses {
		if pod.Status.ContainerStatuses[i].Name == name {
			return &pod.Status.ContainerStatuses[i]
		}
	}
	return nil
}

func isRunning(status corev1.ContainerStatus) bool { return status.State.Running != nil }

func isTerminal(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
}

func isInitializer(replicatedJob string) bool {
	return strings.HasSuffix(replicatedJob, "-initializer")
}
