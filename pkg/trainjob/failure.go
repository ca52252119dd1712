package trainjob

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/util/textutil"
	"github.com/trainjob/controller/pkg/workerhook"
)

// PodCacheIsStale reports whether the JobSet status contains a change that is not yet reflected in the pod cache.
// Writing the status in that case would either require a second update to set status.training, or conclude the attempt
// without knowing how its pods exited.
func PodCacheIsStale(job *trainer.TrainJob, next *trainer.TrainJobStatus, observed Observed) bool {
	js, active := observed.JobSet, observed.Pods.Active
	switch {
	case js == nil || IsFinished(job) || AttemptEnded(&job.Status, js):
		return false
	case JobSetFinishedCondition(js) == nil:
		rjob, s := trainerJob(js, next)
		becameReady := next.State == trainer.TrainJobRunning && next.Training == nil && next.Restarts == job.Status.Restarts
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
	if f.Time.Before(&js.CreationTimestamp) {
		return true
	}
	if status.Recovery == nil || !f.Time.Before(status.Recovery.PodReplacedTime) {
		return false
	}

	// A pod can still lack a replacement when one that failed later has one.
	return !slices.ContainsFunc(status.Recovery.OtherFailures, func(other trainer.Failure) bool { return other.Pod == f.Pod })
}

// IsOwnError reports whether a failure originated in its own container: an OOM kill, or an error that the worker hook has
// traced to a process and has not marked as a peer error. Any other error can be the consequence of a missing peer.
func IsOwnError(f *trainer.Failure) bool {
	if f.Category != trainer.CategoryError && f.Category != trainer.CategoryNodeFault {
		return false
	}

	traced := f.Rank != nil && f.Reason != trainer.FailurePeerFailed

	return traced || f.Reason == trainer.FailureOOMKilled
}

// FailureMessage returns the message of a failed TrainJob: the cause, followed by a sentence that explains why there is
// no restart. cause may be nil.
func FailureMessage(cause *trainer.Failure, explanation string) string {
	if cause == nil {
		return explanation
	}
	return textutil.JoinSentences(textutil.Capitalize(DescribeFailure(cause)), textutil.Capitalize(explanation))
}

// IsPreflightResult reports whether a failure is the result of a preflight check. f may be nil.
func IsPreflightResult(f *trainer.Failure) bool {
	if f == nil || f.Container != trainer.ContainerPreflight {
		return false
	}
	return f.Category == trainer.CategoryPreflight || f.Category == trainer.CategoryNodeFault
}

// DescribePod returns a description of the failed pod, such as `rank 1 (pod "a" on node "n")`. If the process is known, it
// is `process rank 5 (pod "a" with rank 1 on node "n")`.
func DescribePod(f *trainer.Failure) string {
	switch {
	case f.Rank != nil:
		return fmt.Sprintf("process rank %d (%s)", *f.Rank, describeProcessPod(f))
	case f.Index != nil:
		return fmt.Sprintf("rank %d (pod %q%s)", *f.Index, f.Pod, onNode(f))
	}
	return fmt.Sprintf("pod %q%s", f.Pod, onNode(f))
}

func describeProcessPod(f *trainer.Failure) string {
	if f.Index == nil {
		return fmt.Sprintf("pod %q%s", f.Pod, onNode(f))
	}
	return fmt.Sprintf("pod %q with rank %d%s", f.Pod, *f.Index, onNode(f))
}

func onNode(f *trainer.Failure) string {
	if f.Node == "" {
		return ""
	}
	return fmt.Sprintf(" on node %q", f.Node)
}

// fatalErrorRegexp matches a Python exception with a message, the signal that killed one of torchrun's workers, or Python's
// error for a missing script. It skips torchrun's own ChildFailedError, whose first line has no message.
var fatalErrorRegexp = regexp.MustCompile(
	`(?m)^(?:\[rank\d+\]:)? *([\w.]*(?:Error|Exception): \S.*)|traceback : (Signal \d+ .*)|: (can't open file .*)`)

// torchrunExitCodeRegexp matches a worker that exited by itself in torchrun's error report.
var torchrunExitCodeRegexp = regexp.MustCompile(`(?m)^ +exitcode +: (\d+)`)

// LastError returns the last Python exception or fatal signal in a log, or "". Launchers such as torchrun and mpirun print
// their own report after the error.
func LastError(log string) (line string) {
	for _, match := range fatalErrorRegexp.FindAllStringSubmatch(log, -1) {
		// torchrun stops the other workers with SIGTERM, and can list one of them as the root cause.
		if !strings.Contains(match[2], "SIGTERM") {
			line = match[1] + match[2] + match[3]
		}
	}
	return line
}

// ErrorLine summarizes a termination message. It returns the worker hook's summary, the last error, a summary of torchrun's
// error report, or the last line that contains text.
func ErrorLine(message string) string {
	if result := workerhook.ParseResult(message); result != nil {
		return textutil.FirstLine(result.Message)
	}
	line := LastError(message)
	if line == "" && strings.Contains(message, "Root Cause (first observed failure)") {
		line = "a worker process exited; see the pod's log for the error"
		if code := torchrunExitCodeRegexp.FindStringSubmatch(message); code != nil {
			line = fmt.Sprintf("a worker process exited with code %s; see the pod's log for the error", code[1])
		}
	}
	message = cmp.Or(line, strings.TrimRight(message, "=-. \t\r\n")) // torchrun's report ends with a horizontal rule.
	return textutil.FirstLine(strings.TrimSuffix(message[strings.LastIndexByte(message, '\n')+1:], "."))
}

// FailureLine returns the most relevant line of a failure's message.
func FailureLine(f *trainer.Failure) string {
	switch {
	case f.Reason == trainer.FailureOOMKilled: // The last line has the memory limit.
		return textutil.FirstLine(f.Message[strings.LastIndexByte(f.Message, '\n')+1:])
	case f.Rank != nil, f.Category == trainer.CategoryStall:
		return strings.TrimSuffix(textutil.FirstLine(f.Message), ".")
	}
	return ErrorLine(f.Message)
}

// DescribeFailure summarizes a failure in a single line that starts with a lowercase letter and has no trailing period.
func DescribeFailure(f *trainer.Failure) string {
	line := FailureLine(f)
	switch {
	case f.Pod == "":
		return fmt.Sprintf("%s (%s)", textutil.FirstLine(f.Message), f.Reason)
	case f.Category == trainer.CategoryStall && f.Rank != nil && line != "": // The line names the process.
		return fmt.Sprintf("%s (%s in %s)", line, f.Reason, describeProcessPod(f))
	}
	text := fmt.Sprintf("%s failed with reason %s", DescribePod(f), f.Reason)
	if f.Reason == trainer.FailurePeerFailed {
		text = "an unidentified rank exited or stopped responding, so " + text
	}
	if f.ExitCode != nil {
		text += fmt.Sprintf(" and exit code %d in container %q", *f.ExitCode, f.Container)
	}
	if line != "" {
		text += ": " + line
	}
	return text
}
