package jobset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/cache"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/apierror"
	"github.com/trainjob/controller/pkg/lifetime"
	"github.com/trainjob/controller/pkg/metrics"
	"github.com/trainjob/controller/pkg/queue"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/status"
	"github.com/trainjob/controller/pkg/trainjob"
)

// sync brings the JobSet to what the job wants and the job's status to what the
// JobSet says.
func (c *Controller) sync(ctx context.Context, key cache.ObjectName) (queue.Result, error) {
	job, err := c.get(key)
	if err != nil || job == nil {
		return queue.Result{}, err
	}
	if trainjob.Finished(job) {
		c.cleanup.Add(key)
		return queue.Result{}, nil
	}
	now := c.clock.Now()
	if trainjob.Deadline(job, c.deadlineFrom, now).Kind == lifetime.Expired {
		return queue.Result{}, nil // the lifecycle controller ends it
	}
	seen, err := c.gather(ctx, key, job)
	if err != nil {
		return queue.Result{}, err
	}
	if seen.own(job) == nil && seen.snapshot == nil {
		return queue.Result{}, nil // the snapshot controller writes its status
	}
	if limited := trainjob.WithRunPolicy(job, c.runPolicy(job, seen)); trainjob.Deadline(limited, c.deadlineFrom, now).Kind == lifetime.Expired {
		// Its runtime came after the time that the runtime gives it: nothing is created, and
		// what is recorded ends it.
		wait, err := c.status.Report(ctx, job, c.observed(job, seen, outcome{}), now)
		return queue.Result{After: wait}, err
	}
	if wait := trainjob.AwaitsPreflight(job, seen.own(job), now); wait > 0 {
		return queue.Result{After: wait}, nil // the report's event comes sooner
	}
	return c.reconcile(ctx, job, seen, now)
}

// reconcile decides, acts and writes the status.
func (c *Controller) reconcile(ctx context.Context, job *trainer.TrainJob, seen observation, now time.Time) (queue.Result, error) {
	c.warn(job, seen)
	refused := c.scalingRefused(job, now)
	seen.unscalable = refused > 0
	done := c.act(ctx, job, seen, decide(job, seen))
	done.blocked = cmp.Or(done.blocked, c.transientErrors.Cause(job, done.err, now))
	observed := c.observed(job, seen, done)
	var obstaclePoll, schedulerPoll, nodesPoll time.Duration
	if done.err == nil && done.blocked == nil {
		observed.Obstacle, obstaclePoll = c.pollObstacle(ctx, job, observed.JobSet, seen.snapshot, now)
	}
	observed.Scheduler, schedulerPoll = c.pollScheduler(ctx, job, seen, observed.JobSet, now)
	observed.ReadyNodes, nodesPoll = c.pollReadyNodes(ctx, job, observed.JobSet, now)
	wait, err := c.status.Report(ctx, job, observed, now)
	if err == nil && wait == 0 {
		c.countRefusal(job, observed.Blocked)
	}
	if err = errors.Join(err, done.err); err != nil {
		return queue.Result{}, err
	}
	return queue.Result{After: queue.Soonest(wait, done.requeueAfter, refused, obstaclePoll, schedulerPoll, nodesPoll, c.created.Recheck(job, seen.assumed))}, nil
}

// get reads a job from the cache; nil if it is gone, and then forgotten, or not ours to
// build: whatever exists of an external job is its builder's.
func (c *Controller) get(key cache.ObjectName) (*trainer.TrainJob, error) {
	job, err := c.jobs.TrainJobs(key.Namespace).Get(key.Name)
	if apierrors.IsNotFound(err) {
		c.status.Forget(key)
		c.warned.Drop(key)
		c.released.Drop(key)
		c.helpers.groups.made.Drop(key)
		c.created.Drop(key)
		c.forgetUnfinished(key)
		return nil, nil
	}
	if err != nil || !trainjob.ManagedByUs(job) || trainjob.External(job) {
		return nil, err
	}
	return job, nil
}

// forgetUnfinished drops what is remembered of jobs that wait or run: of one that has ended,
// or is gone.
func (c *Controller) forgetUnfinished(key cache.ObjectName) {
	c.obstacleChecks.Drop(key)
	c.unschedulable.Drop(key)
	c.readyNodes.Drop(key)
	c.specSizes.Drop(key)
	c.scalingRefusals.Drop(key)
	c.transientErrors.Forget(key)
}

// gather reads what the decision needs: from the caches, and live where a cache that is
// behind would do harm.
func (c *Controller) gather(ctx context.Context, key cache.ObjectName, job *trainer.TrainJob) (observation, error) {
	seen, err := c.gatherCached(key, job)
	if err != nil || seen.own(job) != nil || !trainjob.Inherited(job) {
		return seen, err
	}
	// A job taken over from another controller may have got its JobSet from that one's
	// last write, and its first status of ours must not be written past it.
	js, err := c.writer.get(ctx, key.Namespace, key.Name)
	if apierrors.IsNotFound(err) {
		return seen, nil
	}
	if err != nil {
		return seen, fmt.Errorf("read JobSet: %w", err)
	}
	seen.jobSet = js
	if trainjob.OwnershipOf(job, js) == trainjob.Ours {
		c.created.Put(job, js)
		seen.assumed = true
	}
	return seen, nil
}

// gatherCached reads what the caches have, and what we created ourselves a moment ago,
// which is newer.
func (c *Controller) gatherCached(key cache.ObjectName, job *trainer.TrainJob) (observation, error) {
	var seen observation
	assumed, found := c.created.Get(job) // first, because it is dropped once the cache has it
	js, err := c.jobSets.JobSets(key.Namespace).Get(key.Name)
	if apierror.IgnoreNotFound(err) != nil {
		return seen, err
	}
	if err == nil {
		seen.jobSet = js
	}
	if job.Status.StartTime == nil && seen.own(job) != nil {
		c.created.MarkExisted(job)
	}
	if found && seen.own(job) == nil {
		seen.jobSet, seen.assumed = assumed, true
	}
	cm, err := c.snapshots.ConfigMaps(key.Namespace).Get(runtimesnapshot.Name(key.Name))
	if err == nil && trainjob.OwnershipOf(job, cm) == trainjob.Ours {
		seen.snapshot = cm
	}
	return seen, apierror.IgnoreNotFound(err)
}

// observed is what the status is to be computed from, after what was seen and done.
func (c *Controller) observed(job *trainer.TrainJob, seen observation, done outcome) trainjob.Observed {
	observed := trainjob.Observed{JobSet: cmp.Or(done.jobSet, seen.own(job)), Blocked: done.blocked, Nodes: done.nodes, Elastic: done.elastic}
	if seen.snapshot != nil && !trainjob.SnapshotRecorded(job, seen.snapshot) {
		observed.Snapshot, observed.RunPolicy = runtimesnapshot.Reference(seen.snapshot), c.runPolicy(job, seen)
	}
	if job.Status.Nodes == nil && done.nodes == nil {
		// Suspended from the start, or created just before a crash: known all the same.
		if objects, cause := c.objectsOf(job, seen.snapshot); cause == nil {
			observed.Nodes, observed.Elastic = &objects.Nodes, elasticOf(job, objects)
		}
	}
	return observed
}

// runPolicy is what the runtime says about the job's time limits, nil once they have been
// recorded. A snapshot that cannot be read says nothing; it builds nothing either.
func (c *Controller) runPolicy(job *trainer.TrainJob, seen observation) *trainer.RunPolicy {
	if seen.snapshot == nil || job.Status.RuntimeSnapshot != nil {
		return nil
	}
	runtime, err := c.decoder.Decode(seen.snapshot)
	if err != nil {
		return nil
	}
	return runtime.Spec.RunPolicy
}

// countRefusal counts a snapshot that exists and cannot be used. What the API server
// says here is about other objects.
func (c *Controller) countRefusal(job *trainer.TrainJob, cause *trainjob.Cause) {
	refusal, ok := status.SnapshotRefusal(job, cause)
	if ok && refusal != metrics.RefusalCreation {
		c.metrics.SnapshotRefused(refusal)
	}
}
