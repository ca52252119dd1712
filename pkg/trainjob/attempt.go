package trainjob

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// IsSameAttempt reports whether the observed JobSet is still running the attempt that is recorded in the status, even
// if that attempt is not ready yet. It returns false if the pods were replaced because of a restart, a suspension, or a
// recreated Job or JobSet.
func IsSameAttempt(status *trainer.TrainJobStatus, observed Observed) bool {
	js := observed.JobSet
	if js == nil || JobSetSuspended(js) {
		return false
	}
	if attempt := status.Attempt; attempt != nil {
		return attempt.Restarts == js.Status.Restarts && !attempt.ReadyTime.Time.Before(observed.Pods.Start)
	}
	return js.Status.Restarts <= status.Restarts
}

// nextAttempt returns the new status.attempt. The field is set when the trainer job becomes ready and cleared
// when it completes, so that time spent in initializers or later Jobs does not count as a stall.
func nextAttempt(observed Observed, next *trainer.TrainJobStatus, now metav1.Time) *trainer.Attempt {
	switch rjob, s := trainerJob(observed.JobSet, next); {
	case (next.State != trainer.TrainJobRunning && next.State != trainer.TrainJobPending) || s.Succeeded >= rjob.Replicas:
		return nil
	case next.Attempt == nil && next.State == trainer.TrainJobRunning && observed.Pods.Ready[rjob.Name] > 0:
		// The control plane's clock may be ahead of the local clock.
		return &trainer.Attempt{Restarts: observed.JobSet.Status.Restarts, ReadyTime: metav1.NewTime(LatestTime(now.Time, observed.Pods.Start))}
	}
	return next.Attempt
}

// TrainingFinished reports whether the training pods of the current attempt have succeeded. Their Job may still be
// waiting for another pod to terminate. Elastic training is complete once any rank succeeds.
func TrainingFinished(status *trainer.TrainJobStatus, observed Observed) bool {
	rjob, _ := trainerJob(observed.JobSet, status)
	succeeded := observed.Pods.Succeeded[rjob.Name]
	return succeeded > 0 && (status.Elastic != nil || succeeded >= rjob.Replicas*ptr.Deref(rjob.Template.Spec.Parallelism, 1))
}

// trainerJob returns the replicated job with the trainer step label and its status, or zero values. js may be nil.
func trainerJob(js *jobset.JobSet, status *trainer.TrainJobStatus) (rjob jobset.ReplicatedJob, s trainer.JobStatus) {
	if js != nil && TrainerIndex(js) >= 0 {
		rjob = js.Spec.ReplicatedJobs[TrainerIndex(js)]
	}
	if i := slices.IndexFunc(status.JobsStatus, func(s trainer.JobStatus) bool { return s.Name == rjob.Name }); i >= 0 {
		s = status.JobsStatus[i]
	}
	return rjob, s
}
