package model

import (
	"slices"
	"strconv"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

const (
	// lostAfter is how long after its grace period a pod that has not terminated is lost.
	lostAfter = 30 * time.Second
	// nodeLostAfter is how long after its node was marked as not ready a pod that is being deleted is lost.
	nodeLostAfter = time.Minute
	// exclusionTimeout is how long pods can be unschedulable before the controller stops excluding nodes.
	exclusionTimeout = 10 * time.Minute
)

// attempt records what really happened to the pods of one JobSet, regardless of what the controller has observed.
type attempt struct {
	history   *history
	jobSet    types.UID
	createdAt time.Time
	// number is the number of the attempt, or 0 without a backoffLimit.
	number int32
	// followsRunning is true if an earlier attempt was Running.
	followsRunning bool
	// training is the latest run of the training code.
	training *training
	// startedAt is when the Job was last started or resumed.
	startedAt time.Time
	faults    []*podFault
	// failing is true if the current Job has exceeded its own backoff limit.
	failing bool
	// failedByPolicyAt is when the current Job failed through its FailJob rule, or zero.
	failedByPolicyAt time.Time
	// succeededAt is when the Job met its success criteria, or zero.
	succeededAt time.Time
	// interruptions holds the disruptions of needed pods that the Job has counted as succeeded.
	interruptions []*podFault
	// disruptedPodSucceeded is true if the Job has counted any disrupted pod as succeeded, even one that is not needed.
	disruptedPodSucceeded bool
	// ended is true once the TrainJob's status records that the attempt has ended.
	ended bool
}

// isTrained reports whether the Job has met its success criteria with pods that have finished training.
func (a *attempt) isTrained() bool { return !a.succeededAt.IsZero() && len(a.interruptions) == 0 }

// hasSucceeded reports whether the attempt has been trained for so long that every live read shows it.
func (a *attempt) hasSucceeded() bool { return a.isTrained() && isPastSyncWindow(a.succeededAt) }

// onJobStarted records that a Job has been started or resumed, and links the training to its attempt.
func (c *checker) onJobStarted(job *batchv1.Job, t *training) {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	a := c.attempts[types.UID(job.Labels[jobset.JobSetUIDKey])]
	a.startedAt = time.Now()
	a.training = t
	t.attempt = a
}

// onJobSynced records the Job controller's conclusions. succeeded holds the pods that it has counted as succeeded.
func (c *checker) onJobSynced(job *batchv1.Job, succeeded map[int]*corev1.Pod) {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	a := c.attempts[types.UID(job.Labels[jobset.JobSetUIDKey])]
	a.failing = hasCondition(job, batchv1.JobFailureTarget)
	if getFailureReason(job) != batchv1.JobReasonPodFailurePolicy {
		a.failedByPolicyAt = time.Time{}
	} else if a.failedByPolicyAt.IsZero() {
		a.failedByPolicyAt = time.Now()
	}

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

func getCountedFailures(job *trainer.TrainJob) int32 {
	return ptr.Deref(job.Status.Recovery, trainer.RecoveryStatus{}).CountedFailures
}

// hasNoRetries reports whether a counted failure has failed a TrainJob.
func hasNoRetries(job *trainer.TrainJob) bool {
	return getOutcome(job) == backoffLimitExceeded || getOutcome(job) == failedByPolicy
}

// checkAttemptStatus checks that a status update of a TrainJob with a backoffLimit ends at most one attempt, that this
// attempt has failed, and that the counters change only then.
func (c *checker) checkAttemptStatus(h *history, after *trainer.TrainJob) {
	before := h.job
	restarts := after.Status.Restarts - before.Status.Restarts
	counted := getCountedFailures(after) - getCountedFailures(before)
	exceeded := hasNoRetries(after) && !hasNoRetries(before)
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
	c.checkCause(a, failure)
	c.checkMisleadingCause(a, failure)
	c.checkCounted(h, after)
	c.checkRetry(a, after)
	c.checkNodes(h, after)
	c.checkBackoff(h, after)
	c.checkBoundedAttempts(a, after)
}

// checkEnd checks that the controller may end an attempt of a TrainJob with a backoffLimit.
func (c *checker) checkEnd(a *attempt, job *trainer.TrainJob) {
	rendezvousFailed := c.elastic && slices.ContainsFunc(a.faults, func(f *podFault) bool {
		return getIndex(f.pod) == 0 && f.stopsPod()
	})

	// A Job does not replace a pod that exits with code 0 when it is disrupted, so elastic training can run out of pods.
	lostRanks := c.elastic && a.disruptedPodSucceeded
	excludesNodes := job.Status.Recovery != nil && len(job.Status.Recovery.ExcludedNodes) > 0
	switch {
	case a.hasSucceeded():
		c.addViolationf("a successful attempt of TrainJob %s was ended", job.Name)
	case a.failing, len(a.interruptions) > 0, rendezvousFailed, lostRanks:
	case excludesNodes && time.Since(a.createdAt) > exclusionTimeout-time.Second && job.Status.Training == nil:
	default:
		c.checkStalled(a, job)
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

	excluded, avoided := getUnwantedNodes(&getPodTemplate(&js.Spec).Spec)
	wantExcluded, wantAvoided := getRecordedNodes(h.job)
	if !slices.Equal(excluded, wantExcluded) || !slices.Equal(avoided, wantAvoided) {
		c.addViolationf("JobSet %s excludes %v and avoids %v, want %v and %v", js.Name, excluded, avoided, wantExcluded, wantAvoided)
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
		case isLost(pod) && time.Since(pod.DeletionTimestamp.Time) < lostAfter:
			c.count("restarted without waiting for the grace period")
		case isLost(pod):
			c.count("restarted despite a lost pod")
		default:
			c.addViolationf("attempts overlap: %s was created while pod %s can still run", created, pod.Name)
		}
	}
}
