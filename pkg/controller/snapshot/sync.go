package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/apierror"
	"github.com/trainjob/controller/pkg/lifetime"
	"github.com/trainjob/controller/pkg/queue"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/status"
	"github.com/trainjob/controller/pkg/trainjob"
)

// sync sees to it that the job has its snapshot, or says why not.
func (c *Controller) sync(ctx context.Context, key cache.ObjectName) (queue.Result, error) {
	job, err := c.jobs.TrainJobs(key.Namespace).Get(key.Name)
	if apierrors.IsNotFound(err) {
		c.status.Forget(key)
		c.opaque.attempts.Drop(key)
		c.created.Drop(key)
		c.transientErrors.Forget(key)
		return queue.Result{}, nil
	}
	if err != nil {
		return queue.Result{}, err
	}
	now := c.clock.Now()
	if !c.wanted(job, now) {
		c.opaque.attempts.Drop(key)
		c.transientErrors.Forget(key)
		return queue.Result{}, nil
	}
	seen, err := c.gather(ctx, key, job, now)
	if err != nil {
		return queue.Result{}, err
	}
	return c.reconcile(ctx, job, seen, now)
}

// reconcile decides, acts and writes the status.
func (c *Controller) reconcile(ctx context.Context, job *trainer.TrainJob, seen observation, now time.Time) (queue.Result, error) {
	plan := decide(job, seen)
	blocked, failed := c.act(ctx, job, plan)
	failed = cmp.Or(failed, seen.readErr)
	blocked = cmp.Or(blocked, c.transientErrors.Cause(job, failed, now))
	opaque := seen.opaque
	if blocked != nil && opaque.runtime != nil {
		opaque = c.opaque.backOff(job, *blocked, now)
	}
	var wait time.Duration
	var err error
	switch {
	case blocked != nil || plan.failure != nil:
		c.warn(job, opaque, blocked)
		wait, err = c.reportMissing(ctx, job, trainjob.Observed{Blocked: blocked, Failure: plan.failure}, now)
	case plan.handOver != nil && failed == nil:
		wait, err = c.handOver(ctx, job, plan.handOver, now)
	}
	if err = errors.Join(err, failed); err != nil {
		return queue.Result{}, err
	}
	return queue.Result{After: queue.Soonest(wait, c.created.Recheck(job, seen.assumed), min(recheck(job, opaque, blocked, now), c.pollPeriod))}, nil
}

// wanted says whether a job gets a snapshot at all. A job whose deadline has passed
// is left to end: nothing is created for it.
func (c *Controller) wanted(job *trainer.TrainJob, now time.Time) bool {
	return trainjob.ManagedByUs(job) && !trainjob.Finished(job) && !trainjob.BeingDeleted(job) &&
		trainjob.Deadline(job, c.deadlineFrom, now).Kind != lifetime.Expired
}

// gather reads what the decision needs: from the caches, and live what they may not show.
func (c *Controller) gather(ctx context.Context, key cache.ObjectName, job *trainer.TrainJob, now time.Time) (observation, error) {
	seen, err := c.gatherCached(key, job)
	if err != nil {
		return seen, err
	}
	if seen.existing != nil {
		c.opaque.attempts.Drop(key)
		return seen, nil
	}
	switch {
	case !trainjob.External(job):
		seen.runtime, err = c.runtimes.read(job)
	case c.opaque.kinds.Has(trainjob.RuntimeKind(job)):
		seen.opaque, err = c.opaque.read(ctx, job, now)
	default:
		seen.unsupported, seen.allowed = true, c.opaque.kinds
	}
	if err != nil {
		return seen, err
	}
	seen.candidate, seen.unusable = encode(job, seen)
	if c.needsLiveRead(job, seen) {
		seen.existing, err = c.readLive(ctx, job)
		seen.readErr = apierror.IgnoreNotFound(err)
	}
	if seen.candidate != nil && seen.existing == nil && seen.readErr == nil {
		seen.ended, seen.readErr = c.endedLive(ctx, job)
	}
	return seen, nil
}

// gatherCached looks for the snapshot in the cache, and among what we created ourselves a
// moment ago, which is newer.
func (c *Controller) gatherCached(key cache.ObjectName, job *trainer.TrainJob) (observation, error) {
	if assumed, found := c.created.Get(job); found {
		return observation{existing: assumed, assumed: true}, nil
	}
	cm, err := c.snapshots.ConfigMaps(key.Namespace).Get(runtimesnapshot.Name(key.Name))
	if err != nil {
		return observation{}, apierror.IgnoreNotFound(err)
	}
	if job.Status.RuntimeSnapshot == nil && trainjob.OwnershipOf(job, cm) == trainjob.Ours {
		c.created.MarkExisted(job)
	}
	return observation{existing: cm}, nil
}

// act carries out a plan. The cause says why the job has no snapshot afterwards; with an error
// it is tried again.
func (c *Controller) act(ctx context.Context, job *trainer.TrainJob, plan plan) (*trainjob.Cause, error) {
	switch {
	case plan.create != nil:
		return c.create(ctx, job, plan.create)
	case plan.adopt != nil:
		return nil, c.adopt(ctx, job, plan.adopt)
	}
	return plan.blocked, nil
}

// create writes the snapshot. If its name is taken, the decision is made again on what is there.
func (c *Controller) create(ctx context.Context, job *trainer.TrainJob, cm *corev1.ConfigMap) (*trainjob.Cause, error) {
	created, err := c.configMaps.ConfigMaps(job.Namespace).Create(ctx, cm, metav1.CreateOptions{})
	switch meaning := apierror.Of(err); {
	case err == nil:
		c.created.Put(job, created)
		c.metrics.SnapshotTaken()
		c.emitCreated(job, created)
		return nil, nil
	case meaning == apierror.Exists:
		live, err := c.readLive(ctx, job)
		if err != nil {
			return nil, retryIfGone(err)
		}
		return c.act(ctx, job, decide(job, observation{existing: live}))
	case !meaning.RefusesCreate():
		return nil, fmt.Errorf("create ConfigMap %q: %w", cm.Name, err)
	}
	return &trainjob.Cause{
		Reason:  trainer.ReasonCreationFailed,
		Message: trainjob.Refusal("ConfigMap", cm.Name, err),
	}, queue.RetryAfter(fmt.Errorf("create ConfigMap %q: %w", cm.Name, err), trainjob.RetryAfter(job, c.clock.Now()))
}

// retryIfGone has the job synced again if a ConfigMap has gone between two requests: no event
// comes of one without our label.
func retryIfGone(err error) error {
	if apierrors.IsNotFound(err) {
		return queue.RetryAfter(err, time.Second)
	}
	return err
}

// needsLiveRead says whether the job may have a snapshot without our label, which the watch
// does not show: one written by another controller, one that conflicted before, or, when no
// new one can be taken, the one it had.
func (c *Controller) needsLiveRead(job *trainer.TrainJob, seen observation) bool {
	if trainjob.Inherited(job) {
		return true
	}
	if seen.candidate != nil {
		return status.RefusedFor(job, trainer.ReasonSnapshotConflict) // else that write finds what is in its way
	}
	return job.Status.Lifecycle == nil || job.Status.RuntimeSnapshot != nil || c.hasJobSet(job)
}

// hasJobSet says whether the cache holds a JobSet of the job's own.
func (c *Controller) hasJobSet(job *trainer.TrainJob) bool {
	js, err := c.jobSets.JobSets(job.Namespace).Get(job.Name)
	return err == nil && trainjob.OwnershipOf(job, js) == trainjob.Ours
}

// endedLive asks the API server before a snapshot is taken once more: when a job is
// deleted, the watch may show its snapshot going away first.
func (c *Controller) endedLive(ctx context.Context, job *trainer.TrainJob) (bool, error) {
	if job.Status.RuntimeSnapshot == nil && !c.created.Existed(job) {
		return false, nil
	}
	current, err := status.LiveTrainJob(ctx, c.trainJobs, job)
	if err != nil {
		return false, err
	}
	return current == nil || trainjob.BeingDeleted(current) || trainjob.Finished(current), nil
}

// emitCreated emits the event of a new snapshot; the status writer warns if its digest
// differs.
func (c *Controller) emitCreated(job *trainer.TrainJob, cm *corev1.ConfigMap) {
	status.Emit(c.recorder, job, corev1.EventTypeNormal, status.EventSnapshotCreated,
		fmt.Sprintf("took the snapshot of %s in ConfigMap %q", describeRuntime(job), cm.Name))
}

// readLive reads the ConfigMap of the snapshot's name, whoever owns it: the watch sees
// only those that carry our label.
func (c *Controller) readLive(ctx context.Context, job *trainer.TrainJob) (*corev1.ConfigMap, error) {
	name := runtimesnapshot.Name(job.Name)
	cm, err := c.configMaps.ConfigMaps(job.Namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("read ConfigMap %q: %w", name, err)
	}
	if trainjob.OwnershipOf(job, cm) == trainjob.Ours && labelled(job, cm) {
		c.created.Put(job, cm)
	}
	return cm, nil
}

// adopt puts our label on a snapshot that this very job owns but that was written
// without it, so that the watch sees it. Nothing else of it is touched.
func (c *Controller) adopt(ctx context.Context, job *trainer.TrainJob, cm *corev1.ConfigMap) error {
	patch := fmt.Appendf(nil, `{"metadata":{"uid":%q,"labels":{%q:%q}}}`, cm.UID, trainer.LabelTrainJobName, job.Name)
	adopted, err := c.configMaps.ConfigMaps(cm.Namespace).Patch(ctx, cm.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	if err != nil {
		return retryIfGone(fmt.Errorf("label ConfigMap %q: %w", cm.Name, err))
	}
	c.created.Put(job, adopted)
	return nil
}

// reportMissing writes why the job has no snapshot, unless it has a JobSet: then its
// status speaks of that, and the jobset controller writes it.
func (c *Controller) reportMissing(ctx context.Context, job *trainer.TrainJob, found trainjob.Observed, now time.Time) (time.Duration, error) {
	if !trainjob.External(job) && c.hasJobSet(job) {
		return 0, nil
	}
	wait, err := c.status.Report(ctx, job, found, now)
	if err != nil || wait > 0 {
		return wait, err
	}
	for _, cause := range []*trainjob.Cause{found.Blocked, found.Failure} {
		if refusal, ok := status.SnapshotRefusal(job, cause); ok {
			c.metrics.SnapshotRefused(refusal)
		}
	}
	return 0, nil
}

// handOver records the snapshot of an external job and, once it may run, leaves its status
// to its builder.
func (c *Controller) handOver(ctx context.Context, job *trainer.TrainJob, snapshot *corev1.ConfigMap, now time.Time) (time.Duration, error) {
	var found trainjob.Observed
	if !trainjob.SnapshotRecorded(job, snapshot) {
		found.Snapshot = runtimesnapshot.Reference(snapshot)
	}
	return c.status.Report(ctx, job, found, now)
}

// warn tells that the snapshot of a job that its builder has taken over is gone and
// cannot be taken again, which is no state of the job.
func (c *Controller) warn(job *trainer.TrainJob, opaque opaqueResult, blocked *trainjob.Cause) {
	if blocked != nil && opaque.changed && trainjob.HandedOver(job) {
		status.Emit(c.recorder, job, corev1.EventTypeWarning, blocked.Reason, "the job has lost its snapshot: "+blocked.Message)
	}
}

// recheck says when to look again without an event: for a ConfigMap in the way, because
// one without our label is invisible to the watch, and for an opaque runtime.
func recheck(job *trainer.TrainJob, opaque opaqueResult, blocked *trainjob.Cause, now time.Time) time.Duration {
	switch {
	case blocked == nil:
		return 0
	case blocked.Reason == trainer.ReasonSnapshotConflict:
		return trainjob.RecheckAfter(job, now)
	}
	return opaque.requeueAfter
}
