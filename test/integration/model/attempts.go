package model

import (
	"maps"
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
	// maxAvoidedNodes is the number of nodes that a TrainJob avoids.
	maxAvoidedNodes = 3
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
	// training is the latest run of the training code.
	training *training
	// startedAt is when the Job was last started or resumed.
	startedAt time.Time
	faults    []*podFault
	// peerErrors maps the name of each healthy pod that has exited because another rank was gone to its index.
	peerErrors map[string]int
	// relisted is true if the controller has listed the pods after a fault. A list does not show the order of their changes.
	relisted bool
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
	// counted is true if that write has counted it toward backoffLimit.
	counted bool
}

// isTrained reports whether the Job has met its success criteria with pods that have finished training.
func (a *attempt) isTrained() bool { return !a.succeededAt.IsZero() && len(a.interruptions) == 0 }

// hasSucceeded reports whether the attempt has been trained for so long that every live read shows it. The success of a Job
// that has lost a needed pod proves nothing to the controller, which may then repeat the attempt.
func (c *checker) hasSucceeded(a *attempt) bool {
	return a.isTrained() && !c.hasLostNeededPod(a) && isPastSyncWindow(a.succeededAt)
}

// hasLostNeededPod reports whether a pod that the Job needs was disrupted, or the host of an elastic rendezvous has failed.
func (c *checker) hasLostNeededPod(a *attempt) bool {
	if !c.elastic {
		return slices.ContainsFunc(a.faults, (*podFault).isDisruption)
	}

	hostFailed := slices.ContainsFunc(a.faults, func(f *podFault) bool { return getIndex(f.pod) == 0 && f.stopsPod() })

	return hostFailed || slices.Contains(slices.Collect(maps.Values(a.peerErrors)), 0)
}

func (a *attempt) hasPeerError(pod string) bool {
	_, found := a.peerErrors[pod]
	return found
}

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

// checkAttemptStatus checks a status update of a TrainJob with a backoffLimit.
func (c *checker) checkAttemptStatus(h *history, after *trainer.TrainJob) {
	a := c.checkCountedOnce(h, after)
	if a == nil {
		return
	}

	c.count("attempt ended: " + string(after.Status.LastFailure.Category))
	c.checkEnd(a, h.job)
	c.checkCorrectProgram(a, after)
	c.checkFailingProgram(a, after)
	c.checkRetry(a, after)
	c.checkExcludedNodes(h, after)
}

// checkEnd checks that the controller does not end a healthy or successful attempt.
func (c *checker) checkEnd(a *attempt, job *trainer.TrainJob) {
	// A Job does not replace a pod that exits with code 0 when it is disrupted, so elastic training can run out of pods.
	lostRanks := c.elastic && a.disruptedPodSucceeded
	excluded, _ := getRecordedNodes(job)
	switch {
	case c.hasSucceeded(a):
		c.addViolationf("a successful attempt of TrainJob %s was ended", job.Name)
	case a.failing, c.hasLostNeededPod(a), lostRanks:
	case len(excluded) > 0 && time.Since(a.createdAt) > exclusionTimeout-time.Second && job.Status.Training == nil:
	default:
		c.checkStalled(a, job)
	}
}

// checkExcludedNodes checks that only a node with real faults in two attempts is excluded.
func (c *checker) checkExcludedNodes(h *history, job *trainer.TrainJob) {
	excluded, avoided := getRecordedNodes(job)
	if len(avoided) > 0 {
		c.count("node avoided")
	}

	for _, node := range excluded {
		c.count("node excluded")
		affected := filter(h.allAttempts, func(a *attempt) bool {
			return slices.ContainsFunc(a.faults, func(f *podFault) bool {
				return f.is(nodeFaults...) && f.pod.Spec.NodeName == node
			})
		})
		if len(affected) < 2 {
			c.addViolationf("node %s is excluded after faults in %d attempts", node, len(affected))
		}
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
