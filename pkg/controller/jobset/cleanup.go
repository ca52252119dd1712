package jobset

import (
	"context"
	"errors"
	"slices"

	"k8s.io/client-go/tools/cache"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/queue"
	"github.com/trainjob/controller/pkg/trainjob"
)

// cleanupWorkers is small so that a thousand deadlines in one second do not delay status writes
// and new jobs.
const cleanupWorkers = 3

// syncFinished cleans up after a job that is Complete or Failed: a JobSet that still runs
// after its job's deadline goes, so does the gang it was scheduled in, and the counters
// follow what is left.
func (c *Controller) syncFinished(ctx context.Context, key cache.ObjectName) (queue.Result, error) {
	job, err := c.get(key)
	if err != nil || job == nil {
		return queue.Result{}, err
	}
	if !trainjob.Finished(job) {
		c.queue.Add(key) // another job of that name
		return queue.Result{}, nil
	}
	c.forgetUnfinished(key)
	now := c.clock.Now()
	seen, err := c.gatherCached(key, job)
	if err != nil {
		return queue.Result{}, err
	}
	own := seen.own(job)
	var deleted error
	if own != nil && own.DeletionTimestamp.IsZero() && trainjob.JobSetEnd(own) == nil && trainjob.FailedFor(job, trainer.ReasonDeadlineExceeded) {
		deleted = c.writer.deleteUnended(ctx, own)
	}
	released := c.releaseGang(ctx, job, seen)
	wait, err := c.status.Report(ctx, job, trainjob.Observed{JobSet: own}, now)
	return queue.Result{After: wait}, errors.Join(deleted, released, err)
}

// releaseGang deletes the gang objects of a finished job, so that the scheduler stops
// waiting for its pods. Without a readable snapshot they are garbage-collected with the job.
func (c *Controller) releaseGang(ctx context.Context, job *trainer.TrainJob, seen observation) error {
	if _, done := c.released.Get(job); done || trainjob.BeingDeleted(job) {
		return nil
	}
	objects := c.gangOf(job, seen)
	if len(objects) == 0 {
		return nil // it never had any
	}
	for _, object := range slices.Backward(objects) {
		left, err := c.helpers.mayHave(ctx, job, object)
		if err == nil && left {
			err = c.helpers.release(ctx, job, object)
		}
		if err != nil {
			return err
		}
	}
	c.released.Put(job, struct{}{})
	return nil
}
