package status

import (
	"strings"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/metrics"
	"github.com/trainjob/controller/pkg/trainjob"
)

// refusals are the causes that speak of a job's snapshot. WaitingForRuntime is none:
// nothing was refused yet.
var refusals = map[string]metrics.Refusal{
	trainer.ReasonSnapshotConflict:            metrics.RefusalConflict,
	trainer.ReasonSnapshotTooLarge:            metrics.RefusalTooLarge,
	trainer.ReasonSnapshotInvalid:             metrics.RefusalInvalid,
	trainer.ReasonRuntimeInvalid:              metrics.RefusalRuntimeInvalid,
	trainer.ReasonTrainingRuntimeNotSupported: metrics.RefusalUnsupported,
	trainer.ReasonCreationFailed:              metrics.RefusalCreation,
}

// SnapshotRefusal returns the metric label of a cause that was just written to a job's status.
// It is false if the cause is not about the snapshot, or was in the status before that write.
func SnapshotRefusal(before *trainer.TrainJob, cause *trainjob.Cause) (metrics.Refusal, bool) {
	if cause == nil {
		return "", false
	}
	refusal, ok := refusals[cause.Reason]
	return refusal, ok && !RefusedFor(before, cause.Reason)
}

// RefusedFor says whether the job's status tells of the reason, as that of Pending or
// within the message of Suspended.
func RefusedFor(job *trainer.TrainJob, reason string) bool {
	status := &job.Status
	return status.Reason == reason ||
		(status.State == trainer.TrainJobSuspended && strings.Contains(status.Message, "Pending for "+reason+":"))
}
