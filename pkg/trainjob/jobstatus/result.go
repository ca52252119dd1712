package jobstatus

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/results"
)

// nextTrainerStatus returns status.trainerStatus with the result of training.
func nextTrainerStatus(observed Observed, next *trainer.TrainJobStatus, now metav1.Time) *trainer.TrainerStatus {
	// Pod 0 can succeed while another pod goes on to crash, so its result waits for the others. The
	// status changes then anyway, so the result needs no write of its own.
	confirmed := hasTrainerJobSucceeded(observed, next)
	if result := observed.Pods.Result; confirmed && result != nil {
		return results.WithResult(next.TrainerStatus, result, trainjob.JobSetAttempt(observed.JobSet), now)
	}
	// Training runs again, as after JobSet has restarted a pipeline, and replaces the model.
	if !confirmed && next.Training != nil {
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

// ResultWarning returns what the result lacks if a status update confirms training, and "" otherwise.
func ResultWarning(old, next *trainer.TrainJobStatus, observed Observed) string {
	if observed.Pods.Result == nil || hasTrainerJobSucceeded(observed, old) || !hasTrainerJobSucceeded(observed, next) {
		return ""
	}

	return observed.Pods.Result.Warning
}
