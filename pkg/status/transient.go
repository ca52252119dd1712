package status

import (
	"context"
	"errors"
	"fmt"
	"time"

	"k8s.io/client-go/tools/cache"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/apierror"
	"github.com/trainjob/controller/pkg/informer"
	"github.com/trainjob/controller/pkg/trainjob"
)

// transientErrorGrace is how long transient errors may last before the status reports them.
const transientErrorGrace = 30 * time.Second

// TransientErrors remembers since when the API server has been busy or unreachable for each
// job. The zero value is ready for use.
type TransientErrors struct {
	since informer.Memory[time.Time]
}

// Cause returns what the status must say about a sync's error: nil unless it is transient
// and has outlasted the grace period. During that period an earlier CreationFailed is kept.
func (errs *TransientErrors) Cause(job *trainer.TrainJob, err error, now time.Time) *trainjob.Cause {
	if errors.Is(err, context.Canceled) {
		return nil // this process ends
	}
	meaning := apierror.Of(err)
	if meaning != apierror.Transient && meaning != apierror.NoAnswer {
		errs.Forget(cache.MetaObjectToName(job))
		return nil
	}
	since, known := errs.since.Get(job)
	if !known || since.After(now) {
		since = now
		errs.since.Put(job, since)
	}
	if now.Sub(since) < transientErrorGrace {
		if job.Status.State == trainer.TrainJobPending && job.Status.Reason == trainer.ReasonCreationFailed {
			return &trainjob.Cause{Reason: job.Status.Reason, Message: job.Status.Message}
		}
		return nil
	}
	what := "the API server has been too busy for what the job needs"
	if meaning == apierror.NoAnswer {
		what = "there has been no answer of the API server to what the job needs"
	}
	return &trainjob.Cause{
		Reason:  trainer.ReasonCreationFailed,
		Message: fmt.Sprintf("since %s %s; it is asked again within a minute: %v", since.UTC().Format(time.RFC3339), what, err),
	}
}

// Forget drops a job that is gone, or whose calls fail no longer.
func (errs *TransientErrors) Forget(key cache.ObjectName) { errs.since.Drop(key) }
