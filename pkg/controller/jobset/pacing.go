package jobset

import (
	"time"

	"k8s.io/apimachinery/pkg/api/equality"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob/jobstatus"
)

// This file decides when a status is written. status.go decides what it contains.

const (
	// statusUpdateInterval is the minimum time between status writes that change only counters or
	// messages.
	statusUpdateInterval = time.Second
	// errorStatusUpdateInterval is used instead of statusUpdateInterval for messages that include
	// an API error. Every write triggers a sync, so an error message that changes on every retry
	// would otherwise bypass the backoff.
	errorStatusUpdateInterval = 30 * time.Second
	// podWatchTimeout is how long a status write waits for the pod watch to catch up with the JobSet watch.
	podWatchTimeout = 5 * time.Second
)

// writeTiming specifies when to write a status.
type writeTiming int

const (
	writeNow writeTiming = iota
	writeLater
	// writeNothing means that the TrainJob already has the status.
	writeNothing
)

// whenToWrite decides whether to write a status now. With writeLater, it returns the delay, or zero
// if a watch event enqueues the TrainJob. podCacheWait is the result of trackPodCache.
func whenToWrite(o *observation, next *trainer.TrainJobStatus, podCacheWait time.Duration) (writeTiming, time.Duration) {
	if podCacheWait > 0 {
		return writeLater, podCacheWait
	}
	if equality.Semantic.DeepEqual(&o.job.Status, next) {
		return writeNothing, 0
	}
	if o.state.staleResourceVersion == o.job.ResourceVersion {
		return writeLater, 0 // The cache does not reflect the last write yet.
	}
	if wait := o.state.lastWrite.Add(writeInterval(&o.job.Status, next)).Sub(o.now); wait > 0 {
		return writeLater, min(wait, errorStatusUpdateInterval)
	}

	return writeNow, 0
}

// trackPodCache records when the pod cache becomes stale, and when it has caught up. It returns how
// much longer a status write waits for that cache, or zero.
func (c *Controller) trackPodCache(o *observation, isStale bool) time.Duration {
	deadline := o.state.podCacheDeadline
	if wasStale := !deadline.IsZero(); isStale != wasStale {
		deadline = time.Time{}
		if isStale {
			deadline = o.now.Add(podWatchTimeout)
		}
		c.state.Update(o.job, func(s *jobState) { s.podCacheDeadline = deadline })
	}

	return max(deadline.Sub(o.now), 0)
}

// writeInterval returns the minimum time between the last status write and this one.
func writeInterval(current, next *trainer.TrainJobStatus) time.Duration {
	if !changesOnlyDetails(current, next) {
		return 0
	}
	if jobstatus.HasActiveJobs(current) && !jobstatus.HasActiveJobs(next) {
		return 0 // Kueue does not release quota until no Jobs are active.
	}

	quotesError := next.Reason == trainer.ReasonCreationFailed || next.Reason == trainer.ReasonSuspensionFailed
	stillFails := quotesError && current.Reason == next.Reason
	scalingErrorChanged := isScalingRejected(current) && isScalingRejected(next) && *current.Elastic != *next.Elastic
	if stillFails || scalingErrorChanged {
		return errorStatusUpdateInterval
	}

	return statusUpdateInterval
}

// changesOnlyDetails reports whether two statuses differ only in counters, messages or the blocker.
func changesOnlyDetails(current, next *trainer.TrainJobStatus) bool {
	rest := *next
	rest.JobsStatus = current.JobsStatus
	rest.BlockedBy = current.BlockedBy
	rest.Message = current.Message
	rest.Conditions = current.Conditions

	if current.BlockedBy != nil || next.BlockedBy != nil {
		rest.Reason = current.Reason
	}
	if isScalingRejected(current) && isScalingRejected(next) {
		rest.Elastic = current.Elastic
	}

	return equality.Semantic.DeepEqual(current, &rest)
}

func isScalingRejected(status *trainer.TrainJobStatus) bool {
	return status.Elastic != nil && status.Elastic.Message != ""
}
