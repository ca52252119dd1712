package model

import (
	"reflect"
	"slices"
	"strings"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
)

// This file contains the invariants of a TrainJob's status.

// checkStatus validates an update to a TrainJob's status.
func (c *checker) checkStatus(h *history, after *trainer.TrainJob) {
	before := h.job
	if problem := harness.StatusViolation(after); problem != "" {
		c.addViolationf("inconsistent status: %s", problem)
	}

	c.recordLateSuccesses(before, after)
	c.checkNoFalsePositive(h, after)
	c.checkRecordedOnce(before, after)
	c.checkRecordedSteps(h, after)
	c.checkFirstRunningTime(h, after)
	c.checkSucceededJobs(h, after)

	// The runtime's defaults are applied only once, when the first snapshot is recorded.
	wantLimits := getEffectiveLimits(before)
	if snapshot := after.Status.RuntimeSnapshot; snapshot != nil {
		revision, own := h.snapshots[snapshot.UID]
		if !own {
			c.addViolationf("TrainJob %s references snapshot %s, which it does not own", after.Name, snapshot.UID)
		}
		if before.Status.RuntimeSnapshot == nil {
			wantLimits = specLimits(before, c.runPolicies[revision])
			if h.attempts[0] != nil && getEffectiveLimits(after).BackoffLimit == nil {
				wantLimits.BackoffLimit = before.Spec.BackoffLimit // A JobSet was built from an earlier snapshot without a limit.
			}
		}
	}
	if got := getEffectiveLimits(after); !reflect.DeepEqual(got, wantLimits) {
		c.addViolationf("TrainJob %s has status.lifecycle %s, want %s", after.Name, toJSON(got), toJSON(wantLimits))
	}

	if wantLimits.BackoffLimit != nil {
		c.checkAttemptStatus(h, after)
	} else if getCountedFailures(after) > 0 || after.Status.Reason == trainer.ReasonRestarting {
		c.addViolationf("TrainJob %s has no backoffLimit, but is %s with %s", after.Name, after.Status.Reason, toJSON(after.Status.Recovery))
	}

	c.checkOutcome(h, after, wantLimits)
}

// checkSucceededJobs checks that status.jobsStatus is never ahead of JobSet with a success, because Kueue would release quota.
func (c *checker) checkSucceededJobs(h *history, after *trainer.TrainJob) {
	for _, s := range after.Status.JobsStatus {
		isOmitted := slices.ContainsFunc(h.allAttempts, func(a *attempt) bool { return !a.includes(s.Name) })
		// A finished TrainJob needs no quota, and counts each recorded step once. checkRecordedSteps checks that record.
		steps, _ := splitFinishedSteps(after)
		isFinal := after.Status.CompletionTime != nil && slices.Contains(steps, s.Name) && s.Succeeded == 1
		if s.Succeeded > 0 && !h.succeededJobs.Has(s.Name) && !isOmitted && !isFinal {
			c.addViolationf("TrainJob %s reports replicated job %s as succeeded before any JobSet has", after.Name, s.Name)
		}
	}
}

// checkOutcome validates a change of the terminal condition.
func (c *checker) checkOutcome(h *history, after *trainer.TrainJob, limits trainer.LifecycleLimits) {
	before := h.job
	restartable := c.hasBackoffLimit(after) && after.DeletionTimestamp == nil

	switch outcome := getOutcome(after); {
	case outcome == getOutcome(before):
	case getOutcome(before) != "":
		c.addViolationf("the terminal condition of TrainJob %s changed from %s to %q", after.Name, getOutcome(before), outcome)
	case after.Status.State == trainer.TrainJobComplete:
		c.checkComplete(h, after)
	case outcome == backoffLimitExceeded && restartable:
		c.count("backoffLimit exceeded")
	case outcome == failedByPolicy && restartable:
		c.count("failed by podFailurePolicy")
	case outcome == progressDeadlineExceeded && !restartable && len(h.allAttempts) > 0:
		c.count("progress deadline exceeded")
		c.checkStalled(h.allAttempts[len(h.allAttempts)-1], before)
	case outcome == failedByInterruption && !restartable:
		c.count("failed after an interruption")
		if !slices.ContainsFunc(h.allAttempts, func(a *attempt) bool { return len(a.interruptions()) > 0 }) {
			c.addViolationf("TrainJob %s is %s, but no Job has counted an interrupted pod as succeeded", after.Name, outcome)
		}
	case outcome != deadlineExceeded:
		if restartable || !slices.Contains(h.jobSetReasons, strings.TrimPrefix(outcome, "Failed/")) {
			c.addViolationf("TrainJob %s is %s, but no owned JobSet finished with that reason", after.Name, outcome)
		}
	default:
		c.checkDeadlineExceeded(before, limits)
	}
}

// checkDeadlineExceeded checks that a TrainJob may fail with DeadlineExceeded.
func (c *checker) checkDeadlineExceeded(job *trainer.TrainJob, limits trainer.LifecycleLimits) {
	if job.Spec.ActiveDeadlineSeconds == nil {
		c.count("runPolicy deadline exceeded")
	}
	if deadline := getDeadline(job, limits); deadline.IsZero() || time.Now().Before(deadline) {
		c.addViolationf("TrainJob %s failed before its deadline", job.Name)
	}

	js := c.server.jobSet(c.getChild(jobSets, job))
	if js == nil {
		return
	}

	a := c.attempts[js.UID]
	if c.hasSucceeded(a) && js.DeletionTimestamp == nil && !a.ended {
		c.addViolationf("TrainJob %s failed with DeadlineExceeded after its training had succeeded", job.Name)
	}

	if c.mustAwaitReport(a, getDeadline(job, limits)) && js.DeletionTimestamp == nil {
		c.addViolationf("TrainJob %s failed with DeadlineExceeded while only the report of its success was missing", job.Name)
	}

	// With a backoffLimit, a finished JobSet does not always finish the TrainJob.
	restartable := limits.BackoffLimit != nil && a.number > 0 && job.DeletionTimestamp == nil
	mayRestart := !a.isFinished() || a.anyRun(c.hasLostNeededPod)
	if restartable && mayRestart {
		return
	}

	// The TrainJob was deleted during the backoff, and has already recorded a restart.
	if a.ended {
		return
	}

	// The condition's timestamp is rounded down to a second.
	if terminal := terminalCondition(js); terminal != nil && isPastSyncWindow(terminal.LastTransitionTime.Add(time.Second)) {
		c.addViolationf("TrainJob %s failed with DeadlineExceeded after its JobSet had finished", job.Name)
	}
}
