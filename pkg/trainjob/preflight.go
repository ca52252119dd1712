package trainjob

import (
	"fmt"
	"strings"

	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/preflight/report"
)

// Possible reasons for the JobSet's Failed condition after a preflight failure. These constants are not exported
// by the JobSet API package.
const (
	jobSetReasonFailurePolicy = "FailJobSetFailurePolicyAction"
	jobSetReasonMaxRestarts   = "ReachedMaxRestarts"
)

// MaxReschedules is the limit for status.preflight.reschedules. A TrainJob that exceeds it fails. This is a
// safeguard, because reschedules do not count toward maxRestarts, and the preflight binary can enforce its own,
// stricter limit only if it can read the count.
const MaxReschedules = 5

// StoppedByPreflight reports whether the controller failed the TrainJob because of a preflight result that the JobSet's
// failure policy does not handle.
func StoppedByPreflight(job *trainer.TrainJob) bool {
	status := &job.Status
	return (exceedsRescheduleLimit(status.Preflight) || isElasticWithFatalPreflightResult(status)) &&
		FailedWithReason(job, status.Preflight.Reason)
}

// isElasticWithFatalPreflightResult reports whether an elastic TrainJob has a fatal preflight result. The controller must fail
// such a TrainJob, because its Job would keep replacing the failed pod.
func isElasticWithFatalPreflightResult(status *trainer.TrainJobStatus) bool {
	return status.Elastic != nil && status.Preflight != nil && status.Preflight.Outcome == string(report.Fatal)
}

func exceedsRescheduleLimit(result *trainer.PreflightStatus) bool {
	return result != nil && result.Reschedules > MaxReschedules
}

// isPreflightReportPending reports whether the JobSet may have failed because of a preflight check, but the report has
// not been observed yet.
func isPreflightReportPending(js *jobset.JobSet, result *trainer.PreflightStatus) bool {
	if !preflightMayHaveFailed(js) || isPreflightFailure(js, result) {
		return false
	}
	passed := result != nil && result.Attempt == js.Status.Restarts
	return !passed || JobSetFinishedCondition(js).Reason != jobSetReasonMaxRestarts
}

// isPreflightFailure reports whether a preflight check in the last attempt caused the JobSet to fail.
func isPreflightFailure(js *jobset.JobSet, result *trainer.PreflightStatus) bool {
	return preflightMayHaveFailed(js) && result != nil && result.Attempt == js.Status.Restarts &&
		report.Outcome(result.Outcome).WorseThan(report.Warning)
}

func preflightMayHaveFailed(js *jobset.JobSet) bool {
	end := JobSetFinishedCondition(js)
	return end != nil && js.Labels[trainer.LabelPreflight] != "" &&
		(end.Reason == jobSetReasonFailurePolicy || end.Reason == jobSetReasonMaxRestarts)
}

func preflightMessage(result *trainer.PreflightStatus) string {
	if len(result.Nodes) == 0 {
		return "Preflight failed: " + result.Message
	}
	return fmt.Sprintf("Preflight failed on node %s: %s", strings.Join(result.Nodes, ", "), result.Message)
}
