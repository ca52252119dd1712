package jobset

import (
	"context"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/apierror"
	"github.com/trainjob/controller/pkg/queue"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/status"
	"github.com/trainjob/controller/pkg/trainjob"
)

// requeueDelay is the fallback for a sync that waits for an event, in case it never comes.
const requeueDelay = time.Second

// outcome is the result of act. The zero value means that nothing had to be done.
type outcome struct {
	// jobSet as it was written or read live; nil if it is as it was seen.
	jobSet *jobset.JobSet
	// blocked is what keeps the job from running.
	blocked *trainjob.Cause
	// nodes is the number of training nodes, if the job's objects were built.
	nodes *int32
	// elastic is the new status.elastic, nil to keep it.
	elastic *trainer.ElasticStatus
	// requeueAfter is the delay of the next sync, zero for none. It is ignored with an error.
	requeueAfter time.Duration
	err          error
}

// act carries out what was decided, with at most one write to the JobSet.
func (c *Controller) act(ctx context.Context, job *trainer.TrainJob, seen observation, plan plan) outcome {
	switch plan.action {
	case create:
		return c.create(ctx, job, seen)
	case suspend:
		written, err := c.writer.suspend(ctx, seen.jobSet)
		return c.changed(job, written, err)
	case refresh:
		return c.refresh(ctx, job, seen)
	case remake:
		return c.remake(ctx, job, seen)
	case scale:
		return c.scale(ctx, job, seen)
	case resume:
		return c.resume(ctx, job, seen)
	}
	done := c.explainNodes(job, seen)
	done.blocked = plan.blocked
	done.requeueAfter = queue.Soonest(done.requeueAfter, c.renewCABundle(ctx, job, seen.own(job)))
	return done
}

// changed is the outcome of a write to a JobSet. If that has been deleted or changed in
// the meantime, its event is on the way.
func (c *Controller) changed(job *trainer.TrainJob, written *jobset.JobSet, err error) outcome {
	switch meaning := apierror.Of(err); {
	case err == nil:
		return outcome{jobSet: written}
	case meaning == apierror.Gone:
		return outcome{}
	case !meaning.Refusal():
		return outcome{err: err}
	}
	return rejected(job, c.clock.Now(), trainjob.Refusal("JobSet", job.Name, err), fmt.Errorf("write JobSet: %w", err))
}

// create makes the JobSet from the snapshot.
func (c *Controller) create(ctx context.Context, job *trainer.TrainJob, seen observation) outcome {
	objects, cause := c.objectsOf(job, seen.snapshot)
	if cause != nil {
		return outcome{blocked: cause}
	}
	if wanted, err := c.stillWanted(ctx, job, seen); err != nil || !wanted {
		return outcome{err: err, requeueAfter: requeueDelay}
	}
	done := c.createFrom(ctx, job, objects)
	done.nodes, done.elastic = &objects.Nodes, elasticOf(job, objects)
	return done
}

func (c *Controller) createFrom(ctx context.Context, job *trainer.TrainJob, objects *render.Objects) outcome {
	if failed := c.helpers.ensure(ctx, job, objects, true); failed != nil {
		return *failed
	}
	if failed := c.enableProgress(ctx, job, objects); failed != nil {
		return *failed
	}
	js, err := c.writer.create(ctx, objects.JobSet)
	switch meaning := apierror.Of(err); {
	case err == nil:
		c.created.Put(job, js)
		c.metrics.JobSetCreated()
		c.emitCreated(job)
		return outcome{jobSet: js}
	case meaning == apierror.Exists:
		return c.readExisting(ctx, job)
	case !meaning.RefusesCreate():
		return outcome{err: fmt.Errorf("create JobSet: %w", err)}
	}
	return rejected(job, c.clock.Now(), creationMessage(job, err), fmt.Errorf("create JobSet: %w", err))
}

// stillWanted reads a job live before its JobSet is created, unless the job is new: the
// cache may not show yet that it was deleted or suspended again.
func (c *Controller) stillWanted(ctx context.Context, job *trainer.TrainJob, seen observation) (bool, error) {
	if job.Status.StartTime == nil && job.Generation <= 1 && !c.created.Existed(job) {
		return true, nil // new, and created to run
	}
	current, err := status.LiveTrainJob(ctx, c.trainJobs, job)
	if err != nil || current == nil {
		return false, err
	}
	unchanged := current.Generation == job.Generation && !trainjob.Finished(current)
	return unchanged && decide(current, seen).action == create, nil
}

// rejected is the outcome of a write that the API server has refused, as for a quota or an
// admission policy: the status has the message, and the write is retried without error logs.
func rejected(job *trainer.TrainJob, now time.Time, message string, err error) outcome {
	return outcome{
		blocked: &trainjob.Cause{Reason: trainer.ReasonCreationFailed, Message: message},
		err:     queue.RetryAfter(err, trainjob.RetryAfter(job, now)),
	}
}

// creationMessage names the snapshot when what it contains was refused.
func creationMessage(job *trainer.TrainJob, err error) string {
	if apierror.Of(err).Content() {
		return fmt.Sprintf("the JobSet built from the snapshot and the job is refused: %s; correct the job, or correct the runtime and delete ConfigMap %q",
			trainjob.Abridged(err.Error()), runtimesnapshot.Name(job.Name))
	}
	return trainjob.Refusal("JobSet", job.Name, err)
}

// emitCreated emits the event of a new JobSet, as a warning if it replaces one.
func (c *Controller) emitCreated(job *trainer.TrainJob) {
	if job.Status.StartTime != nil {
		status.Emit(c.recorder, job, corev1.EventTypeWarning, status.EventJobSetRecreated,
			fmt.Sprintf("JobSet %q was deleted while the job was unfinished and has been created again: to stop the job, suspend or delete it", job.Name))
		return
	}
	status.Emit(c.recorder, job, corev1.EventTypeNormal, status.EventJobSetCreated, fmt.Sprintf("created JobSet %q", job.Name))
}

// readExisting reads the JobSet live after a create has failed with AlreadyExists.
func (c *Controller) readExisting(ctx context.Context, job *trainer.TrainJob) outcome {
	js, err := c.writer.get(ctx, job.Namespace, job.Name)
	if err != nil {
		return outcome{err: queue.RetryAfter(fmt.Errorf("read JobSet: %w", err), requeueDelay)}
	}
	seen := observation{jobSet: js}
	if seen.own(job) != nil {
		c.created.Put(job, js)
	}
	return outcome{jobSet: seen.own(job), blocked: decide(job, seen).blocked, requeueAfter: requeueDelay}
}

// liveJobSet reads the JobSet live, and returns an outcome instead unless it is still
// the same one and meets the condition.
func (c *Controller) liveJobSet(ctx context.Context, cached *jobset.JobSet, condition func(*jobset.JobSet) bool) (*jobset.JobSet, *outcome) {
	live, err := c.writer.get(ctx, cached.Namespace, cached.Name)
	switch {
	case apierror.Of(err) == apierror.Gone:
		return nil, &outcome{} // its event is on the way
	case err != nil:
		return nil, &outcome{err: fmt.Errorf("read JobSet: %w", err)}
	case live.UID != cached.UID || !condition(live):
		return nil, &outcome{requeueAfter: requeueDelay}
	}
	return live, nil
}

// refresh brings a suspended JobSet up to date with the job's patches.
func (c *Controller) refresh(ctx context.Context, job *trainer.TrainJob, seen observation) outcome {
	objects, cause := c.objectsOf(job, seen.snapshot)
	if cause != nil {
		return outcome{blocked: cause}
	}
	live, failed := c.liveJobSet(ctx, seen.jobSet, trainjob.JobSetSuspended)
	if failed != nil {
		return *failed
	}
	written, err := c.writer.refresh(ctx, live, objects.JobSet)
	done := c.changed(job, written, err)
	if late := render.Unapplied(job.Spec.RuntimePatches, live, objects.JobSet); done.err == nil && len(late) > 0 {
		status.Emit(c.recorder, job, corev1.EventTypeWarning, status.EventPatchNotApplied,
			"spec.runtimePatches has changed what a JobSet that exists cannot take: "+strings.Join(late, ", ")+"; the job goes on without that: create it again to apply it")
	}
	return done
}

// remake has JobSet recreate the child Jobs that a refresh made stale.
func (c *Controller) remake(ctx context.Context, job *trainer.TrainJob, seen observation) outcome {
	live, failed := c.liveJobSet(ctx, seen.jobSet, trainjob.JobSetSuspended)
	if failed != nil {
		return *failed
	}
	if !allMarked(live) {
		return c.refresh(ctx, job, seen)
	}
	if renewed, err := c.writer.renewJobs(ctx, live); err != nil || !renewed {
		return outcome{err: err, requeueAfter: requeueDelay}
	}
	written, err := c.writer.remade(ctx, live)
	return c.changed(job, written, err)
}

// resume lets a suspended JobSet run, if a live look at both objects confirms that
// this is what is wanted: Kueue suspends a TrainJob and its JobSet too, and a cache that
// is a moment old must not undo that.
//
// The JobSet is read first. An eviction before that shows in the TrainJob, and one after it
// changes the resourceVersion that the write carries.
func (c *Controller) resume(ctx context.Context, job *trainer.TrainJob, seen observation) outcome {
	live, err := c.writer.get(ctx, job.Namespace, job.Name)
	if err != nil {
		return outcome{err: queue.RetryAfter(fmt.Errorf("read JobSet: %w", err), requeueDelay)}
	}
	current, err := status.LiveTrainJob(ctx, c.trainJobs, job)
	if err != nil || current == nil {
		return outcome{err: err} // if it is gone, its event is on the way
	}
	if live.UID != seen.jobSet.UID || decide(current, observation{jobSet: live, unscalable: seen.unscalable}).action != resume {
		return outcome{requeueAfter: requeueDelay}
	}
	if renewed, err := c.writer.renewJobs(ctx, live); err != nil || !renewed {
		return outcome{err: err, requeueAfter: requeueDelay}
	}
	// Without a snapshot to build from there is no telling what its helpers are, and those
	// it was created with stay.
	if objects, cause := c.objectsOf(current, seen.snapshot); cause == nil {
		if failed := c.helpers.ensure(ctx, current, objects, false); failed != nil {
			return *failed
		}
	}
	written, err := c.writer.resume(ctx, live)
	return c.changed(job, written, err)
}
