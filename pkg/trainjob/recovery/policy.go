package recovery

import (
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

const (
	// stableAfter is how long an attempt must run to reset the backoff and the number of node faults.
	stableAfter = 10 * time.Minute
	// disruptionLoopThreshold is how long an attempt must run for a disruption to skip the backoff.
	disruptionLoopThreshold = time.Minute
	// initialBackoff and maxBackoff bound the delay after the second and later short attempts.
	initialBackoff = 10 * time.Second
	maxBackoff     = 5 * time.Minute
	// maxUncounted limits the node faults and the suspected disruptions that are not counted, because the TrainJob itself
	// may cause them.
	maxUncounted = 16
	// maxAvoidedNodes and maxExcludedNodes are the API's limits. The latter also applies to status.recovery.faultyNodes.
	maxAvoidedNodes  = 3
	maxExcludedNodes = 64
)

// outcome is the effect of a root cause on the TrainJob's retries.
type outcome int

const (
	notCounted outcome = iota
	counted
	stoppedByPreflight
)

// actionRule handles one kind of root cause.
type actionRule struct {
	matches func(cause *trainer.Failure) bool
	// apply updates the counters and nodes in the decision, whose LastFailure is the root cause.
	apply func(*attempt, *trainjob.Decision) outcome
}

// actionRules determine what follows a root cause. The first matching rule applies.
var actionRules = []actionRule{
	{matches: isDisruption, apply: (*attempt).handleDisruption},
	{matches: isSuspectedDisruption, apply: (*attempt).handleSuspectedDisruption},
	{matches: isNodeFault, apply: (*attempt).handleNodeFault},
	{matches: isPreflightResult, apply: (*attempt).handlePreflightResult},
	{matches: isSchedulingTimeout, apply: (*attempt).handleSchedulingTimeout},
	{matches: isPeerError, apply: (*attempt).handlePeerError},
	{matches: isOtherError, apply: (*attempt).handleError},
}

func (*attempt) handleDisruption(*trainjob.Decision) outcome { return notCounted }

func (*attempt) handleSuspectedDisruption(d *trainjob.Decision) outcome {
	avoidNode(d.Recovery, d.LastFailure.Node, d.LastFailure.Reason)

	d.Recovery.SuspectedDisruptions++
	if d.Recovery.SuspectedDisruptions > maxUncounted {
		return counted
	}

	return notCounted
}

// handleNodeFault excludes a node only on strong evidence, because an exclusion can leave the pods unschedulable.
func (a *attempt) handleNodeFault(d *trainjob.Decision) outcome {
	recovery := d.Recovery
	d.NodeFaults = a.faultsByNode()
	for _, fault := range d.NodeFaults {
		if isFoundByPreflight(fault) || slices.Contains(recovery.FaultyNodes, fault.Node) {
			excludeNode(recovery, fault.Node, fault.Reason)
			continue
		}

		avoidNode(recovery, fault.Node, fault.Reason)
		recovery.FaultyNodes = appendBounded(recovery.FaultyNodes, fault.Node, maxExcludedNodes)
	}

	recovery.NodeFaults++
	if recovery.NodeFaults > maxUncounted {
		return counted
	}

	return notCounted
}

// handlePreflightResult reschedules once or stops, as KEP-3416 specifies.
func (a *attempt) handlePreflightResult(d *trainjob.Decision) outcome {
	cause := d.LastFailure
	if !isPeerError(cause) {
		avoidNode(d.Recovery, cause.Node, cause.Reason)
	}

	// If the checks have passed before, the problem may be temporary, and one result must not fail the TrainJob.
	passedBefore := a.status.FirstRunningTime != nil
	deservesRestart := passedBefore || ptr.Deref(cause.ExitCode, 0) == report.ExitReschedule
	switch {
	case deservesRestart && !d.Recovery.PreflightRescheduled:
		d.Recovery.PreflightRescheduled = true
		return notCounted
	case passedBefore:
		return counted
	}

	return stoppedByPreflight
}

// handleSchedulingTimeout turns the exclusions into preferences.
func (*attempt) handleSchedulingTimeout(d *trainjob.Decision) outcome {
	for _, node := range d.Recovery.ExcludedNodes {
		avoidNode(d.Recovery, node.Name, node.Reason)
	}
	d.Recovery.ExcludedNodes = nil

	return notCounted
}

// handlePeerError avoids no node, because the pod that reports a peer error is a healthy one.
func (*attempt) handlePeerError(*trainjob.Decision) outcome { return counted }

func (*attempt) handleError(d *trainjob.Decision) outcome {
	avoidNode(d.Recovery, d.LastFailure.Node, d.LastFailure.Reason)

	return counted
}

func isPreflightResult(f *trainer.Failure) bool { return f.Category == trainer.CategoryPreflight }

func isSchedulingTimeout(f *trainer.Failure) bool {
	return f.Category == trainer.CategoryUnschedulable
}

func isFoundByPreflight(fault *trainer.Failure) bool {
	return fault.Container == trainer.ContainerPreflight && fault.Reason != podinfo.ReasonPreflightStartError
}

// restartOrFail decides what follows an attempt that has ended.
func (a *attempt) restartOrFail(d diagnosis) trainjob.Decision {
	var suspects []*trainer.Failure
	d.cause, suspects = a.findCauseInLogs(d.cause)

	recovery := a.recoveryStatus()
	recovery.OtherFailures = nil
	recovery.PodReplacedTime = nil
	decision := trainjob.Decision{
		Action:       trainjob.ActionRestart,
		LastFailure:  d.cause,
		ExcusedError: d.excused,
		Suspects:     suspects,
		Recovery:     recovery,
	}

	var delay time.Duration
	switch ran := a.runningTime(d.cause); {
	case ran >= stableAfter:
		recovery.ShortAttempts = 0
		recovery.NodeFaults = 0
	case needsBackoff(d.cause, ran):
		recovery.ShortAttempts++
		delay = backoff(recovery.ShortAttempts)
	}

	i := slices.IndexFunc(actionRules, func(rule actionRule) bool { return rule.matches(d.cause) })
	result := actionRules[i].apply(a, &decision)
	if result == stoppedByPreflight {
		return fail(decision, d.cause.Reason, "The TrainJob was stopped by a preflight check")
	}

	if result == counted {
		decision.Counted = true
		recovery.CountedFailures++

		if job := a.jobFailedByPolicy(); job != nil {
			return fail(decision, trainer.ReasonPodFailurePolicy,
				fmt.Sprintf("The failure is not retried, because it matches a FailJob rule in the podFailurePolicy of Job %q", job.Name))
		}
		if limit := *trainjob.Limits(a.Job).BackoffLimit; recovery.CountedFailures > limit {
			return fail(decision, trainer.ReasonBackoffLimitExceeded, fmt.Sprintf("The TrainJob has exceeded its backoffLimit of %d", limit))
		}
	}

	recovery.NextAttemptTime = new(metav1.NewTime(a.timestamp().Add(delay)))

	return decision
}

// jobFailedByPolicy returns a Job that has failed through a podFailurePolicy rule with the action FailJob, or nil.
func (a *attempt) jobFailedByPolicy() *podinfo.Job {
	return first(a.jobs, func(job *podinfo.Job) bool { return job.FailureReason == batchv1.JobReasonPodFailurePolicy })
}

// fail turns a decision into one that fails the TrainJob.
func fail(decision trainjob.Decision, reason, explanation string) trainjob.Decision {
	decision.Action = trainjob.ActionFail
	decision.Reason = reason
	decision.Message = trainjob.FailureMessage(decision.LastFailure, explanation)

	return decision
}

// runningTime returns how long the attempt was Running before its root cause.
func (a *attempt) runningTime(cause *trainer.Failure) time.Duration {
	if a.status.Training == nil {
		return 0
	}

	return cause.Time.Sub(a.status.Training.ReadyTime.Time)
}

// needsBackoff reports whether a failure is likely to repeat if the next attempt starts immediately.
func needsBackoff(cause *trainer.Failure, ran time.Duration) bool {
	if isEvent(cause) {
		return ran < disruptionLoopThreshold
	}

	return !isSchedulingTimeout(cause)
}

// backoff returns the delay after the given number of consecutive short attempts: 0s, 10s, 20s, 40s and so on.
func backoff(shortAttempts int32) time.Duration {
	if shortAttempts <= 1 {
		return 0
	}

	const maxDoublings = 10 // This exceeds maxBackoff, and avoids an overflow.

	return min(initialBackoff<<min(shortAttempts-2, maxDoublings), maxBackoff)
}

// faultsByNode returns the first fault of each node in this attempt, for as many nodes as the status can hold.
func (a *attempt) faultsByNode() []*trainer.Failure {
	var faults []*trainer.Failure
	seen := sets.New[string]()
	for _, f := range filter(a.withoutSharedFaults(a.currentFailures()), isNodeFault) {
		if f.Node != "" && !seen.Has(f.Node) && len(faults) < maxExcludedNodes {
			faults = append(faults, f)
			seen.Insert(f.Node)
		}
	}

	return faults
}

// avoidNode makes a node the latest avoided node. It does nothing if name is empty.
func avoidNode(recovery *trainer.RecoveryStatus, name, reason string) {
	if name == "" {
		return
	}

	others := filter(recovery.AvoidedNodes, func(node trainer.AvoidedNode) bool { return node.Name != name })
	recovery.AvoidedNodes = appendBounded(others, trainer.AvoidedNode{Name: name, Reason: reason}, maxAvoidedNodes)
}

// excludeNode makes a node the latest excluded node, and removes it from the other lists.
func excludeNode(recovery *trainer.RecoveryStatus, name, reason string) {
	recovery.AvoidedNodes = filter(recovery.AvoidedNodes, func(node trainer.AvoidedNode) bool { return node.Name != name })
	recovery.FaultyNodes = filter(recovery.FaultyNodes, func(node string) bool { return node != name })

	others := filter(recovery.ExcludedNodes, func(node trainer.ExcludedNode) bool { return node.Name != name })
	recovery.ExcludedNodes = appendBounded(others, trainer.ExcludedNode{Name: name, Reason: reason}, maxExcludedNodes)
}

// appendBounded appends an item, and drops the oldest items that exceed the limit.
func appendBounded[T any](items []T, item T, limit int) []T {
	items = append(items, item)
	return items[max(len(items)-limit, 0):]
}

// enforceProgressDeadline ends an attempt that has been stalled for progressDeadlineSeconds.
func (a *attempt) enforceProgressDeadline(s *stall) trainjob.Decision {
	// A stall has its cause in a recent failure, or in a disrupted pod that is still missing. A container that crashed and was
	// restarted long ago does not explain it.
	a.failures = filter(a.failures, func(f *trainer.Failure) bool {
		stillMissing := isDisruption(f) && s.status.Reason == trainer.StallPodsNotReady
		return stillMissing || s.status.Since.Sub(exitTime(f)) < recentFailureWindow
	})
	d := a.diagnoseEnding(s.cause)

	var decision trainjob.Decision
	if a.restartable {
		decision = a.restartOrFail(d)
	} else {
		decision = fail(trainjob.Decision{LastFailure: d.cause}, trainer.ReasonProgressDeadlineExceeded,
			fmt.Sprintf("Training was stalled for %.0f seconds (progressDeadlineSeconds)", trainjob.ProgressDeadline(a.Job).Seconds()))
	}
	decision.Stall = s.status

	return decision
}
