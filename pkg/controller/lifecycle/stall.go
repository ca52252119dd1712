package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

const (
	// defaultStallThreshold is the delay before a stall is reported if the TrainJob has no progress deadline.
	defaultStallThreshold = 5 * time.Minute
	// recentFailureWindow is how long after a pod failure a new stall is assumed to be caused by that failure.
	recentFailureWindow = time.Minute
)

// ProgressServerState describes the availability of the progress server. It is used to distinguish a hung TrainJob from
// a server outage.
type ProgressServerState struct {
	// AvailableSince is when the progress server last became available. During an outage it is the current time, which
	// resets the progress deadline of every TrainJob.
	AvailableSince time.Time
	// CACreationTime is when the CA was created. Training code that started earlier may still use
	// the previous CA.
	CACreationTime time.Time
	// MaxReportDelay is the maximum delay between receiving a report and writing it to the status.
	MaxReportDelay time.Duration
}

// stallInput holds the observed state of a TrainJob and its dependents.
type stallInput struct {
	trainjob.Observed
	job      *trainer.TrainJob
	children podinfo.Children
	now      time.Time
}

func newStallInput(job *trainer.TrainJob, js *jobset.JobSet, children podinfo.Children, now time.Time) stallInput {
	pods, _ := podinfo.Summarize(job, js, children, now)
	return stallInput{Observed: trainjob.Observed{JobSet: js, Pods: pods}, job: job, children: children, now: now}
}

// stallResult is the result of evaluateStall.
type stallResult struct {
	// stall is the desired value of status.stall.
	stall *trainer.Stall
	// cause replaces status.lastFailure if it is not nil.
	cause *trainer.Failure
	// blocked identifies a pod that prevents the TrainJob from restarting. If it is set, the TrainJob must fail.
	blocked *trainer.Failure
	// irreversible is true if the result terminates the attempt or fails the TrainJob.
	irreversible bool
	// requeueAfter is the delay until the stall must be evaluated again. Zero means do not requeue.
	requeueAfter time.Duration
}

// evaluateStall determines whether the TrainJob is stalled. It has no side effects. A stall is reported once half of
// the progress deadline has elapsed. A stall that has exceeded the deadline persists until the next attempt starts.
func evaluateStall(in stallInput, server ProgressServerState) (result stallResult) {
	status, deadline := &in.job.Status, trainjob.ProgressDeadline(in.job)
	elapsed := func(since time.Time, d time.Duration) bool {
		remaining := since.Add(d).Sub(in.now)
		result.requeueAfter = controller.MinDelay(result.requeueAfter, remaining)
		return remaining <= 0
	}

	// cause is the reason for the stall, since is the time the stall began, and start is the time
	// from which the deadline is measured.
	var cause *trainer.Failure
	var since, start time.Time
	blocking, unready := findStalledPods(in)
	if status.State == trainer.TrainJobPending && status.LastTransitionTime != nil {
		if blocking != nil {
			cause, since = blocking.StallCause(), trainjob.LatestTime(status.LastTransitionTime.Time, blocking.DeletionTimestamp.Time)
			if deadline > 0 && elapsed(since, deadline) {
				result.blocked, result.irreversible = cause, true
			}
		}
		if status.Attempt != nil {
			since = status.LastTransitionTime.Time
			cause = &trainer.Failure{Reason: string(trainer.StallPodsNotReady), Message: "some training pods are missing"}
			if pod := cmp.Or(blocking, unready); pod != nil {
				cause = pod.StallCause()
			}
		}
		start = since
	}
	// Treat missing progress reports as a stall only if the training code has reported before and can still send reports.
	if attempt := status.Attempt; attempt != nil && deadline > 0 && status.LastProgressTime != nil &&
		!server.AvailableSince.IsZero() && !attempt.ReadyTime.Time.Before(server.CACreationTime) {
		lastActivity := trainjob.LatestTime(status.LastProgressTime.Time, attempt.ReadyTime.Time)
		if deadlineStart := trainjob.LatestTime(lastActivity, server.AvailableSince).Add(server.MaxReportDelay); cause == nil ||
			deadlineStart.Before(start) {
			message := "the training code has not reported progress since " + lastActivity.UTC().Format(time.RFC3339)
			cause = cmp.Or(cause, &trainer.Failure{Reason: string(trainer.StallNoProgress), Message: message})
			since, start = lastActivity, deadlineStart
		}
	}

	current := status.Stall
	if current != nil && current.DeadlineExceeded {
		result.stall = current
		return result
	}
	// A progress server outage postpones the deadline, but does not clear a stall that is already in the status.
	reported := current != nil && current.Since.Time.Equal(since)
	if cause == nil || trainjob.TrainingFinished(status, in.Observed) ||
		(!reported && !elapsed(start, cmp.Or(deadline/2, defaultStallThreshold))) {
		return result
	}
	result.stall = &trainer.Stall{
		Reason:           trainer.StallReason(cause.Reason),
		Message:          "Training is stalled: " + cause.Message,
		Since:            metav1.NewTime(since),
		DeadlineExceeded: deadline > 0 && status.Attempt != nil && elapsed(start, deadline),
	}
	if current != nil && current.Reason == result.stall.Reason && !result.stall.DeadlineExceeded {
		result.stall.Message = current.Message // Avoid a write if only the pod or the error text changed.
	} else if cause.Pod != "" {
		result.stall.Message = fmt.Sprintf("Training is stalled because of %s: %s", trainjob.DescribePod(cause), cause.Message)
	}
	if result.stall.DeadlineExceeded {
		result.irreversible = true
		// Keep the recorded failure if it caused the stall, or if a terminating pod is blocking the restart.
		f := trainjob.CurrentFailure(status, in.JobSet)
		if f == nil || (blocking == nil &&
			(cause.Reason == trainer.FailureNodeLost || f.Reason == trainer.FailurePeerFailed ||
				since.Sub(f.Time.Time) >= recentFailureWindow)) {
			cause.Attempt, cause.Time = in.JobSet.Status.Restarts, result.stall.Since
			result.cause = cause
		}
	}
	return result
}

// findStalledPods returns the pods that are causing a stall. Either result may be nil. blocking is the oldest terminating
// pod that prevents the JobSet from restarting or failing. (A Job fails only after its pods have terminated, and is
// recreated only after they are deleted.) unready is a training pod that is not ready. Pods on unreachable nodes take
// precedence.
func findStalledPods(in stallInput) (blocking, unready *podinfo.Pod) {
	restarts, training := in.JobSet.Status.Restarts, trainjob.TrainingJobs(in.JobSet)
	for _, pod := range slices.SortedFunc(slices.Values(in.children.Pods), func(a, b *podinfo.Pod) int { return cmp.Compare(a.Name, b.Name) }) {
		waitsForPod := func(job *podinfo.Job) bool {
			return job.Member == pod.Member && (job.Attempt < restarts || (!job.FailedAt.IsZero() && !pod.Terminated))
		}
		if pod.DeletionTimestamp != nil && slices.ContainsFunc(in.children.Jobs, waitsForPod) &&
			(blocking == nil || pod.DeletionTimestamp.Before(blocking.DeletionTimestamp)) {
			blocking = pod
		}
		if pod.Attempt == restarts && training[pod.ReplicatedJob] && !pod.Ready && !pod.Succeeded && !pod.Terminated &&
			(unready == nil || (pod.NodeNotReady && !unready.NodeNotReady)) {
			unready = pod
		}
	}
	return blocking, unready
}

// newRestartBlockedError returns the error for a TrainJob whose restart is blocked by a pod. trainjob.Next appends the
// details from status.lastFailure to the message.
func newRestartBlockedError(job *trainer.TrainJob, pod *trainer.Failure) *trainjob.ReasonError {
	detail := fmt.Sprintf("%s: %s", trainjob.DescribePod(pod), pod.Message)
	if f := job.Status.LastFailure; f != nil && f.Pod == pod.Pod && f.Reason == pod.Reason {
		detail = "the failed pod to terminate"
	}
	return &trainjob.ReasonError{Reason: trainer.ReasonProgressDeadlineExceeded, Message: fmt.Sprintf(
		"The TrainJob could not restart within %.0f seconds (progressDeadlineSeconds) while waiting for %s.",
		trainjob.ProgressDeadline(job).Seconds(), detail)}
}

// getJobsToFail returns the Jobs to fail in order to terminate the current attempt when the Job controller would not fail them.
func getJobsToFail(in stallInput) (jobs []*podinfo.Job) {
	status, targets := &in.job.Status, trainjob.TrainingJobs(in.JobSet)
	shouldFail := status.Stall != nil && status.Stall.DeadlineExceeded
	if failure := trainjob.CurrentFailure(status, in.JobSet); trainjob.IsInterruption(failure) {
		shouldFail, targets[failure.ReplicatedJob] = true, true
	}
	lost := map[podinfo.Member]bool{}
	for _, pod := range in.children.Pods {
		overdue := pod.DeletionTimestamp != nil && !in.now.Before(pod.DeletionTimestamp.Time) && !pod.Terminated
		lost[pod.Member] = lost[pod.Member] || (overdue && pod.Failure != nil && pod.Failure.Reason != trainer.FailureDeleted)
	}
	for _, job := range in.children.Jobs {
		if job.Attempt == in.JobSet.Status.Restarts && targets[job.ReplicatedJob] {
			// With podReplacementPolicy: Failed, a Job never counts a pod on an unreachable node as failed. With other
			// policies, Jobs delete their pods but never reach the Failed condition, so JobSet does not stop the
			// remaining Jobs. Elastic TrainJobs tolerate the lost pod.
			shouldFail = shouldFail || (status.Elastic == nil && lost[job.Member] && (job.WaitsForTermination || !job.FailedAt.IsZero()))
			if !job.Finished && job.FailedAt.IsZero() && !job.FailureRequested && !job.Suspended && job.DeletionTimestamp.IsZero() {
				jobs = append(jobs, job)
			}
		}
	}
	if !shouldFail {
		return nil
	}
	return jobs
}
