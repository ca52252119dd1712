package trainjob

import (
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// TimeSpent returns status.timeSpent, including the time spent so far in the current state. It returns nil if
// the field is not set, as is the case for a TrainJob with an external runtime.
func TimeSpent(status *trainer.TrainJobStatus, now time.Time) *trainer.TimeSpent {
	spent := status.TimeSpent.DeepCopy()
	if spent == nil || status.CompletionTime != nil {
		return spent
	}

	seconds := max(now.Unix()-spent.LastUpdateTime.Unix(), 0)
	switch {
	case status.GetStall() != nil:
		spent.StalledSeconds += seconds
	case status.State == trainer.TrainJobRunning && !status.Initializing, SuspensionFailed(status):
		spent.RunningSeconds += seconds
	case status.State == trainer.TrainJobSuspended:
		spent.SuspendedSeconds += seconds
	case IsRestarting(status):
		spent.RestartingSeconds += seconds
	default:
		spent.PendingSeconds += seconds
	}
	spent.LastUpdateTime.Time = time.Unix(spent.LastUpdateTime.Unix()+seconds, 0)

	return spent
}

// SuspensionFailed reports whether a TrainJob is Suspended although its pods could not be stopped.
func SuspensionFailed(status *trainer.TrainJobStatus) bool {
	return status.State == trainer.TrainJobSuspended && status.Reason == trainer.ReasonSuspensionFailed
}

// IsRestarting reports whether a TrainJob is Pending or initializing because of a failure, rather
// than because it was created or resumed.
func IsRestarting(status *trainer.TrainJobStatus) bool {
	f := status.LastFailure
	starting := status.State == trainer.TrainJobPending || status.Initializing

	return starting && f != nil && !f.FailureTime.Before(status.ResumeTime)
}
