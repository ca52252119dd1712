package model

import (
	"bytes"
	"slices"
	"strconv"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

const (
	// lostAfter is how long after its grace period a pod that has not terminated is lost.
	lostAfter = 30 * time.Second
	// exclusionTimeout is how long pods can be unschedulable before the controller stops excluding nodes.
	exclusionTimeout = 10 * time.Minute
)

// attempt records what really happened to the pods of one JobSet, regardless of what the controller has observed.
type attempt struct {
	history   *history
	jobSet    types.UID
	createdAt time.Time
	// startedAt is when the Job was last started or resumed.
	startedAt time.Time
	faults    []*podFault
	// failing is true if the current Job has exceeded its own backoff limit.
	failing bool
	// succeededAt is when the Job met its success criteria, or zero.
	succeededAt time.Time
	// interruptions holds the disruptions of needed pods that the Job has counted as succeeded.
	interruptions []*podFault
	// disruptedPodSucceeded is true if the Job has counted any disrupted pod as succeeded, even one that is not needed.
	disruptedPodSucceeded bool
	// ended is true once the TrainJob's status records that the attempt has ended.
	ended bool
}

// podFault describes a fault that was injected into a pod.
type podFault struct {
	kind string
	pod  *corev1.Pod
	at   time.Time
	// healthyAt is when the pod was last known to be healthy.
	healthyAt time.Time
	// visibleAt is when the stored pod first showed a disruption, and seenAt is when the current controller process
	// received such a version. Both can be zero.
	visibleAt, seenAt time.Time
	// replaced is true once a later pod with the same index has become ready. The fault then explains no further failures.
	replaced bool
}

func (f *podFault) isDisruption() bool { return slices.Contains(disruptions, f.kind) }

// isTrained reports whether the Job has met its success criteria with pods that have finished training.
func (a *attempt) isTrained() bool { return !a.succeededAt.IsZero() && len(a.interruptions) == 0 }

// onJobStarted records that a Job has been started or resumed, and returns its attempt.
func (c *checker) onJobStarted(job *batchv1.Job) *attempt {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	a := c.attempts[types.UID(job.Labels[jobset.JobSetUIDKey])]
	a.startedAt = time.Now()
	return a
}

// onJobSynced records the Job controller's conclusions. succeeded holds the pods that it has counted as succeeded.
func (c *checker) onJobSynced(job *batchv1.Job, succeeded map[int]*corev1.Pod) {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	a := c.attempts[types.UID(job.Labels[jobset.JobSetUIDKey])]
	a.failing = hasCondition(job, batchv1.JobFailureTarget)
	if !hasCondition(job, batchv1.JobSuccessCriteriaMet) && !a.isTrained() {
		a.succeededAt = time.Time{} // The Job may replace one whose success was only an interruption.
	}
	if a.succeededAt.IsZero() && hasCondition(job, batchv1.JobSuccessCriteriaMet) {
		a.succeededAt = time.Now()
	}
	a.disruptedPodSucceeded = slices.ContainsFunc(a.faults, func(f *podFault) bool {
		pod := succeeded[getIndex(f.pod)]
		return f.isDisruption() && pod != nil && pod.UID == f.pod.UID
	})
	a.interruptions = slices.DeleteFunc(slices.Clone(a.faults), func(f *podFault) bool {
		pod := succeeded[getIndex(f.pod)]
		return !f.isDisruption() || pod == nil || pod.UID != f.pod.UID || !isNeeded(job, getIndex(pod))
	})
}

func (c *checker) onFault(a *attempt, fault *podFault) {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	a.faults = append(a.faults, fault)
	a.history.faultyPods = append(a.history.faultyPods, fault.pod.Name)
	if c.faults[fault.pod.UID] == nil {
		c.faults[fault.pod.UID] = fault
	}
}

// recordPod updates the faults of an attempt after a write to one of its pods.
func (c *checker) recordPod(a *attempt, pod *corev1.Pod) {
	for _, f := range a.faults {
		switch {
		case f.pod.UID != pod.UID:
			f.replaced = f.replaced || (getIndex(f.pod) == getIndex(pod) && isReady(pod))
		case f.visibleAt.IsZero() && f.showsDisruption(pod):
			f.visibleAt = time.Now()
		}
	}
}

func (c *checker) hasFault(pod *corev1.Pod) bool {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	return c.faults[pod.UID] != nil
}

// showsDisruption reports whether a version of a pod is sufficient to recognize the fault. The end of the grace period
// resets deletionTimestamp, after which a deleted pod looks like one that was deleted after it had terminated.
func (f *podFault) showsDisruption(pod *corev1.Pod) bool {
	if f.kind == podDeleted {
		return ptr.Deref(pod.DeletionGracePeriodSeconds, 0) > 0
	}
	stopped := pod.DeletionTimestamp != nil || isTerminal(pod)
	return stopped && hasPodCondition(pod, corev1.DisruptionTarget, corev1.ConditionTrue)
}

// isObservable reports whether a decision must take a disruption into account: the current controller process has received
// it from a watch, or a live read would return it.
func (c *checker) isObservable(f *podFault) bool {
	pod := c.server.pod(c.server.objects[podKey(f.pod)])
	return isPastSyncWindow(f.seenAt) || (pod != nil && f.showsDisruption(pod) && isPastSyncWindow(f.visibleAt))
}

func getCountedFailures(job *trainer.TrainJob) int32 {
	return ptr.Deref(job.Status.Recovery, trainer.RecoveryStatus{}).CountedFailures
}

// checkAttemptStatus checks that a status update of a TrainJob with a backoffLimit ends at most one attempt, that this
// attempt has failed, and that the counters change only then.
func (c *checker) checkAttemptStatus(h *history, after *trainer.TrainJob) {
	before := h.job
	restarts := after.Status.Restarts - before.Status.Restarts
	counted := getCountedFailures(after) - getCountedFailures(before)
	exceeded := getOutcome(after) == backoffLimitExceeded && getOutcome(before) == ""
	number := before.Status.Restarts + 1
	a := h.attempts[number]

	switch {
	case restarts == 0 && counted == 0 && !exceeded:
		return
	case restarts < 0 || restarts > 1 || counted < 0 || counted > 1 || (restarts == 1) == exceeded:
		c.addViolationf("attempt %d is not counted once: restarts changed by %d and countedFailures by %d", number, restarts, counted)
		return
	case a == nil:
		c.addViolationf("attempt %d is not counted once: it was ended before its JobSet was created", number)
		return
	}
	a.ended = true

	failure := after.Status.LastFailure
	if failure == nil || failure.Attempt != number {
		c.addViolationf("attempt %d was ended with lastFailure %s", number, toJSON(failure))
		return
	}
	c.count("attempt ended: " + string(failure.Category))
	c.checkEnd(a, before)
	c.checkCounted(a, failure, counted == 1)
	limit := *getEffectiveLimits(after).BackoffLimit
	if exceeded != (counted == 1 && getCountedFailures(after) > limit) {
		c.addViolationf("TrainJob %s is %s/%s with %d counted failures and backoffLimit %d",
			after.Name, after.Status.State, after.Status.Reason, getCountedFailures(after), limit)
	}
}

// checkEnd checks that the controller may end an attempt of a TrainJob with a backoffLimit.
func (c *checker) checkEnd(a *attempt, job *trainer.TrainJob) {
	rendezvousFailed := c.elastic && slices.ContainsFunc(a.faults, func(f *podFault) bool {
		return getIndex(f.pod) == 0 && f.kind != podStoppedReporting && f.kind != podUnready
	})
	// A Job does not replace a pod that exits with code 0 when it is disrupted, so elastic training can run out of pods.
	lostRanks := c.elastic && a.disruptedPodSucceeded
	excludesNodes := job.Status.Recovery != nil && len(job.Status.Recovery.ExcludedNodes) > 0
	switch {
	case a.isTrained() && isPastSyncWindow(a.succeededAt):
		c.addViolationf("a successful attempt of TrainJob %s was ended", job.Name)
	case a.failing, len(a.interruptions) > 0, rendezvousFailed, lostRanks:
	case excludesNodes && time.Since(a.createdAt) > exclusionTimeout-time.Second && job.Status.Training == nil:
	default:
		c.checkStalled(a, job)
	}
}

// checkCounted checks that a failure counts toward backoffLimit if it should. If an attempt had faults of several
// types, the controller may choose.
func (c *checker) checkCounted(a *attempt, failure *trainer.Failure, counted bool) {
	if counted != (failure.Category == trainer.CategoryError || failure.Category == trainer.CategoryStall) {
		c.addViolationf("a failure of category %s has counted=%t", failure.Category, counted)
	}
	// excused is true if the controller knows of a fault that must not be counted.
	// forgotten is true if the Job has replaced a failed pod, after which a later event can be the cause.
	var disrupted, failed, excused, forgotten bool
	rejected := sets.New[int]()
	for _, f := range a.faults {
		switch {
		case f.isDisruption():
			disrupted = true
			excused = excused || (!f.replaced && c.isObservable(f))
		case f.kind == podRejected:
			rejected.Insert(getIndex(f.pod))
		default:
			failed = true
			forgotten = forgotten || f.replaced
		}
	}
	// A fault that every rank has points to the TrainJob rather than to a node.
	if job := a.history.job; rejected.Len() < int(ptr.Deref(job.Status.Resources.NumNodes, getNumNodes(job))) {
		excused = excused || slices.ContainsFunc(a.faults, func(f *podFault) bool { return f.kind == podRejected && !f.replaced })
	}
	scaled := a.history.scaledAt.After(a.history.job.CreationTimestamp.Add(time.Second)) && failure.Reason == trainer.FailureScaledDown
	switch {
	case counted && !failed && excused:
		c.addViolationf("a disruption or node fault was counted: %s", toJSON(failure))
	case counted && !failed && slices.ContainsFunc(a.faults, func(f *podFault) bool { return f.isDisruption() && !f.replaced }):
		c.count("unobserved disruption counted")
	case !counted && failed && !disrupted && rejected.Len() == 0 && !scaled && !forgotten:
		c.addViolationf("a failure of the training code was not counted: %s", toJSON(failure))
	}
}

// checkComplete checks that a TrainJob may be Complete.
func (c *checker) checkComplete(h *history, job *trainer.TrainJob) {
	if getEffectiveLimits(job).BackoffLimit == nil || job.DeletionTimestamp != nil {
		if !slices.ContainsFunc(h.allAttempts, func(a *attempt) bool { return !a.succeededAt.IsZero() }) {
			c.addViolationf("TrainJob %s is Complete, but no owned JobSet has succeeded", job.Name)
		}
		return
	}
	switch a := h.attempts[job.Status.Restarts+1]; {
	case a == nil || a.succeededAt.IsZero():
		c.addViolationf("TrainJob %s is Complete, but no owned JobSet has succeeded in the current attempt", job.Name)
	case a.isTrained():
		c.count("complete with backoffLimit")
	case slices.ContainsFunc(a.interruptions, c.isObservable) && c.server.objects[key{resource: jobs, name: job.Name}] != nil:
		// Only the Job shows that it has counted the pod as succeeded.
		c.addViolationf("TrainJob %s is Complete, but its training was interrupted", job.Name)
	default:
		c.count("unobserved interruption completed")
	}
}

// getAttemptNumber returns the attempt number of a JobSet, or 0 if it has none.
func getAttemptNumber(js *jobset.JobSet) int32 {
	number, _ := strconv.ParseInt(js.Labels[trainer.LabelAttempt], 10, 32) // Zero if the label is not set.
	return int32(number)
}

// checkNextAttempt checks a new JobSet against the TrainJob's stored status.
func (c *checker) checkNextAttempt(h *history, js *jobset.JobSet) {
	status := &h.job.Status
	if getAttemptNumber(js) == 0 && getEffectiveLimits(h.job).BackoffLimit == nil {
		return
	}
	if number := getAttemptNumber(js); number != status.Restarts+1 {
		c.addViolationf("JobSet %s was created for attempt %d, want %d", js.Name, number, status.Restarts+1)
	}
	recovery := ptr.Deref(status.Recovery, trainer.RecoveryStatus{})
	if next := recovery.NextAttemptTime; next != nil && time.Now().Before(next.Time) {
		c.addViolationf("JobSet %s was created %v before the end of the backoff", js.Name, time.Until(next.Time))
	}
	for _, node := range recovery.ExcludedNodes {
		c.count("node excluded")
		if !bytes.Contains(toJSON(getPodTemplate(&js.Spec).Spec.Affinity), toJSON(node.Name)) {
			c.addViolationf("JobSet %s does not exclude node %s", js.Name, node.Name)
		}
	}
	c.checkNoOverlap(h, "JobSet "+js.Name, js.UID)
}

// checkNoOverlap checks that all pods of a TrainJob's ended attempts are terminal, gone or lost when an object is created
// for another JobSet.
func (c *checker) checkNoOverlap(h *history, created string, jobSet types.UID) {
	for _, o := range c.server.listLocked(pods) {
		pod := c.server.pod(o)
		a := c.attempts[types.UID(pod.Labels[jobset.JobSetUIDKey])]
		switch {
		case a.history != h || !a.ended || a.jobSet == jobSet || isTerminal(pod):
		case pod.DeletionTimestamp != nil && time.Since(pod.DeletionTimestamp.Time) >= lostAfter:
			c.count("restarted despite a lost pod")
		default:
			c.addViolationf("attempts overlap: %s was created while pod %s can still run", created, pod.Name)
		}
	}
}
