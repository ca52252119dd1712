package jobset

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/jobstatus"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/pkg/trainjob/recovery"
	"github.com/trainjob/controller/pkg/util/informerutil"
)

// This file enforces activeDeadlineSeconds (KEP-2899). A timer is a delayed enqueue. Each sync
// recomputes the expiry from the TrainJob, so an early sync or a leader change does not affect it.

const (
	// maxReportDelay limits how long an expired deadline waits for the Jobs of pods that have finished
	// their work. A sidecar can run forever, and its pod keeps its GPUs in the meantime.
	maxReportDelay = 5 * time.Minute
	// reportPollInterval is how often the TrainJob is checked during that wait.
	reportPollInterval = 5 * time.Second
)

// RunDeadlines starts the given number of workers for deadlines, and blocks until ctx is done. They
// also stop the JobSet of a TrainJob that has failed for another reason, such as the progress deadline.
func (c *Controller) RunDeadlines(ctx context.Context, workers int) {
	informerutil.OnChange(ctx, c.caches.TrainJobs.Informer(), func(job *trainer.TrainJob) {
		key := cache.MetaObjectToName(job)
		_, hasDeadline := trainjob.Deadline(job, c.deadlineFrom, c.wallClock.Now())
		if hasDeadline || shouldStopJobSet(job, c.caches.JobSet(key)) {
			c.deadlineQueue.Add(key)
		}
	})
	informerutil.OnChange(ctx, c.caches.JobSets.Informer(), func(js *jobset.JobSet) {
		key := cache.MetaObjectToName(js)
		if job := c.caches.ManagedTrainJob(key); job != nil && shouldStopJobSet(job, js) {
			c.deadlineQueue.Add(key)
		}
	})

	c.deadlineQueue.Run(ctx, workers)
}

// syncDeadline marks a TrainJob as failed when its deadline expires, and then stops its JobSet.
func (c *Controller) syncDeadline(ctx context.Context, key cache.ObjectName) (time.Duration, error) {
	job := c.caches.ManagedTrainJob(key)
	if job == nil {
		return 0, nil
	}
	// The TrainJob has already failed, but its pods still run, for example after a crash of the
	// controller between the two writes.
	if js := c.caches.JobSet(key); shouldStopJobSet(job, js) {
		return 0, c.stopJobSet(ctx, js, job.Status.Reason)
	}

	now := c.wallClock.Now()
	deadline, ok := trainjob.Deadline(job, c.deadlineFrom, now)
	if !ok {
		return 0, nil
	}
	if now.Before(deadline) {
		return deadline.Sub(now), nil
	}

	return c.enforceDeadline(ctx, job, deadline, now)
}

// enforceDeadline finishes a TrainJob whose deadline has expired. It returns a delay if it must
// wait for a log or a Job's status first.
func (c *Controller) enforceDeadline(ctx context.Context, job *trainer.TrainJob, deadline, now time.Time) (time.Duration, error) {
	o, err := c.observeAtDeadline(ctx, job, now)
	if err != nil {
		return 0, err
	}
	var observed jobstatus.Observed
	c.observeAttempt(o, &observed)

	// The Job controller reports a success late, and not before the pods' sidecars have stopped.
	unreported := observed.Decision.Unreported
	if left := deadline.Add(maxReportDelay).Sub(now); left > 0 && unreported != recovery.NotFinished {
		c.announceWait(job, unreported)
		return min(left, reportPollInterval), nil
	}
	observed.Decision.Succeeded = observed.Decision.Succeeded || unreported == recovery.AwaitsJobs

	// The message is based on a new status, because the TrainJob's can be behind after an outage of the controller.
	message := c.deadlineMessage(job, now)
	if unreported == recovery.AwaitsSidecars {
		message = "The main containers have succeeded, but a sidecar was still running five minutes after the deadline. " + message
	} else if trainjob.IsTrainingConfirmed(jobstatus.Next(job, observed, now), &o.runtime.Template.Spec) {
		message = trainjob.MessageTrainingFinished + ", but a later step has not. " + message
	}
	observed.Failure = &trainjob.ReasonError{Reason: trainer.ReasonDeadlineExceeded, Message: message}

	// The logs are deleted with the JobSet. The wait for them is measured from the deadline, so it
	// adds nothing to a backlog.
	attempt := attemptForLogs(o, observed.Decision, writeNow)
	attempt.Cause = jobstatus.CauseOfEnd(job, observed, now)
	attempt.EndTime = deadline
	if wait := c.logs.Sync(attempt, now); wait > 0 {
		return wait, nil
	}

	next := jobstatus.Next(job, observed, now)
	if _, err := c.statusWriter.Write(ctx, job, next, observed); err != nil {
		return 0, err
	}
	if next.Reason == trainer.ReasonDeadlineExceeded {
		c.metrics.DeadlineEnforced(c.wallClock.Since(deadline))
	}

	// Do not wait for the watch event, which would put this request behind every other expired TrainJob.
	finished := *job
	finished.Status = *next
	if shouldStopJobSet(&finished, o.jobSet) {
		return 0, c.stopJobSet(ctx, o.jobSet, next.Reason)
	}
	return 0, nil
}

// observeAtDeadline observes a TrainJob with its live JobSet, because completion takes precedence
// over the deadline, and the status update would not conflict if the cached JobSet were stale. It
// lists the Jobs and pods only if they may have succeeded.
func (c *Controller) observeAtDeadline(ctx context.Context, job *trainer.TrainJob, now time.Time) (*observation, error) {
	if trainjob.UsesExternalRuntime(job) {
		return c.observe(ctx, job, nil, now), nil
	}

	js, err := c.getJobSet(ctx, job)
	if err != nil {
		return nil, err
	}
	o := c.observe(ctx, job, js, now)
	o.isLive = true

	hasSucceededJob := slices.ContainsFunc(o.children.Jobs, func(job *podinfo.Job) bool { return job.SuccessCriteriaMet })
	if hasSucceededJob || hasInactiveJob(o.jobSet) {
		return c.withLiveChildren(ctx, o, js)
	}

	return o, nil
}

// hasInactiveJob reports whether a JobSet counts a Job without active pods. That is all that it
// shows of a Job that has met its success criteria, until the Job's other pods have terminated. js
// may be nil.
func hasInactiveJob(js *jobset.JobSet) bool {
	if js == nil || len(js.Status.ReplicatedJobsStatus) == 0 {
		return false
	}

	var inactive int32
	for i := range js.Spec.ReplicatedJobs {
		inactive += js.Spec.ReplicatedJobs[i].Replicas
	}
	for _, status := range js.Status.ReplicatedJobsStatus {
		inactive -= status.Active
	}

	return inactive > 0
}

// announceWait records an event, once, about what an expired TrainJob is waiting for.
func (c *Controller) announceWait(job *trainer.TrainJob, unreported recovery.UnreportedSuccess) {
	if _, announced := c.announcedWaits.Get(job.UID); announced {
		return
	}
	c.announcedWaits.Add(job.UID, nil)

	reason := trainer.ReasonWaitingForJob
	cause := "kube-controller-manager to report that"
	if unreported == recovery.AwaitsSidecars {
		reason = trainer.ReasonSidecarRunning
		cause = "their sidecars to stop"
	}
	c.recorder.Eventf(job, corev1.EventTypeWarning, reason,
		"The deadline has expired, but the main containers have succeeded. Waiting up to five minutes for %s.", cause)
}

// deadlineMessage returns the message for an expired deadline.
func (c *Controller) deadlineMessage(job *trainer.TrainJob, now time.Time) string {
	start, resumed := trainjob.DeadlineStart(job, c.deadlineFrom, now)
	verb := "created"
	if resumed {
		verb = "resumed"
	}

	message := fmt.Sprintf("The TrainJob did not finish within %d seconds (activeDeadlineSeconds) of being %s at %s.",
		*trainjob.Limits(job).ActiveDeadlineSeconds, verb, start.UTC().Format(time.RFC3339))
	if job.Spec.ActiveDeadlineSeconds == nil {
		message += " This deadline is the runtime's default. To override it, set spec.activeDeadlineSeconds in a new TrainJob."
	}

	// If the controller was down, the pods may have started since the status was written.
	switch status := &job.Status; {
	case status.State == trainer.TrainJobPending:
		message += fmt.Sprintf(" It was last seen Pending (%s): %s", status.Reason, status.Message)
	case status.State == trainer.TrainJobSuspended && trainjob.IsQueued(job):
		message += fmt.Sprintf(" It was last seen waiting in Kueue queue %q. Time spent in the queue counts toward the deadline.",
			job.Labels[trainer.LabelKueueQueueName])
	case status.State == trainer.TrainJobSuspended:
		message += " It was last seen suspended. Time spent suspended counts toward the deadline."
	}

	return message
}
