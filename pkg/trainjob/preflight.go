package trainjob

import (
	"fmt"
	"strings"

	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/preflight/report"
)

// JobSet Failed condition reasons that can result from a failed preflight check. These constants
// are not exported by the JobSet API package.
const (
	jobSetFailedByPolicy = "FailJobSetFailurePolicyAction"
	jobSetMaxRestarts    = "ReachedMaxRestarts"
)

// MaxReschedules is the highest status.preflight.reschedules of a TrainJob that may continue. The preflight binary
// stops sooner, but only if it receives the count, and reschedules do not count toward maxRestarts.
const MaxReschedules = 5

// StoppedByPreflight reports whether the TrainJob failed because of a preflight result that its JobSet does not act on.
func StoppedByPreflight(job *trainer.TrainJob) bool {
	status := &job.Status
	return (tooManyReschedules(status.Preflight) || hasFatalElasticPreflight(status)) && FailedWithReason(job, status.Preflight.Reason)
}

// hasFatalElasticPreflight reports whether a check stopped an elastic TrainJob. Its Job would only replace the failed pod.
func hasFatalElasticPreflight(status *trainer.TrainJobStatus) bool {
	return status.Elastic != nil && status.Preflight != nil && status.Preflight.Outcome == string(report.Fatal)
}

func tooManyReschedules(result *trainer.PreflightStatus) bool {
	return result != nil && result.Reschedules > MaxReschedules
}

// preflightPending reports whether the JobSet may have failed because of a preflight check whose report
// has not been observed yet.
func preflightPending(js *jobset.JobSet, result *trainer.PreflightStatus) bool {
	if !preflightMayHaveFailed(js) || failedByPreflight(js, result) {
		return false
	}
	passed := result != nil && result.Attempt == js.Status.Restarts
	return !passed || JobSetFinishedCondition(js).Reason != jobSetMaxRestarts
}

// failedByPreflight reports whether a check in the last attempt caused the JobSet to fail.
func failedByPreflight(js *jobset.JobSet, result *trainer.PreflightStatus) bool {
	return preflightMayHaveFailed(js) && result != nil && result.Attempt == js.Status.Restarts &&
		report.Outcome(result.Outcome).Worse(report.Warning)
}

func preflightMayHaveFailed(js *jobset.JobSet) bool {
	end := JobSetFinishedCondition(js)
	return end != nil && js.Labels[trainer.LabelPreflight] != "" && (end.Reason == jobSetFailedByPolicy || end.Reason == jobSetMaxRestarts)
}

func preflightMessage(result *trainer.PreflightStatus) string {
	if len(result.Nodes) == 0 {
		return "Preflight failed: " + result.Message
	}
	return fmt.Sprintf("Preflight failed on node %s: %s", strings.Join(result.Nodes, ", "), result.Message)
}
