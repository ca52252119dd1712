package status

import (
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
)

// intervals are the minimum times between a status write and a minor next one.
var intervals = map[trainjob.Change]time.Duration{
	trainjob.Details: time.Second,
	// Our own write comes back as an event, which makes the controller try again at
	// once; an API error that reads differently each time must not become a loop.
	trainjob.Rewording: 30 * time.Second,
}

// cacheLagDelay is how long a cache that does not show our own write yet is waited for,
// should the event of that write not come.
const cacheLagDelay = time.Second

// write is the last write of a job's status: when it was, and onto which version of the
// job. It may be forgotten: then one write comes early or fails with a conflict.
type write struct {
	at   time.Time
	onto string
}

// throttled is how long a change of this kind has to wait; 0 means it may be written now.
func (w *Writer) throttled(job *trainer.TrainJob, change trainjob.Change, now time.Time) time.Duration {
	last, found := w.last.Get(job)
	if !found {
		return 0
	}
	if last.onto == job.ResourceVersion {
		return cacheLagDelay // this is the job as it was before our write
	}
	if rest := intervals[change] - now.Sub(last.at); rest > 0 && rest <= intervals[change] {
		return rest
	}
	return 0
}
