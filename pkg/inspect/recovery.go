package inspect

import (
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
)

// TimeSpent is status.timeSpent, including the time in the current state.
type TimeSpent trainer.TimeSpent

// String lists the nonzero values, for example "45s pending, 3h running".
func (t *TimeSpent) String() string {
	var parts []string
	states := []string{"suspended", "pending", "running", "stalled"}
	for i, seconds := range []int64{t.SuspendedSeconds, t.PendingSeconds, t.RunningSeconds, t.StalledSeconds} {
		if seconds > 0 {
			parts = append(parts, duration.HumanDuration(secondsToDuration(seconds))+" "+states[i])
		}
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
