package jobset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
)

const (
	// statusUpdateInterval is the minimum time between status writes that change only counters or
	// messages.
	statusUpdateInterval = time.Second
	// errorStatusUpdateInterval is used instead of statusUpdateInterval for messages that include an API error. Every write triggers a
	// sync, so an error message that changes on every retry would otherwise bypass the backoff.
	errorStatusUpdateInterval = 30 * time.Second
	// retryableErrorGracePeriod is how long to wait after a state transition before reporting a Retryable error in the status.
	retryableErrorGracePeriod = 30 * time.Second
	// podWatchTimeout is how long a status write waits for the pod watch to catch up with the JobSet watch.
	podWatchTimeout = 5 * time.Second
)

// updateStatus computes and writes the TrainJob status. actionErr is the error returned by executeAction, if any. It
// returns a requeue delay if the status must be recomputed later.
func (c *Controller) updateStatus(ctx context.Context, o *observation, actionErr error) (time.Duration, error) {
	job := o.job
	reasonErr, transient := errorToReport(o, actionErr)
	if transient && o.jobSet == nil {
		return 0, nil // Retry without reporting the error until the grace period expires.
	}
	observed := observeSpec(o, reasonErr)
	observed.DeadlineFrom = c.DeadlineFrom
	requeueAfter := c.observeAttempt(o, o.jobSet, o.children, &observed)
	next := trainjob.Next(job, observed, o.now)
	if wait := c.waitForPodCache(o, trainjob.PodCacheIsStale(job, next, observed)); wait > 0 {
		return wait, nil
	}

	switch {
	case equality.Semantic.DeepEqual(&job.Status, next):
		if next.Reason == trainer.ReasonCreationFailed && reasonErr != nil {
			c.Eventf(job, corev1.EventTypeWarning, next.Reason, "%s", reasonErr.Message) // Record an event on every retry.
		}
	case o.state.staleResourceVersion == job.ResourceVersion:
		return 0, nil // The cache does not reflect the last write yet. The watch event will enqueue the TrainJob.
	default:
		if wait := o.state.lastWrite.Add(writeInterval(&job.Status, next)).Sub(o.now); wait > 0 {
			return controller.MinDelay(requeueAfter, min(wait, errorStatusUpdateInterval)), nil
		}
		if needsConfirmation(job, next, observed) {
			if err := c.confirmAttempt(ctx, o, &observed); err != nil {
				return requeueAfter, err
			}
			next = trainjob.Next(job, observed, o.now)
		}
		if err := c.writeStatus(ctx, o, next, observed); err != nil {
			return 0, err
		}
	}
	if n := len(o.state.failedPods); n > 0 {
		c.state.Update(job, func(s *jobState) { s.failedPods = slices.Clone(s.failedPods[min(n, len(s.failedPods)):]) })
	}
	return requeueAfter, nil
}

// errorToReport returns the error to report in the status, or nil. transient is true if there is an error that is too recent
// to be reported.
func errorToReport(o *observation, actionErr error) (reasonErr *trainjob.ReasonError, transient bool) {
	err := cmp.Or(actionErr, o.conflict)
	if o.jobSet == nil {
		err = cmp.Or(err, o.snapshotErr)
	}
	switch {
	case err == nil, errors.As(err, &reasonErr), trainjob.IsFinished(o.job):
		return reasonErr, false
	case trainjob.TimeInState(o.job, o.now) >= retryableErrorGracePeriod:
		return controller.CreationFailed(err), false
	}
	return nil, true
}

// observeSpec returns the inputs of the status that follow from the spec and the snapshot. reasonErr may be nil.
func observeSpec(o *observation, reasonErr *trainjob.ReasonError) trainjob.Observed {
	observed := trainjob.Observed{RunPolicy: o.runPolicy, ClaimTemplates: o.claimTemplates, Error: reasonErr}
	if o.snapshot != nil && !trainjob.IsFinished(o.job) && !trainjob.SnapshotRecorded(o.job, o.snapshot) {
		observed.Snapshot = runtimesnapshot.Reference(o.snapshot)
	}
	if reasonErr != nil && reasonErr.Reason == trainer.ReasonTrainingRuntimeNotSupported {
		observed.Failure = reasonErr
	}
	observed.Nodes, observed.Elastic = nodeStatus(o, reasonErr)
	sizeIsNew := o.job.Status.Resources.NumNodes == nil || o.created
	if o.claimTemplates != nil || (observed.Nodes != nil && sizeIsNew) {
		if objects, err := o.render(); err == nil {
			observed.GPUsPerNode = &objects.GPUsPerNode
		}
	}
	return observed
}

// waitForPodCache returns how much longer the status write waits for a stale pod cache, or zero.
func (c *Controller) waitForPodCache(o *observation, stale bool) time.Duration {
	var deadline time.Time
	if stale {
		deadline = cmp.Or(o.state.podCacheDeadline, o.now.Add(podWatchTimeout))
	}
	if !deadline.Equal(o.state.podCacheDeadline) {
		c.state.Update(o.job, func(s *jobState) { s.podCacheDeadline = deadline })
	}
	return max(deadline.Sub(o.now), 0)
}

// writeStatus writes the status and remembers the result for the next sync.
func (c *Controller) writeStatus(ctx context.Context, o *observation, next *trainer.TrainJobStatus, observed trainjob.Observed) error {
	changed, err := c.WriteStatus(ctx, o.job, next, observed)
	switch {
	case changed:
		c.state.Update(o.job, func(s *jobState) { s.lastWrite, s.staleResourceVersion = o.now, o.job.ResourceVersion })
	case err != nil && controller.Classify(err) == controller.Permanent:
		c.state.Update(o.job, func(s *jobState) { s.statusRejected = o.now })
	}
	return err
}

// writeInterval returns the minimum time between the last status write and this one. Updates that change only counters,
// messages or the blocker are rate limited. For all other updates, it returns zero.
func writeInterval(current, next *trainer.TrainJobStatus) time.Duration {
	major := *next
	major.JobsStatus, major.BlockedBy = current.JobsStatus, current.BlockedBy
	major.Message, major.Conditions = current.Message, current.Conditions
	if current.BlockedBy != nil || next.BlockedBy != nil {
		major.Reason = current.Reason
	}
	scalingRejected := current.Elastic != nil && current.Elastic.Message != "" && next.Elastic != nil && next.Elastic.Message != ""
	if scalingRejected {
		major.Elastic = current.Elastic
	}
	active := func(s trainer.JobStatus) bool { return s.Active > 0 }
	switch {
	case !equality.Semantic.DeepEqual(current, &major):
		return 0
	case slices.ContainsFunc(current.JobsStatus, active) && !slices.ContainsFunc(next.JobsStatus, active):
		return 0 // Kueue does not release quota until no Jobs are active.
	case current.Reason == trainer.ReasonCreationFailed && next.Reason == current.Reason, scalingRejected && *current.Elastic != *next.Elastic:
		return errorStatusUpdateInterval
	}
	return statusUpdateInterval
}

// nodeStatus computes status.resources.numNodes and status.elastic. A nil result means that the field is unchanged.
func nodeStatus(o *observation, reasonErr *trainjob.ReasonError) (*int32, *trainer.ElasticStatus) {
	job := o.job
	if trainjob.IsFinished(job) || trainjob.UsesExternalRuntime(job) {
		return nil, nil
	}
	if current, desired := nodeCounts(o); current > 0 {
		minNodes, maxNodes, _ := trainjob.ElasticBounds(o.jobSet)
		elastic := elasticStatus(job, minNodes, maxNodes, o.jobSet.Spec.ReplicatedJobs[trainjob.TrainerIndex(o.jobSet)].Name)
		elastic.Message = ptr.Deref(job.Status.Elastic, trainer.ElasticStatus{}).Message
		const format = "spec.trainer.numNodes is %d, but the TrainJob continues with %d pods: %s"
		switch {
		case current == desired || trainjob.IsSuspended(job):
			elastic.Message = ""
		case trainjob.JobSetSuspended(o.jobSet):
		case trainjob.IsQueued(job):
			elastic.Message = fmt.Sprintf(format, desired, current,
				"Kueue admitted the TrainJob at its current size. The change will apply when it is readmitted.")
		case reasonErr != nil:
			elastic.Message = fmt.Sprintf(format, desired, current, reasonErr.Message)
		}
		return &current, elastic
	}
	if job.Status.Resources.NumNodes != nil && !o.created && (job.Status.Elastic == nil || o.jobSet != nil) {
		return nil, nil
	}
	objects, err := o.render()
	if err != nil {
		return nil, nil // Render errors are reported by executeAction.
	}
	if objects.Elastic == nil {
		return &objects.Nodes, nil
	}
	return &objects.Nodes, elasticStatus(job, objects.Elastic.MinNodes, objects.Elastic.MaxNodes, objects.TrainerJob)
}

func elasticStatus(job *trainer.TrainJob, minNodes, maxNodes int32, trainerJob string) *trainer.ElasticStatus {
	return &trainer.ElasticStatus{
		MinNodes: minNodes,
		MaxNodes: maxNodes,
		Selector: fmt.Sprintf("%s=%s,%s=%s", jobset.JobSetNameKey, job.Name, jobset.ReplicatedJobNameKey, trainerJob),
	}
}
