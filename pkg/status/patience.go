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

// patienceFor is how long calls for a job may fail, for reasons that pass by themselves,
// before its user is told.
const patienceFor = 30 * time.Second

// Patience remembers since when calls for jobs have failed for reasons that pass by
// themselves: an API server that is busy, or does not answer. Forgetting it, as a restart
// does, costs half a minute. The zero value is ready for use.
type Patience struct {
	since informer.Memory[time.Time]
}

// Cause says what the status of an unfinished job has to say of the error with which the
// calls for it have ended now: nil if nothing, because there is none, or it means something
// else, or may yet pass. Until then a job that was refused keeps saying so.
func (p *Patience) Cause(job *trainer.TrainJob, err error, now time.Time) *trainjob.Cause {
	if errors.Is(err, context.Canceled) {
		return nil // this process ends
	}
	meaning := apierror.Of(err)
	if meaning != apierror.Passing && meaning != apierror.NoAnswer {
		p.Forget(cache.MetaObjectToName(job))
		return nil
	}
	since, known := p.since.Get(job)
	if !known || since.After(now) {
		since = now
		p.since.Put(job, since)
	}
	if now.Sub(since) < patienceFor {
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
func (p *Patience) Forget(key cache.ObjectName) { p.since.Drop(key) }
