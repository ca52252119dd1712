package preflight

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/apierror"
	"github.com/trainjob/controller/pkg/preflight/report"
	"github.com/trainjob/controller/pkg/queue"
	"github.com/trainjob/controller/pkg/status"
	"github.com/trainjob/controller/pkg/trainjob"
)

// sync writes the worst report of a job into its status, and emits events for those that are new.
func (c *Controller) sync(ctx context.Context, key cache.ObjectName) (queue.Result, error) {
	deleted, err := c.deleted.ByIndex(byJob, key.String())
	if err != nil {
		return queue.Result{}, err
	}
	result, err := c.syncWith(ctx, key, deleted)
	if err == nil && result.After == 0 {
		for _, pod := range deleted {
			err = errors.Join(err, c.deleted.Delete(pod))
		}
	}
	return result, err
}

// syncWith is sync, given the job's deleted pods.
func (c *Controller) syncWith(ctx context.Context, key cache.ObjectName, deleted []any) (queue.Result, error) {
	job, err := c.jobs.TrainJobs(key.Namespace).Get(key.Name)
	if apierrors.IsNotFound(err) {
		c.status.Forget(key)
		c.events.Drop(key)
		return queue.Result{}, nil
	}
	if err != nil || !trainjob.ManagedByUs(job) || trainjob.External(job) || trainjob.Finished(job) {
		return queue.Result{}, err
	}
	all, err := c.gather(job, deleted)
	if err != nil || len(all) == 0 {
		return queue.Result{}, err
	}
	// First of all: the job's next pods may be on their way.
	quarantineErr := c.quarantineNodes(ctx, all)
	return c.report(ctx, job, all, quarantineErr)
}

// report writes what is new to the job's status, and then its events.
func (c *Controller) report(ctx context.Context, job *trainer.TrainJob, all []podReport, failed error) (queue.Result, error) {
	nodes := int32(1)
	if job.Status.Nodes != nil {
		nodes = *job.Status.Nodes
	}
	wait, err := c.status.Write(ctx, job, trainjob.WithPreflight(job, worst(all, nodes)), c.clock.Now())
	if apierror.Of(err) == apierror.Gone {
		return queue.Result{}, failed // deleted in the meantime
	}
	if err != nil || wait > 0 {
		return queue.Result{After: wait}, errors.Join(failed, err)
	}
	for _, r := range c.newReports(job, all) {
		status.Emit(c.recorder, job, corev1.EventTypeWarning, r.reason, r.eventMessage())
	}
	return queue.Result{}, failed
}

// gather reads the reports of the job's pods out of the cache. Those of deleted pods count
// until a later run has one.
func (c *Controller) gather(job *trainer.TrainJob, deleted []any) ([]podReport, error) {
	js, err := c.jobSets.JobSets(job.Namespace).Get(job.Name)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil || trainjob.OwnershipOf(job, js) != trainjob.Ours {
		return nil, err
	}
	found, err := c.pods.GetIndexer().ByIndex(byJob, cache.MetaObjectToName(job).String())
	if err != nil {
		return nil, err
	}
	if all := reports(podsOf(js, append(found, deleted...))); len(all) > 0 {
		return all, nil
	}
	return reports(podsOf(js, deleted)), nil
}

func podsOf(js *jobset.JobSet, objects []any) []*corev1.Pod {
	var pods []*corev1.Pod
	for _, object := range objects {
		if pod, ok := object.(*corev1.Pod); ok && ofJobSet(pod, js) {
			pods = append(pods, pod)
		}
	}
	return pods
}

// quarantineNodes marks the nodes at fault, where that is switched on.
func (c *Controller) quarantineNodes(ctx context.Context, all []podReport) error {
	if c.quarantine == nil {
		return nil
	}
	var errs []error
	for _, r := range all {
		if r.outcome == report.Reschedule && r.faulty && r.node != "" {
			errs = append(errs, c.quarantine.mark(ctx, r))
		}
	}
	return errors.Join(errs...)
}

// newReports are the reports worth an event that had none. Pods that are gone are forgotten.
// After a restart of this process, those up to the time in the job's status count as emitted.
func (c *Controller) newReports(job *trainer.TrainJob, all []podReport) []podReport {
	before, known := c.events.Get(job)
	now := map[types.UID]time.Time{}
	var fresh []podReport
	for _, r := range all {
		if !r.outcome.Worse(report.Pass) {
			continue
		}
		now[r.pod] = r.finished
		last, seen := before[r.pod]
		if seen && !r.finished.After(last) || !known && job.Status.Preflight != nil && !r.finished.After(job.Status.Preflight.Time.Time) {
			continue
		}
		fresh = append(fresh, r)
	}
	c.events.Put(job, now)
	return fresh
}
