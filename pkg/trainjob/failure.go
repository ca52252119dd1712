package trainjob

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// PodCacheIsStale reports whether the JobSet status contains a change that is not yet reflected in the pod cache.
// Writing the status in that case would either require a second update to set status.attempt, or permanently omit the
// cause from a failed TrainJob's message.
func PodCacheIsStale(job *trainer.TrainJob, next *trainer.TrainJobStatus, observed Observed) bool {
	js, end := observed.JobSet, JobSetFinishedCondition(observed.JobSet)
	if end == nil && next.State == trainer.TrainJobRunning && next.Attempt == nil && next.Restarts == job.Status.Restarts {
		rjob, s := trainerJob(js, next)
		return s.Ready > 0 && observed.Pods.Active.Has(rjob.Name)
	}
	return end != nil && end.Type == string(jobset.JobSetFailed) && !IsFinished(job) && !isPreflightFailure(js, next.Preflight) &&
		(isPreflightReportPending(js, next.Preflight) || (CurrentFailure(next, js) == nil && observed.Pods.Active.Len() > 0))
}

// CurrentFailure returns status.lastFailure if it occurred during the JobSet's current attempt and after the JobSet was
// last resumed. It returns nil otherwise, or if the JobSet is nil.
func CurrentFailure(status *trainer.TrainJobStatus, js *jobset.JobSet) *trainer.Failure {
	if f := status.LastFailure; f != nil && js != nil && f.Attempt == js.Status.Restarts && !isFailureOutdated(f, status, js) {
		return f
	}
	return nil
}

// isFailureOutdated reports whether a failure occurred before the JobSet was created or last resumed. Both
// events start new pods without increasing the restart count.
func isFailureOutdated(f *trainer.Failure, status *trainer.TrainJobStatus, js *jobset.JobSet) bool {
	return f.Time.Before(&js.CreationTimestamp) || f.Time.Before(status.ResumeTime)
}

// IsInterruption reports whether f describes an evicted or preempted pod that exited with code 0. The Job controller
// counts such a pod as succeeded, even though training is incomplete. f may be nil.
func IsInterruption(f *trainer.Failure) bool {
	return f != nil && ptr.Deref(f.ExitCode, -1) == 0 && (f.Reason == trainer.FailureEvicted || f.Reason == trainer.FailurePreempted)
}

// failurePrecedence ranks the failures within an attempt. A failure with a lower value is more likely to be the root cause. Failures
// with precedence 0 or 1 end the attempt, so they must be recorded.
func failurePrecedence(f *trainer.Failure) int {
	if IsInterruption(f) {
		return 0
	}
	switch f.Reason {
	case trainer.FailureNodeLost, string(trainer.StallNoProgress), string(trainer.StallPodsNotReady):
		return 1
	case trainer.FailureEvicted, trainer.FailurePreempted, trainer.FailureDeleted, trainer.FailureOOMKilled:
		return 2
	case trainer.FailurePeerFailed:
		return 4
	}
	return 3
}

// rootCause returns the new status.lastFailure. It compares the recorded failure with the pod failures and selects the
// most likely root cause of the latest attempt. On a tie, it prefers the recorded failure, then the first pod failure.
func rootCause(status *trainer.TrainJobStatus, js *jobset.JobSet, failures []*trainer.Failure) *trainer.Failure {
	cause := status.LastFailure
	for _, f := range failures {
		switch {
		case isFailureOutdated(f, status, js):
		case cause == nil || isFailureOutdated(cause, status, js):
			cause = f
		case cmp.Or(cmp.Compare(cause.Attempt, f.Attempt), failurePrecedence(f)-failurePrecedence(cause), f.Time.Compare(cause.Time.Time)) < 0:
			cause = f
		case f.Pod == cause.Pod && f.Reason == cause.Reason && cause.ExitCode == nil && f.ExitCode != nil:
			cause = f // The pod was still terminating when its failure was recorded.
		}
	}
	return cause
}

// appendCause appends the failure cause to a status message. f may be nil.
func appendCause(message string, f *trainer.Failure) string {
	if f == nil {
		return message
	}
	return strings.TrimSuffix(message, ".") + ". Cause: " + DescribeFailure(f)
}

// DescribePod returns a description of the failed pod, such as `rank 1 (pod "a" on node "n")`.
func DescribePod(f *trainer.Failure) string {
	pod := fmt.Sprintf("pod %q", f.Pod)
	if f.Node != "" {
		pod += fmt.Sprintf(" on node %q", f.Node)
	}
	if f.Rank != nil {
		return fmt.Sprintf("rank %d (%s)", *f.Rank, pod)
	}
	return pod
}

// fatalErrorRegexp matches a Python exception with a message, or the signal that killed one of torchrun's
// workers. It skips torchrun's own ChildFailedError, whose first line has no message.
var fatalErrorRegexp = regexp.MustCompile(`(?m)^(?:\[rank\d+\]:)? *([\w.]*(?:Error|Exception): \S.*)|traceback : (Signal \d+ .*)`)

// LastError returns the last Python exception or fatal signal in a termination message, or "".
// Launchers such as torchrun and mpirun print their own report after the error.
func LastError(message string) (line string) {
	for _, match := range fatalErrorRegexp.FindAllStringSubmatch(message, -1) {
		line = match[1] + match[2]
	}
	return line
}

// ErrorLine returns the last error in a termination message or, if there is no error, the last line that contains text.
func ErrorLine(message string) string {
	message = cmp.Or(LastError(message), strings.TrimRight(message, "=-. \t\r\n")) // torchrun's report ends with a horizontal rule.
	return FirstLine(strings.TrimSuffix(message[strings.LastIndexByte(message, '\n')+1:], "."))
}

// DescribeFailure summarizes a failure in a single line that starts with a lowercase letter and has no trailing period.
func DescribeFailure(f *trainer.Failure) string {
	if f.Pod == "" {
		return fmt.Sprintf("%s (%s)", f.Message, f.Reason)
	}
	text, message := fmt.Sprintf("%s failed with reason %s", DescribePod(f), f.Reason), f.Message
	if f.ExitCode != nil {
		text += fmt.Sprintf(" and exit code %d in container %q", *f.ExitCode, f.Container)
	}
	if f.Reason == trainer.FailureOOMKilled { // Only the last line, with the memory limit, is relevant.
		message = message[strings.LastIndexByte(message, '\n')+1:]
	}
	if line := ErrorLine(message); line != "" {
		text += ": " + line
	}
	return text
}
