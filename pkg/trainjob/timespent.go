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
	case status.State == trainer.TrainJobRunning:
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

// IsRestarting reports whether a TrainJob is Pending because of a failure, rather than because it was created or resumed.
func IsRestarting(status *trainer.TrainJobStatus) bool {
	f := status.LastFailure
	return status.State == trainer.TrainJobPending && f != nil && !f.Time.Before(status.ResumeTime)
}

// NextTimeSpent returns the new status.timeSpent. To avoid extra writes, the value changes only together with the state,
// the stall or the last failure.
func NextTimeSpent(job *trainer.TrainJob, next *trainer.TrainJobStatus, now time.Time) *trainer.TimeSpent {
	current := &job.Status
	if UsesExternalRuntime(job) {
		return nil // The runtime's controller changes the state without updating the totals.
	}

	if current.TimeSpent == nil {
		// The time before the first status is attributed to its state. Only a migrated TrainJob is known to have been running.
		first := *next
		if first.State == trainer.TrainJobRunning && !HasForeignStatus(job) {
			first.State = trainer.TrainJobPending
		}
		first.TimeSpent = &trainer.TimeSpent{LastUpdateTime: job.CreationTimestamp}

		return TimeSpent(&first, now)
	}

	stallBegins := current.GetStall() == nil && next.GetStall() != nil
	stallEnds := current.GetStall() != nil && next.GetStall() == nil
	// If the pods have been ready, the failure is what made the TrainJob Pending, even if it was noticed later.
	failsBeforeReady := IsRestarting(next) && !IsRestarting(current) && current.Training == nil

	if reportsNewHang(current, next) {
		current = new(*current)
		current.TimeSpent = timeSpentWithHang(current, next.LastFailure.StallStartTime.Time, now)
	}

	switch {
	case stallBegins:
		return TimeSpent(current, next.GetStall().Since.Time) // A stall is reported some time after it begins.
	case current.State != next.State, stallEnds, failsBeforeReady:
		return TimeSpent(current, now)
	}

	return current.TimeSpent.DeepCopy()
}

// reportsNewHang reports whether next is the first status with a hang of the running attempt. Every pod reports the same hang.
func reportsNewHang(current, next *trainer.TrainJobStatus) bool {
	hang := next.LastFailure
	if hang == nil || hang.StallStartTime == nil {
		return false
	}
	if current.Training == nil || current.Training.Attempt != hang.Attempt {
		return false
	}

	previous := current.LastFailure

	return previous == nil || previous.StallStartTime == nil || previous.Time.Before(hang.StallStartTime)
}

// timeSpentWithHang returns status.timeSpent with the running time since start counted as stalled. The controller learns
// of a hang only when a pod exits.
func timeSpentWithHang(status *trainer.TrainJobStatus, start, now time.Time) *trainer.TimeSpent {
	// Find the latest period that has been counted as running.
	spent := status.TimeSpent.DeepCopy()
	from := status.Training.ReadyTime.Time
	until := status.TimeSpent.LastUpdateTime.Time
	if status.State == trainer.TrainJobRunning && status.GetStall() == nil {
		from = until
		until = now
		spent = TimeSpent(status, now)
	}

	hung := until.Unix() - LatestTime(start, from).Unix()
	hung = min(max(hung, 0), spent.RunningSeconds)
	spent.RunningSeconds -= hung
	spent.StalledSeconds += hung

	return spent
}
