package recovery

import (
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/pkg/trainjob"
)

const (
	// stableAfter is how long an attempt must run to reset the backoff and the number of node faults.
	stableAfter = 10 * time.Minute
	// initialBackoff and maxBackoff bound the delay after the second and later short attempts.
	initialBackoff = 10 * time.Second
	maxBackoff     = 5 * time.Minute
	// maxUncountedNodeFaults limits the restarts of a TrainJob that fails in the same way on every node.
	maxUncountedNodeFaults = 16
	// maxExcludedNodes is the API's limit for status.recovery.excludedNodes.
	maxExcludedNodes = 64
)

// restartOrFail decides what follows an attempt that has ended.
func (a *attempt) restartOrFail(end *ending) trainjob.Decision {
	cause := end.cause
	if cause == nil {
		cause = a.causeOfEnding(nil)
	}
	recovery := a.recoveryStatus()
	decision := trainjob.Decision{Action: trainjob.ActionRestart, LastFailure: cause, Recovery: recovery}
	if ready := a.status.Training; ready != nil && cause.Time.Sub(ready.ReadyTime.Time) >= stableAfter {
		recovery.ShortAttempts = 0
		recovery.NodeFaults = 0
	} else if needsBackoff(cause) {
		recovery.ShortAttempts++
	}

	counted := false
	switch cause.Category {
	case trainer.CategoryDisruption:
	case trainer.CategoryUnschedulable:
		recovery.ExcludedNodes = nil
	case trainer.CategoryNodeFault:
		recovery.ExcludedNodes = a.excludeFaultyNodes(recovery.ExcludedNodes)
		recovery.NodeFaults++
		counted = recovery.NodeFaults > maxUncountedNodeFaults
	case trainer.CategoryPreflight:
		// If the checks have passed before, the problem may be temporary, and one result must not fail the TrainJob.
		passedBefore := a.status.FirstRunningTime != nil
		deservesRestart := passedBefore || ptr.Deref(cause.ExitCode, 0) == report.ExitReschedule
		switch {
		case deservesRestart && !recovery.PreflightRescheduled:
			recovery.PreflightRescheduled = true
		case passedBefore:
			counted = true
		default:
			return fail(decision, cause.Reason, "The TrainJob was stopped by a preflight check")
		}
	default:
		counted = true
	}

	if counted {
		recovery.CountedFailures++
		if limit := *trainjob.Limits(a.Job).BackoffLimit; recovery.CountedFailures > limit {
			return fail(decision, trainer.ReasonBackoffLimitExceeded, fmt.Sprintf("The TrainJob has exceeded its backoffLimit of %d", limit))
		}
	}
	recovery.NextAttemptTime = new(a.timestamp())
	if needsBackoff(cause) {
		recovery.NextAttemptTime = new(metav1.NewTime(a.timestamp().Add(backoff(recovery.ShortAttempts))))
	}
	return decision
}

// fail turns a decision into one that fails the TrainJob.
func fail(decision trainjob.Decision, reason, explanation string) trainjob.Decision {
	decision.Action = trainjob.ActionFail
	decision.Reason = reason
	decision.Message = trainjob.FailureMessage(decision.LastFailure, explanation)
	return decision
}

// needsBackoff reports whether a failure is likely to repeat if the next attempt starts immediately.
func needsBackoff(cause *trainer.Failure) bool {
	return cause.Category != trainer.CategoryDisruption && cause.Category != trainer.CategoryUnschedulable
}

// backoff returns the delay after the given number of consecutive short attempts: 0s, 10s, 20s, 40s and so on.
func backoff(shortAttempts int32) time.Duration {
	if shortAttempts <= 1 {
		return 0
	}
	const maxDoublings = 10 // This exceeds maxBackoff, and avoids an overflow.
	return min(initialBackoff<<min(shortAttempts-2, maxDoublings), maxBackoff)
}

// excludeFaultyNodes adds the nodes that had a fault in this attempt. If the list is full, it drops the oldest entries.
func (a *attempt) excludeFaultyNodes(excluded []trainer.ExcludedNode) []trainer.ExcludedNode {
	for _, f := range a.currentFailures() {
		known := slices.ContainsFunc(excluded, func(node trainer.ExcludedNode) bool { return node.Name == f.Node })
		if f.Category == trainer.CategoryNodeFault && f.Node != "" && !known {
			excluded = append(excluded, trainer.ExcludedNode{Name: f.Node, Reason: f.Reason})
			excluded = excluded[max(len(excluded)-maxExcludedNodes, 0):]
		}
	}
	return excluded
}

// enforceProgressDeadline ends an attempt that has been stalled for progressDeadlineSeconds.
func (a *attempt) enforceProgressDeadline(s *stall) trainjob.Decision {
	// Only a recent failure explains the stall. A container that crashed and was restarted long ago does not.
	a.failures = filter(a.failures, func(f *trainer.Failure) bool { return s.status.Since.Sub(f.Time.Time) < recentFailureWindow })
	cause := a.causeOfEnding(s.cause)

	var decision trainjob.Decision
	if a.restartable {
		decision = a.restartOrFail(&ending{cause: cause})
	} else {
		decision = fail(trainjob.Decision{LastFailure: cause}, trainer.ReasonProgressDeadlineExceeded,
			fmt.Sprintf("Training was stalled for %.0f seconds (progressDeadlineSeconds)", trainjob.ProgressDeadline(a.Job).Seconds()))
	}
	decision.Stall = s.status
	return decision
}
