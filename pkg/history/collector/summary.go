package collector

import (
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/trainjob"
)

// maxReportDelay is the longest that a progress report is expected to take to reach the controller.
const maxReportDelay = 30 * time.Second

// changeFromTrainJob extracts the summary, state transition and progress from a TrainJob.
func changeFromTrainJob(job *trainer.TrainJob) history.Change {
	status := &job.Status
	change := history.Change{UID: job.UID, TrainJob: job, Summary: history.NewSummary(job)}
	if current := timeline.CurrentTransition(job); !current.Time.IsZero() {
		change.Transitions = []history.Transition{current}
	}

	if progress := status.TrainerStatus; progress != nil && !progress.LastUpdatedTime.IsZero() {
		point := history.ProgressPoint{Time: progress.LastUpdatedTime.Time, Percentage: progress.ProgressPercentage}
		// The pod's clock sets the time of a report, and the controller's clock sets lastProgressTime.
		if received := status.LastProgressTime; received != nil && received.Sub(point.Time) > maxReportDelay {
			point.ReportedTime = point.Time
			point.Time = received.Time
		}

		for _, m := range progress.Metrics {
			if point.Metrics == nil {
				point.Metrics = map[string]string{}
			}
			point.Metrics[m.Name] = m.Value
		}
		change.ProgressHistory = []history.ProgressPoint{point}
	}

	return change
}

// clockSkew is the maximum tolerated clock skew between the history server and the controller.
const clockSkew = 5 * time.Second

// deletionReason infers why a TrainJob was deleted. Watch events do not identify who deleted an
// object, so any deletion after the TTL expired is attributed to the TTL.
func deletionReason(job *trainer.TrainJob, now time.Time) history.DeletionReason {
	if trainjob.TTLExpired(job, now.Add(clockSkew)) {
		return history.DeletionReasonTTLExpired
	}
	return history.DeletionReasonRequested
}
