package collector

import (
	"slices"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/results"
)

// maxReportDelay is the longest that a progress report is expected to take to reach the controller.
const maxReportDelay = 30 * time.Second

// changeFromTrainJob extracts the summary, state transition and progress from a TrainJob.
func changeFromTrainJob(job *trainer.TrainJob) history.Change {
	change := history.Change{UID: job.UID, TrainJob: job, Summary: history.NewSummary(job)}
	if current := timeline.CurrentTransition(job); !current.Time.IsZero() {
		change.Transitions = []history.Transition{current}
	}

	change.ProgressHistory = progressPoints(job)

	return change
}

// progressPoints returns a point for the latest report, and for each other time from which the status
// has a value. The store merges points by their keys, so a value that the status keeps is charted once.
func progressPoints(job *trainer.TrainJob) []history.ProgressPoint {
	status := &job.Status
	progress := status.TrainerStatus
	if progress == nil || progress.LastUpdatedTime.IsZero() {
		return nil
	}

	// The pod's clock sets the time of a report, and the controller's clock sets lastProgressTime.
	var delay time.Duration
	if received := status.LastProgressTime; received != nil {
		delay = received.Sub(progress.LastUpdatedTime.Time)
	}
	reportedAt := func(at time.Time, percentage *int32) history.ProgressPoint {
		if delay > maxReportDelay {
			return history.ProgressPoint{Time: at.Add(delay), ReportedTime: at, Percentage: percentage}
		}
		return history.ProgressPoint{Time: at, Percentage: percentage}
	}

	var points []history.ProgressPoint
	for _, metric := range results.Metrics(progress) {
		point := reportedAt(metric.ReportTime.Time, metric.ProgressPercentage)
		if results.IsResult(metric) {
			// A point is permanent, but the controller discards the result if the attempt fails. Until
			// then, the stored TrainJob has it.
			if !trainjob.IsFinished(job) {
				continue
			}
			point = history.ProgressPoint{Time: metric.ReportTime.Time}
		}
		point.Attempt = metric.Attempt
		point.Metrics = map[string]string{metric.Name: metric.Value}
		points = history.AddPoint(points, point)
	}
	points = history.AddPoint(points, reportedAt(progress.LastUpdatedTime.Time, progress.ProgressPercentage))
	slices.SortFunc(points, func(a, b history.ProgressPoint) int { return a.Time.Compare(b.Time) })

	return points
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
