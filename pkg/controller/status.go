package controller

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/metrics"
	"github.com/trainjob/controller/pkg/trainjob"
)

// Event reasons. Status reasons are also used as event reasons.
const (
	EventCompleted               = "Completed"
	EventFailed                  = "Failed"
	EventJobSetCreated           = "JobSetCreated"
	EventJobSetRecreated         = "JobSetRecreated"
	EventPatchNotApplied         = "PatchNotApplied"
	EventPodCreationFailed       = "PodCreationFailed"
	EventPodForceDeleted         = "PodForceDeleted"
	EventPodsBlocked             = "PodsBlocked"
	EventPreempted               = "Preempted"
	EventRestarted               = "Restarted"
	EventResumed                 = "Resumed"
	EventRuntimeSnapshotReplaced = "RuntimeSnapshotReplaced"
	EventScaled                  = "Scaled"
	EventScalingRejected         = "ScalingRejected"
	EventServiceConflict         = "ServiceConflict"
	EventSnapshotCreated         = "SnapshotCreated"
	EventStallCleared            = "StallCleared"
	EventStalled                 = "Stalled"
	EventTTLExpired              = "TTLExpired"
)

// blockerEvents maps each status.blockedBy kind to its event reason.
var blockerEvents = map[string]string{
	trainer.BlockerKindJobSet:  EventPodCreationFailed,
	trainer.BlockerKindJob:     EventPodCreationFailed,
	trainer.BlockerKindPod:     EventPodsBlocked,
	trainer.BlockerKindService: EventServiceConflict,
}

// WriteStatus patches the TrainJob's status and records events and metrics for the transition. next is the new status,
// computed from observed. WriteStatus reports whether the TrainJob was modified.
//
// It returns a Stale error if the TrainJob has changed since it was cached, so each transition
// is written and recorded only once, even across restarts and leader changes.
func (c *Config) WriteStatus(ctx context.Context, job *trainer.TrainJob, next *trainer.TrainJobStatus, observed trainjob.Observed) (bool, error) {
	patch, err := trainjob.StatusPatch(job, next)
	if err != nil || patch == nil {
		return false, err
	}
	updated, err := c.TrainerClient.TrainerV1alpha1().TrainJobs(job.Namespace).
		Patch(ctx, job.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	if err != nil {
		return false, fmt.Errorf("failed to update TrainJob status: %w", err)
	}
	if !trainjob.IsFinished(job) {
		c.recordEvents(job, next, observed)
		c.recordMetrics(job, next)
	}
	return updated.ResourceVersion != job.ResourceVersion, nil
}

func (c *Config) recordEvents(job *trainer.TrainJob, next *trainer.TrainJobStatus, observed trainjob.Observed) {
	old := &job.Status
	if old.RuntimeSnapshot != nil && old.RuntimeSnapshot.Digest != next.RuntimeSnapshot.Digest {
		c.Eventf(job, corev1.EventTypeWarning, EventRuntimeSnapshotReplaced,
			"Recreated deleted snapshot ConfigMap %q. The runtime has changed since the original snapshot was taken.",
			next.RuntimeSnapshot.Name)
	}
	if old.State == trainer.TrainJobSuspended && (next.State == trainer.TrainJobPending || next.State == trainer.TrainJobRunning) {
		c.Eventf(job, corev1.EventTypeNormal, EventResumed, "Resumed the TrainJob")
	}
	if next.Restarts > old.Restarts && !trainjob.HasForeignStatus(job) {
		c.Eventf(job, corev1.EventTypeWarning, EventRestarted, "%s", trainjob.RestartMessage(observed.JobSet, next.LastFailure))
	}
	switch stall := next.Stall; {
	case stall != nil && stall.DeadlineExceeded && (old.Stall == nil || !old.Stall.DeadlineExceeded):
		c.Metrics.ProgressDeadlineExceeded(stall.Reason)
		c.Eventf(job, corev1.EventTypeWarning, trainer.ReasonProgressDeadlineExceeded,
			"Progress deadline of %.0f seconds exceeded, stopping the current attempt. %s",
			trainjob.ProgressDeadline(job).Seconds(), stall.Message)
	case stall != nil && (old.Stall == nil || old.Stall.Reason != stall.Reason):
		c.Eventf(job, corev1.EventTypeWarning, EventStalled, "%s", stall.Message)
	case stall == nil && old.Stall != nil && !old.Stall.DeadlineExceeded && next.State == trainer.TrainJobRunning:
		c.Eventf(job, corev1.EventTypeNormal, EventStallCleared, "Training is no longer stalled")
	}
	// Pod names change with every restart, so ignore the pod name when comparing status.blockedBy.
	if o, was := next.BlockedBy, old.BlockedBy; o != nil &&
		(was == nil || was.Kind != o.Kind || (was.Name != o.Name && o.Kind != trainer.BlockerKindPod)) {
		c.Eventf(job, corev1.EventTypeWarning, blockerEvents[o.Kind], "%s", o.Message)
	}
	if e := next.Elastic; e != nil && e.Message != "" && (old.Elastic == nil || old.Elastic.Message != e.Message) {
		c.Eventf(job, corev1.EventTypeWarning, EventScalingRejected, "%s", e.Message)
	}
	if old.State != next.State {
		switch {
		case next.State == trainer.TrainJobSuspended:
			c.Eventf(job, corev1.EventTypeNormal, trainer.ReasonSuspended, "Suspended the TrainJob")
		case next.State == trainer.TrainJobComplete:
			c.Eventf(job, corev1.EventTypeNormal, EventCompleted, "%s", next.Message)
		case next.State == trainer.TrainJobFailed && observed.Failure != nil && observed.Failure.Reason == next.Reason:
			c.Eventf(job, corev1.EventTypeWarning, next.Reason, "%s", next.Message)
		case next.State == trainer.TrainJobFailed:
			c.Eventf(job, corev1.EventTypeWarning, EventFailed, "%s", next.Message)
		}
	}
	// Also warn for a suspended TrainJob, so that the problem can be fixed before Kueue admits the TrainJob.
	if blocked := observed.Blocked; blocked != nil && old.Message != next.Message && old.Message != blocked.Message &&
		(next.State == trainer.TrainJobPending || next.State == trainer.TrainJobSuspended) {
		c.Eventf(job, corev1.EventTypeWarning, blocked.Reason, "%s", blocked.Message)
	}
}

func (c *Config) recordMetrics(job *trainer.TrainJob, next *trainer.TrainJobStatus) {
	if trainjob.HasForeignStatus(job) {
		return // Transition times are unknown for a migrated TrainJob.
	}
	old := &job.Status
	// The creation timestamp has a resolution of one second.
	age := c.Clock.Now().Truncate(time.Second).Sub(job.CreationTimestamp.Time)
	queued := next.ResumeTime != nil || next.State == trainer.TrainJobSuspended
	if old.StartTime == nil && next.StartTime != nil {
		c.Metrics.TrainJobStarted(queued, age)
	}
	if old.FirstRunningTime == nil && next.FirstRunningTime != nil {
		c.Metrics.TrainJobRunning(queued, age)
	}
	switch {
	case next.State == old.State && next.Reason == old.Reason:
	case next.State == trainer.TrainJobComplete:
		c.Metrics.TrainJobFinished(metrics.OutcomeComplete, age)
	case next.State == trainer.TrainJobFailed:
		c.Metrics.TrainJobFinished(metrics.OutcomeFailed, age)
	case next.Reason == trainer.ReasonSnapshotInvalid:
		c.Metrics.SnapshotFailed(metrics.SnapshotFailureInvalid)
	}
}
