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

// authoritiesAgain is when to look again for authorities that could not be written. Those
// that pods have are good for weeks.
const authoritiesAgain = time.Minute

// letReport tells the pods of a JobSet that is about to be created where to report. Only
// then: JobSets that exist stay as they are, whatever this process is told.
func (c *Controller) letReport(ctx context.Context, job *trainer.TrainJob, objects *render.Objects) *outcome {
	if c.progress == nil {
		return nil
	}
	objects.ReportProgress(job, c.progress.URL)
	return c.writeAuthorities(ctx, job, objects.JobSet)
}

// writeAuthorities makes the ConfigMap with the authorities that the pods of a JobSet
// trust, or brings it up to date. It is the one writer of it.
func (c *Controller) writeAuthorities(ctx context.Context, job *trainer.TrainJob, js *jobset.JobSet) *outcome {
	if c.progress == nil || js == nil || js.Annotations[trainer.AnnotationProgress] == "" {
		return nil
	}
	authorities := c.progress.Authorities()
	if authorities == "" {
		return nil // they are told of, and no job waits for them
	}
	return c.helpers.ensureConfigMap(ctx, job, render.Authorities(job, authorities), true)
}

// renewAuthorities is writeAuthorities for pods that run already. What goes wrong is not
// for them to suffer from: it says when to look again.
func (c *Controller) renewAuthorities(ctx context.Context, job *trainer.TrainJob, js *jobset.JobSet) time.Duration {
	trouble := c.writeAuthorities(ctx, job, js)
	if trouble == nil {
		return 0
	}
	if trouble.err != nil && !errors.Is(trouble.err, context.Canceled) {
		klog.FromContext(ctx).V(2).Info("The authorities that a job's pods trust could not be written", "err", trouble.err)
	}
	return authoritiesAgain
}

// followAuthorities wakes all jobs whose pods are to trust others than before, until ctx
// ends.
func (c *Controller) followAuthorities(ctx context.Context) {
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
