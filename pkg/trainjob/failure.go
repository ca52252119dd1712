package trainjob

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// PodCacheIsStale reports whether the JobSet status contains a change that is not yet reflected in the pod cache.
// Writing the status in that case would either require a second update to set status.attempt, or conclude the attempt
// without knowing how its pods exited.
func PodCacheIsStale(job *trainer.TrainJob, next *trainer.TrainJobStatus, observed Observed) bool {
	js, active := observed.JobSet, observed.Pods.Active
	switch {
	case js == nil || IsFinished(job) || AttemptEnded(&job.Status, js):
		return false
	case JobSetFinishedCondition(js) == nil:
		rjob, s := trainerJob(js, next)
		becameReady := next.State == trainer.TrainJobRunning && next.Attempt == nil && next.Restarts == job.Status.Restarts
		return becameReady && s.Ready > 0 && active.Has(rjob.Name)
	case JobSetCompleted(js) && !IsSingleAttempt(js):
		return false
	case !JobSetCompleted(js) && CurrentFailure(next, js) == nil && active.Len() > 0:
		return true
	}
	// A Job finishes only after its pods have terminated.
	return slices.ContainsFunc(js.Status.ReplicatedJobsStatus, func(s jobset.ReplicatedJobStatus) bool {
		return s.Active == 0 && s.Failed+s.Succeeded > 0 && active.Has(s.Name)
	})
}

// CurrentFailure returns status.lastFailure if it still affects the JobSet's current attempt. It returns nil otherwise,
// or if the JobSet is nil.
func CurrentFailure(status *trainer.TrainJobStatus, js *jobset.JobSet) *trainer.Failure {
	if f := status.LastFailure; f != nil && js != nil && f.Attempt == JobSetAttempt(js) && !IsFailureOutdated(f, status, js) {
		return f
	}
	return nil
}

// IsFailureOutdated reports whether the failed pod has been replaced without a restart: because the JobSet was recreated
// or resumed, or by its Job.
func IsFailureOutdated(f *trainer.Failure, status *trainer.TrainJobStatus, js *jobset.JobSet) bool {
	if status.Recovery != nil && f.Time.Before(status.Recovery.PodReplacedTime) {
		return true
	}
	return f.Time.Before(&js.CreationTimestamp) || f.Time.Before(status.ResumeTime)
}

// FailureMessage returns the message of a failed TrainJob: the cause, followed by a sentence that explains why there is
// no restart. cause may be nil.
func FailureMessage(cause *trainer.Failure, explanation string) string {
	if cause == nil {
		return explanation
	}
	return joinSentences(Capitalize(DescribeFailure(cause)), Capitalize(explanation))
}

// IsPreflightResult reports whether a failure is the result of a preflight check. f may be nil.
func IsPreflightResult(f *trainer.Failure) bool {
	if f == nil || f.Container != trainer.ContainerPreflight {
		return false
	}
	return f.Category == trainer.CategoryPreflight || f.Category == trainer.CategoryNodeFault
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

// fatalErrorRegexp matches a Python exception with a message, the signal that killed one of torchrun's workers, or Python's
// error for a missing script. It skips torchrun's own ChildFailedError, whose first line has no message.
var fatalErrorRegexp = regexp.MustCompile(
	`(?m)^(?:\[rank\d+\]:)? *([\w.]*(?:Error|Exception): \S.*)|traceback : (Signal \d+ .*)|: (can't open file .*)`)

// torchrunReportRegexp matches the script and the exit code of the first failed worker in torchrun's error report.
var torchrunReportRegexp = regexp.MustCompile(`(?m)^(\S+) FAILED$(?s:.*)^Root Cause (?s:.*)^ +exitcode +: (\d+)`)

// LastError returns the last Python exception or fatal signal in a termination message, or "".
// Launchers such as torchrun and mpirun print their own report after the error.
func LastError(message string) (line string) {
	rootCause := strings.LastIndex(message, "Root Cause (first observed failure)")
	for _, match := range fatalErrorRegexp.FindAllStringSubmatch(message, -1) {
		// torchrun stops the other workers with a signal, and lists them before the root cause.
		if signal := match[2]; signal != "" && strings.LastIndex(message, signal) < rootCause {
			continue
		}
		line = match[1] + match[2] + match[3]
	}
	return line
}

// ErrorLine returns the last error in a termination message. If there is none, it returns a summary of torchrun's error
// report, or the last line that contains text.
func ErrorLine(message string) string {
	line := LastError(message)
	if report := torchrunReportRegexp.FindStringSubmatch(message); line == "" && report != nil {
		line = fmt.Sprintf("%s exited with code %s; see the pod's log for the error", report[1], report[2])
	}
	message = cmp.Or(line, strings.TrimRight(message, "=-. \t\r\n")) // torchrun's report ends with a horizontal rule.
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
