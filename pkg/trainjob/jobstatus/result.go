package jobstatus

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/results"
)

// nextTrainerStatus returns status.trainerStatus with the result of training. It stores a result at
// once, because pod 0 can be removed, and the controller can restart, long before the other pods finish.
func nextTrainerStatus(observed Observed, next *trainer.TrainJobStatus, now metav1.Time) *trainer.TrainerStatus {
	js := observed.JobSet
	if js == nil || trainjob.OmitsTraining(js) {
		return next.TrainerStatus
	}

	// Pod 0 can succeed while another pod or an evaluator goes on to crash. If only a later step such as
	// an upload fails, the model stays.
	confirmed := hasTrainerJobSucceeded(observed, next)
	hasFailed := next.State == trainer.TrainJobFailed || trainjob.AttemptEnded(next, js)
	rjob, _ := trainerJob(js, next)
	keepsModel := confirmed && trainjob.IncludesTraining(js, []string{rjob.Name})
	if hasFailed && !keepsModel {
		return results.WithResult(next.TrainerStatus, nil, 0, now)
	}

	attempt := trainjob.JobSetAttempt(js)
	if result := observed.Pods.Result; result != nil {
		return results.WithResult(next.TrainerStatus, result, attempt, now)
	}

	// Training runs again and replaces the model, as after a resume, or after JobSet has restarted a pipeline.
	isOutdated := slices.ContainsFunc(results.Metrics(next.TrainerStatus), func(metric trainer.Metric) bool {
		return results.IsResult(metric) && metric.Attempt < attempt
	})
	trainsAgain := observed.Pods.PodZeroReady && !confirmed
	if isOutdated || trainsAgain {
		return results.WithResult(next.TrainerStatus, nil, 0, now)
	}

	return next.TrainerStatus
}

// hasTrainerJobSucceeded reports whether a status shows for certain that the trainer job of the observed JobSet
// has succeeded. Unlike trainjob.IsTrainingConfirmed, it needs no later step.
func hasTrainerJobSucceeded(observed Observed, status *trainer.TrainJobStatus) bool {
	js := observed.JobSet
	rjob, jobs := trainerJob(js, status)
	switch {
	case status.State == trainer.TrainJobComplete:
		return true
	case rjob.Name == "":
		return false
	case trainjob.UsesRecovery(js):
		return slices.Contains(trainjob.RecordedSteps(status, js), rjob.Name)
	}

	return jobs.Succeeded >= rjob.Replicas && !observed.Pods.Interrupted.Has(rjob.Name)
}

// ConfirmedResult returns the result of training if a status update confirms that training has
// succeeded. Otherwise, it returns an empty result.
func ConfirmedResult(old, next *trainer.TrainJobStatus, observed Observed) results.Result {
	if observed.Pods.Result == nil || hasTrainerJobSucceeded(observed, old) || !hasTrainerJobSucceeded(observed, next) {
		return results.Result{}
	}

	return *observed.Pods.Result
}
