package history

import (
	"time"

	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/trainjob"
)

// States lists the values of Summary.State in lifecycle order.
var States = []trainer.TrainJobState{
	trainer.TrainJobPending, trainer.TrainJobSuspended, trainer.TrainJobRunning, inspect.StateStalled,
	trainer.TrainJobComplete, trainer.TrainJobFailed, inspect.StateDeleted,
}

// NewSummary returns the summary of a TrainJob that has not been deleted.
func NewSummary(job *trainer.TrainJob) Summary {
	status, current := &job.Status, inspect.CurrentTransition(job)
	s := Summary{
		UID:            job.UID,
		Namespace:      job.Namespace,
		Name:           job.Name,
		Runtime:        job.Spec.RuntimeRef.Name,
		State:          current.State,
		Reason:         current.Reason,
		Nodes:          ptr.Deref(status.Nodes, 0),
		GPUs:           int64(ptr.Deref(status.Nodes, 0)) * int64(status.GPUsPerNode),
		Restarts:       status.Restarts,
		Created:        job.CreationTimestamp.Time,
		LastUpdateTime: inspect.LastActivity(job),
	}
	if status.StartTime != nil {
		s.Started = status.StartTime.Time
	}
	s.Finished, _ = trainjob.FinishTime(job)
	queue, run := inspect.Durations(job, s.LastUpdateTime)
	s.QueueSeconds, s.RunSeconds = int64(queue.Seconds()), int64(run.Seconds())
	if status.TrainerStatus != nil {
		s.Progress = status.TrainerStatus.ProgressPercentage
	}
	return s
}

// AdvanceTo updates the queue time or run time of an active TrainJob to include the time spent in its current state.
func (s *Summary) AdvanceTo(now time.Time) {
	seconds := now.Unix() - s.LastUpdateTime.Unix()
	if seconds <= 0 || s.LastUpdateTime.IsZero() {
		return
	}
	switch s.State {
	case trainer.TrainJobPending, trainer.TrainJobSuspended:
		s.QueueSeconds += seconds
	case trainer.TrainJobRunning, inspect.StateStalled:
		s.RunSeconds += seconds
	default:
		return
	}
	s.LastUpdateTime = now
}

// MarkDeleted records the deletion of the TrainJob, after which its queue time and run time no longer increase.
func (s *Summary) MarkDeleted(now time.Time, reason DeletionReason) {
	s.Deleted, s.DeletionReason = now, reason
	if reason != DeletionReasonUnknown { // Otherwise the TrainJob may have been deleted long ago.
		s.AdvanceTo(now)
	}
	if s.Finished.IsZero() {
		s.State, s.Reason = inspect.StateDeleted, ""
	}
}
