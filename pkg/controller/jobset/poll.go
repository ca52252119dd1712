package jobset

import (
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/informer"
)

// pollInterval is how often PodGroups and child Jobs are read. They are not watched,
// because they matter only to the few jobs that wait for pods.
const pollInterval = 10 * time.Second

// polled is the last result of a poll.
type polled[T any] struct {
	value T
	at    time.Time
}

// poll calls read at most once per interval for a job, and returns the latest value and the
// time until the next poll.
func poll[T any](results *informer.Memory[polled[T]], job *trainer.TrainJob, pollPeriod time.Duration, now time.Time, read func() T) (T, time.Duration) {
	interval := min(pollInterval, pollPeriod)
	last, known := results.Get(job)
	if !known || !now.Before(last.at.Add(interval)) {
		last = polled[T]{value: read(), at: now}
		results.Put(job, last)
	}
	return last.value, last.at.Add(interval).Sub(now)
}
