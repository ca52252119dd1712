package model

import (
	"fmt"
	"slices"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// The checks in this file apply to the status update that ends an attempt. They take its root cause as given.

const (
	// maxSuspicions is the number of suspected disruptions that are not counted.
	maxSuspicions = 16
	// maxAvoidedNodes is the number of nodes that a TrainJob avoids.
	maxAvoidedNodes = 3
)

// backoffSeconds lists the delays after consecutive short attempts. The last one repeats.
var backoffSeconds = []time.Duration{0, 10, 20, 40, 80, 160, 300}

func isDisruptionCategory(category trainer.FailureCategory) bool {
	return category == trainer.CategoryDisruption || category == trainer.CategorySuspectedDisruption
}

// checkCounted checks whether the root cause counts toward backoffLimit. No run has enough node faults for them to count.
func (c *checker) checkCounted(h *history, after *trainer.TrainJob) {
	cause := after.Status.LastFailure
	want := blamesCode(cause)
	if cause.Category == trainer.CategorySuspectedDisruption {
		c.count("suspected: " + cause.Reason)
		h.suspicions++
		want = h.suspicions > maxSuspicions
	}

	if counted := getCountedFailures(after) > getCountedFailures(h.job); counted != want {
		c.addViolationf("a failure of category %s has counted=%t", cause.Category, counted)
	}
}

// checkRetry checks that the TrainJob fails if a counted failure exceeds the limit or matches a FailJob rule, and only then.
func (c *checker) checkRetry(a *attempt, after *trainer.TrainJob) {
	failures := getCountedFailures(after)
	limit := *getEffectiveLimits(after).BackoffLimit
	got := getOutcome(after)

	var want string
	switch {
	case failures == getCountedFailures(a.history.job):
	case isPastSyncWindow(a.failedByPolicyAt), got == failedByPolicy && !a.failedByPolicyAt.IsZero():
		want = failedByPolicy
	case failures > limit:
		want = backoffLimitExceeded
	}

	if got != want {
		c.addViolationf("TrainJob %s has outcome %q with %d counted failures and backoffLimit %d, want %q",
			after.Name, got, failures, limit, want)
	}
}

// checkBoundedAttempts checks that once real disruptions stop, a TrainJob fails after a bounded number of attempts, however
// slowly its pods terminate. A broken program keeps the simulation running for as long as it is restarted.
func (c *checker) checkBoundedAttempts(a *attempt, after *trainer.TrainJob) {
	h := a.history
	disturbed := slices.ContainsFunc(a.faults, func(f *podFault) bool { return !f.isCodeError() && !f.is(podOverdue) })
	if disturbed || len(a.faults) == 0 {
		h.undisturbedAttempts = 0
		return
	}
	if after.Status.LastFailure.Reason == trainer.FailurePodNotStarted && h.suspicions <= maxSuspicions {
		return // checkCause has verified that the pod had not started.
	}
	h.undisturbedAttempts++

	// Without the hook, the exception could be the consequence of the slow pod.
	retries := int(*getEffectiveLimits(after).BackoffLimit)
	if c.slowPods && !c.workerHook {
		retries += maxSuspicions
	}

	switch {
	case !c.brokenProgram:
	case hasNoRetries(after):
		c.count(fmt.Sprintf("broken program failed: slowPods=%t workerHook=%t", c.slowPods, c.workerHook))
	case h.undisturbedAttempts > retries:
		c.addViolationf("a broken program was restarted %d times without a disruption, want at most %d", h.undisturbedAttempts, retries)
	}
}

// checkNodes checks the changes to the avoided and excluded nodes.
func (c *checker) checkNodes(h *history, after *trainer.TrainJob) {
	cause := after.Status.LastFailure
	excluded, avoided := getRecordedNodes(after)
	wantExcluded, wantAvoided := getRecordedNodes(h.job)

	switch {
	case cause.Category == trainer.CategoryNodeFault:
		c.checkFaultyNodes(h, after)
		return
	case cause.Category == trainer.CategoryUnschedulable:
		h.blamedNodes.Clear()
		wantExcluded = nil
		wantAvoided = avoided
	case cause.Category != trainer.CategoryDisruption && cause.Reason != trainer.FailurePeerFailed && cause.Node != "":
		c.count("node avoided")
		wantAvoided = append(filter(wantAvoided, func(node string) bool { return node != cause.Node }), cause.Node)
		wantAvoided = wantAvoided[max(len(wantAvoided)-maxAvoidedNodes, 0):]
	}

	if !slices.Equal(excluded, wantExcluded) || !slices.Equal(avoided, wantAvoided) {
		c.addViolationf("TrainJob %s excludes %v and avoids %v, want %v and %v", after.Name, excluded, avoided, wantExcluded, wantAvoided)
	}
}

// checkFaultyNodes checks that a node is avoided after one fault, and excluded after faults in two attempts.
func (c *checker) checkFaultyNodes(h *history, after *trainer.TrainJob) {
	excluded, avoided := getRecordedNodes(after)
	blamed := after.Status.LastFailure.Node
	switch {
	case slices.Contains(excluded, blamed):
		c.count("node excluded")
	case h.blamedNodes.Has(blamed):
		c.addViolationf("node %s is not excluded after its second fault", blamed)
	case !slices.Contains(avoided, blamed):
		c.addViolationf("node %s is not avoided after its fault", blamed)
	}
	h.blamedNodes.Insert(blamed)

	for _, node := range excluded {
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

// checkBackoff checks the time of the next attempt.
func (c *checker) checkBackoff(h *history, after *trainer.TrainJob) {
	cause := after.Status.LastFailure
	var ran time.Duration
	if training := h.job.Status.Training; training != nil {
		ran = cause.Time.Sub(training.ReadyTime.Time)
	}

	var want time.Duration
	switch {
	case ran >= 10*time.Minute:
		h.shortAttempts = 0
	case ran >= time.Minute && isDisruptionCategory(cause.Category), cause.Category == trainer.CategoryUnschedulable:
	default:
		want = backoffSeconds[min(h.shortAttempts, len(backoffSeconds)-1)] * time.Second
		h.shortAttempts++
	}

	// A suspension ends the backoff, and timestamps are rounded down to a second.
	if after.Status.State != trainer.TrainJobPending {
		return
	}
	if got := time.Until(after.Status.Recovery.NextAttemptTime.Time); got > want || got < want-maxSyncDuration-time.Second {
		c.addViolationf("TrainJob %s has a backoff of %v after %d short attempts, want %v", after.Name, got, h.shortAttempts, want)
	}
}
