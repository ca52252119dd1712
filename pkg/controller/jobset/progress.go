package jobset

import (
	"context"
	"errors"
	"time"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/trainjob"
)

// ProgressServer is where the pods of new JobSets report the progress of training.
type ProgressServer struct {
	// URL without the path of a job.
	URL string
	// Authorities are those that pods are to trust, in PEM; "" as long as there are none.
	Authorities func() string
	// Changed receives when the authorities are others than before.
	Changed <-chan struct{}
}

// enableProgress adds the progress server's address to a JobSet before it is created;
// existing JobSets are never changed for it.
func (c *Controller) enableProgress(ctx context.Context, job *trainer.TrainJob, objects *render.Objects) *outcome {
	if c.progress == nil {
		return nil
	}
	objects.ReportProgress(job, c.progress.URL)
	return c.writeCABundle(ctx, job, objects.JobSet)
}

// writeCABundle creates or updates the ConfigMap with the CAs that a JobSet's pods trust.
func (c *Controller) writeCABundle(ctx context.Context, job *trainer.TrainJob, js *jobset.JobSet) *outcome {
	if c.progress == nil || js == nil || js.Annotations[trainer.AnnotationProgress] == "" {
		return nil
	}
	authorities := c.progress.Authorities()
	if authorities == "" {
		return nil // watchCABundle enqueues the job when there are some
	}
	return c.helpers.ensureConfigMap(ctx, job, render.Authorities(job, authorities), true)
}

// renewCABundle is writeCABundle for running pods: a failure does not block the job, and
// only returns a retry delay.
func (c *Controller) renewCABundle(ctx context.Context, job *trainer.TrainJob, js *jobset.JobSet) time.Duration {
	failed := c.writeCABundle(ctx, job, js)
	if failed == nil {
		return 0
	}
	if failed.err != nil && !errors.Is(failed.err, context.Canceled) {
		klog.FromContext(ctx).V(2).Info("The authorities that a job's pods trust could not be written", "err", failed.err)
	}
	return c.pollPeriod // no sooner: the bundle that pods have is valid for weeks
}

// watchCABundle enqueues the jobs that report progress whenever the CAs change.
func (c *Controller) watchCABundle(ctx context.Context) {
	if c.progress == nil {
		return
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.progress.Changed:
		}
		all, err := c.jobSets.List(labels.Everything())
		if err != nil {
			klog.FromContext(ctx).Error(err, "Cannot list JobSets") // a cache never fails
		}
		for _, js := range all {
			if js.Annotations[trainer.AnnotationProgress] != "" && trainjob.JobSetEnd(js) == nil {
				c.enqueue(cache.MetaObjectToName(js))
			}
		}
	}
}
