package inspect

import (
	"fmt"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
)

// TimeSpent holds status.timeSpent and the GPU usage in GPU-hours.
type TimeSpent struct {
	trainer.TimeSpent `json:",inline"`
	GPUHours          float64 `json:"gpuHours,omitempty"`
}

// GetTimeSpent returns the time that a TrainJob has spent in each state as of now, or nil if it is not recorded.
func GetTimeSpent(job *trainer.TrainJob, now time.Time) *TimeSpent {
	spent := trainjob.TimeSpent(&job.Status, now)
	if spent == nil {
		return nil
	}
	return &TimeSpent{TimeSpent: *spent, GPUHours: float64(spent.GPUSeconds) / 3600}
}

// String lists the nonzero values, for example "45s pending, 3h running, 24.00 GPU-hours".
func (t *TimeSpent) String() string {
	var parts []string
	states := []string{"suspended", "pending", "running", "stalled"}
	for i, seconds := range []int64{t.SuspendedSeconds, t.PendingSeconds, t.RunningSeconds, t.StalledSeconds} {
		if seconds > 0 {
			parts = append(parts, duration.HumanDuration(secondsToDuration(seconds))+" "+states[i])
		}
	}
	if t.GPUHours > 0 {
		parts = append(parts, fmt.Sprintf("%.2f GPU-hours", t.GPUHours))
	}
	return strings.Join(parts, ", ")
}

// FailureSummary returns a one-line summary of LastFailure, excluding its message. LastFailure must not be nil.
func (s *Status) FailureSummary() string {
	return fmt.Sprintf("Attempt %d (%s): %s", s.LastFailure.Attempt, s.LastFailure.Category, summarizeFailure(*s.LastFailure))
}

// summarizeFailure describes a failure without its message, which can have many lines.
func summarizeFailure(f trainer.Failure) string {
	if f.Pod == "" {
		return "failed with reason " + f.Reason
	}
	f.Message = ""
	return trainjob.DescribeFailure(&f)
}

// NextAttemptTime returns the earliest time at which the next attempt starts. It returns nil unless the TrainJob is
// waiting for that attempt: one that was suspended or failed between two attempts is not.
func (s *Status) NextAttemptTime() *metav1.Time {
	if s.State != trainer.TrainJobPending {
		return nil
	}
	return s.Recovery.NextAttemptTime
}
