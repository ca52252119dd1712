package jobstatus

import (
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/recovery"
	"github.com/trainjob/controller/pkg/util/textutil"
)

// applyDecision updates the restart count, the last failure, the stall and status.recovery.
func applyDecision(next *trainer.TrainJobStatus, observed Observed) {
	js := observed.JobSet
	decision := observed.Decision
	if js != nil {
		next.Restarts = max(next.Restarts, trainjob.JobSetAttempt(js)-1)
	}
	if decision.LastFailure != nil || decision.ClearsFailure {
		next.LastFailure = decision.LastFailure
	}

	restartCanceled := decision.Action == recovery.ActionRestart && observed.Failure != nil
	if decision.Recovery != nil && !restartCanceled {
		next.Recovery = decision.Recovery.DeepCopy()
	}
	if decision.Action == recovery.ActionRestart && !restartCanceled {
		next.Restarts = trainjob.JobSetAttempt(js)
	}

	if !trainjob.IsSameAttempt(next, js, observed.Pods) {
		next.Training = nil
	}
	if next.Training != nil {
		next.Training.Stall = decision.Stall
	}
}

// settleRecovery updates the parts of status.recovery that depend on the new state.
func settleRecovery(next *trainer.TrainJobStatus, js *jobset.JobSet, now metav1.Time) {
	recoveryStatus := next.Recovery
	if recoveryStatus == nil {
		return
	}

	if next.Training != nil {
		recoveryStatus.PreflightRescheduled = false
	}
	if next.CompletionTime != nil {
		recoveryStatus.CurrentAttempt = trainer.CurrentAttemptStatus{}
	}

	nextAttemptStarted := js != nil && !trainjob.AttemptEnded(next, js)
	switch {
	case nextAttemptStarted, next.CompletionTime != nil:
		recoveryStatus.NextAttemptTime = nil
	case next.State == trainer.TrainJobSuspended && now.Before(recoveryStatus.NextAttemptTime):
		// A resumed TrainJob may hold quota, so it starts without waiting for the rest of the backoff.
		recoveryStatus.NextAttemptTime = &now
	}
}

// RestartMessage describes the latest restart and its cause, or returns "" if there was none. js may be nil.
func RestartMessage(status *trainer.TrainJobStatus, js *jobset.JobSet) string {
	if status.Recovery != nil && trainjob.HasBackoffLimit(status) {
		return controllerRestartMessage(status)
	}
	if js == nil || js.Status.Restarts == 0 {
		return ""
	}

	restarts := js.Status.Restarts
	message := fmt.Sprintf("Restarting after a failure (attempt %d)", restarts+1)
	if restarts > 1 {
		message = fmt.Sprintf("Restarting after %d failures (attempt %d)", restarts, restarts+1)
	}

	if f := status.LastFailure; f != nil && f.Attempt == restarts {
		return textutil.JoinSentences(trainjob.DescribeFailure(f), message)
	}

	c := meta.FindStatusCondition(js.Status.Conditions, string(jobset.JobSetRestarting))
	if c != nil && c.Status == metav1.ConditionTrue {
		return message + ": " + c.Message
	}

	return message
}

// categoryNouns describes the failure categories other than an error in restart messages.
var categoryNouns = map[trainer.FailureCategory]string{
	trainer.CategoryDisruption:          "a disruption",
	trainer.CategorySuspectedDisruption: "a suspected disruption",
	trainer.CategoryNodeFault:           "a node fault",
	trainer.CategoryPreflight:           "a failed preflight check",
	trainer.CategoryUnschedulable:       "a scheduling timeout",
	trainer.CategoryStall:               "a stall",
}

func controllerRestartMessage(status *trainer.TrainJobStatus) string {
	f := status.LastFailure
	if f == nil || f.Attempt != status.Restarts {
		return ""
	}

	noun, found := categoryNouns[f.Category]
	if !found {
		noun = "a failure"
	}

	counts := fmt.Sprintf("attempt %d", status.Restarts+1)
	if limit := *status.Lifecycle.BackoffLimit; limit > 0 {
		counts += fmt.Sprintf(", %d of %d retries used", status.Recovery.CountedFailures, limit)
	}

	return fmt.Sprintf("%s. Restarting after %s (%s)", trainjob.DescribeFailure(f), noun, counts)
}

// restartingMessage returns the status message between two attempts.
func restartingMessage(observed Observed, next *trainer.TrainJobStatus, now time.Time) string {
	waiting := "Waiting for the previous pods to terminate"
	if at := trainjob.NextAttemptTime(next); at != nil && at.After(now) {
		waiting = "Backing off until " + at.UTC().Format(time.RFC3339)
	}
	return textutil.JoinSentences(RestartMessage(next, observed.JobSet), waiting)
}
