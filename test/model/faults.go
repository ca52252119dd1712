package model

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/trainjob/controller/test/util/podstatus"
)

// Types of injected pod faults.
const (
	podCrashed          = "pod crashes"
	crashHidden         = "shell hides a crash"
	storageExceeded     = "pod exceeds its storage limit"
	podOOMKilled        = "pod runs out of memory"
	podStoppedReporting = "pod stops reporting"
	podUnready          = "pod becomes unready"
	podRejected         = "kubelet rejects pod"
	gpuFailed           = "GPU fails"
	podEvicted          = "pod is evicted"
	podDeleted          = "pod is deleted"
	nodeShutDown        = "node shuts down"
	nodeLost            = "node is lost"
	podOverdue          = "pod is slow to terminate"
	podUnscheduled      = "pod finds no node"
)

// Every type of fault is in one of these classes. Only crashes and hangs are errors of the training code.
var (
	crashes              = []string{podCrashed, podOOMKilled, crashHidden, storageExceeded}
	hangs                = []string{podStoppedReporting, podUnready}
	nodeFaults           = []string{podRejected, gpuFailed}
	disruptions          = []string{podEvicted, podDeleted, nodeShutDown, nodeLost}
	suspectedDisruptions = []string{podOverdue, podUnscheduled}
)

// podFault describes a fault that was injected into a pod.
type podFault struct {
	kind      string
	pod       *corev1.Pod
	execution *execution
	at        time.Time
	// afterWork is true if the main container had already finished.
	afterWork bool
	// healthyAt is when the pod was last known to be healthy.
	healthyAt time.Time
	// visibleAt is when the stored pod first showed a disruption, or zero.
	visibleAt time.Time
	// seenAt is when the current controller process received such a version, or zero.
	seenAt time.Time
	// watched is true if that version arrived as a change, and so in order with those of the other pods.
	watched bool
	// successSeenAt is when the current controller process received a version that the Job counts as succeeded, or zero.
	successSeenAt time.Time
	// eventSeenAt is when it received the Event of a storage eviction, or zero.
	eventSeenAt time.Time
	// recorded is true once status.lastFailure has shown that the pod exited with code 0.
	recorded bool
}

func (f *podFault) is(kinds ...string) bool { return slices.Contains(kinds, f.kind) }

func (f *podFault) isDisruption() bool { return f.is(disruptions...) }

func (f *podFault) isCodeError() bool { return f.is(crashes...) || f.is(hangs...) }

// canLookLikeSuccess reports whether the pod can exit with code 0 although its work is incomplete.
func (f *podFault) canLookLikeSuccess() bool {
	if f.afterWork {
		return false
	}

	return f.isDisruption() || f.is(crashHidden, storageExceeded)
}

// stopsPod reports whether the fault ends a pod that should be running.
func (f *podFault) stopsPod() bool { return !f.is(hangs...) && !f.is(suspectedDisruptions...) }

// delaysTermination reports whether the fault can turn a deleted pod into a lost one.
func (f *podFault) delaysTermination() bool { return f.is(nodeLost, podOverdue) }

// showsDisruption reports whether a version of a pod is sufficient to recognize the fault.
func (f *podFault) showsDisruption(pod *corev1.Pod) bool {
	if f.is(crashes...) || f.is(nodeFaults...) {
		// The kubelet's last deletion makes any exit look like cleanup.
		hasExited := podstatus.IsTerminal(pod) || !getExit(pod).FinishedAt.Time.IsZero()
		return hasExited && ptr.Deref(pod.DeletionGracePeriodSeconds, 1) > 0
	}
	if f.is(podDeleted) {
		// The end of the grace period resets deletionTimestamp, after which the deletion looks like cleanup.
		return ptr.Deref(pod.DeletionGracePeriodSeconds, 0) > 0
	}

	// After the kubelet's last deletion, the pod looks like one that was evicted after it had finished.
	if f.is(podEvicted) && podstatus.IsTerminal(pod) && ptr.Deref(pod.DeletionGracePeriodSeconds, 1) == 0 {
		return false
	}

	stopped := pod.DeletionTimestamp != nil || podstatus.IsTerminal(pod)
	_, nodeNotReady := getNodeNotReadyTime(pod)
	marked := nodeNotReady || hasPodCondition(pod, corev1.DisruptionTarget, corev1.ConditionTrue)

	return stopped && marked
}

// addFault records a fault that begins now.
func (s *simulation) addFault(fault *podFault) {
	s.count(fault.kind)
	s.tracef("%s: %s", fault.kind, podKey(fault.pod))
	fault.at = time.Now()
	s.checker.onFault(fault)
}

func (c *checker) onFault(fault *podFault) {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()

	a := fault.execution.attempt
	a.faults = append(a.faults, fault)
	a.history.faultyPods = append(a.history.faultyPods, fault.pod.Name)
	c.lastFaultAt = fault.at
	if c.faults[fault.pod.UID] == nil {
		c.faults[fault.pod.UID] = fault
	}
}

// recordPod updates an attempt after a write to one of its pods.
func (c *checker) recordPod(a *attempt, write change) {
	pod := c.server.pod(write.object())
	run := a.run(getJobName(pod))
	if pod.Status.Phase == corev1.PodRunning && !run.started {
		if claim := c.server.objects[getClaimKey(&pod.Spec)]; claim != nil {
			run.claim = claim.GetUID()
		}
		if a.number > 0 && a == a.history.attempts[a.number] && !a.ended {
			c.checkStart(run)
		}
		run.started = true
	}
	if pod.Status.Phase == corev1.PodSucceeded {
		c.recordSucceededPod(run, pod, write)
	}

	for _, f := range a.faults {
		if f.pod.UID == pod.UID && f.visibleAt.IsZero() && f.showsDisruption(pod) {
			f.visibleAt = time.Now()
		}
	}
}

// recordSucceededPod updates a run after a write to one of its pods that has exited with code 0.
func (c *checker) recordSucceededPod(run *jobRun, pod *corev1.Pod, write change) {
	if getLiveUID(write.after) == "" {
		run.podWasRemoved = true
		run.finishedPodWasRemoved = run.finishedPodWasRemoved || getLiveUID(write.before) != ""
	}

	isDispensable := c.elastic && run.name == trainerJob && getIndex(pod) > 0
	if f := c.faults[pod.UID]; f != nil && f.canLookLikeSuccess() && !isDispensable {
		run.stoppedPodExitedZero = true
	}
}

func (c *checker) hasFault(pod *corev1.Pod) bool {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()

	return c.faults[pod.UID] != nil
}

// isObservable reports whether a decision must take a disruption into account: the current controller process has received
// it from a watch, or a live read would return it.
func (c *checker) isObservable(f *podFault) bool {
	pod := c.server.pod(c.server.objects[podKey(f.pod)])
	stored := pod != nil && f.showsDisruption(pod) && isPastSyncWindow(f.visibleAt)

	// Only an Event shows a storage eviction, and the controller reads it together with the pod.
	if f.is(storageExceeded) {
		return stored && isPastSyncWindow(f.eventSeenAt)
	}

	return stored || isPastSyncWindow(f.seenAt)
}

// isEvidentlyInterrupted reports whether the controller can tell that a stored pod has not finished its work.
func (c *checker) isEvidentlyInterrupted(pod *corev1.Pod) bool {
	f := c.faults[pod.UID]
	return f != nil && f.canLookLikeSuccess() && c.isObservable(f)
}

// isFalseSuccessObservable is like isObservable for a TrainJob without a backoffLimit, whose result depends on how the Job has
// counted the pod. It needs the exit of the pod, and not only the start of its disruption.
func (c *checker) isFalseSuccessObservable(f *podFault) bool {
	pod := c.server.pod(c.server.objects[podKey(f.pod)])
	// A Job's success leads to a live read, which shows a pod that the watch has not delivered.
	isExpected := !c.seenPods[f.pod.UID].IsZero() || isPastSyncWindow(c.seenSuccesses[f.pod.OwnerReferences[0].UID])
	stays := pod != nil && pod.DeletionTimestamp == nil && isExpected
	wasSeen := stays || isPastSyncWindow(f.successSeenAt)

	return f.recorded || wasSeen && c.isObservable(f)
}

// untilFaultFreeFor returns the time until no pod has had a fault for the given period. It returns zero after a violation,
// because a broken program may then be restarted forever.
func (c *checker) untilFaultFreeFor(period time.Duration) time.Duration {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()

	if len(c.violations) > 0 {
		return 0
	}

	return time.Until(c.lastFaultAt.Add(period))
}
