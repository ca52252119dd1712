package logsaver

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/pkg/trainjob/recovery"
	"github.com/trainjob/controller/pkg/util/httpserver"
	"github.com/trainjob/controller/pkg/util/logtail"
)

const (
	// maxDelay is how long the end of an attempt waits for its log. Saving continues afterward.
	maxDelay = 2 * time.Second
	// taskTimeout limits reading or writing one log, including the wait for a slot.
	taskTimeout = 10 * time.Second
	// maxEarlyReads limits the logs that are read while the root cause can still change.
	maxEarlyReads = 3
	// maxTasks and maxTasksPerNamespace limit the concurrent reads and writes.
	maxTasks             = 512
	maxTasksPerNamespace = 8
)

// Attempt is the observed state of a TrainJob's current attempt.
type Attempt struct {
	Job *trainer.TrainJob
	// JobSet is the JobSet that the TrainJob controls, or nil.
	JobSet   *jobset.JobSet
	Children podinfo.Children
	Decision recovery.Decision
}

// Saver reads and saves logs. It is safe for concurrent use, except for calls with the same TrainJob.
type Saver struct {
	config  *controller.Config
	enqueue func(cache.ObjectName)
	slots   *httpserver.Semaphore
	failing controller.Store[*failingAttempt]
}

// failingAttempt is the state of an attempt while it has a root cause.
type failingAttempt struct {
	jobSet types.UID
	reads  map[source]*read
	// saved is closed when the latest write has ended. It is nil before the first one.
	saved chan struct{}
	// deadline is when the end of the attempt stops waiting for that write.
	deadline time.Time
}

// read is the result of reading one log.
type read struct {
	// saving is true once a write has been started for the log.
	saving bool
	// done is closed once the fields below are set.
	done chan struct{}
	// text is what to save, or "".
	text string
	// logError is the error that the log shows, or nil.
	logError *recovery.LogError
}

// New returns a Saver, which does nothing unless config.SaveLogs is true. It calls enqueue when a read or write has ended.
func New(config *controller.Config, enqueue func(cache.ObjectName)) *Saver {
	return &Saver{
		config:  config,
		enqueue: enqueue,
		slots:   httpserver.NewSemaphore(maxTasks, maxTasksPerNamespace, maxTasks),
	}
}

// Observe starts to read the log of a new root cause. Call it in every sync.
func (s *Saver) Observe(ctx context.Context, a Attempt) {
	if !s.wantsLog(a) {
		s.Forget(cache.MetaObjectToName(a.Job))
		return
	}

	cause := a.Decision.LastFailure
	limit := maxEarlyReads
	if cause.Reason == trainer.FailurePeerFailed {
		limit = 1 // Leave the other reads for the real cause, which usually follows.
	}

	if state := s.stateOf(a); cause.Pod != "" && len(state.reads) < limit {
		s.startRead(ctx, a, state, cause)
	}
}

// Save starts to save the log, and to read those of the suspects, if the decision ends the attempt. It returns how much
// longer the status write should wait for that, or zero.
func (s *Saver) Save(ctx context.Context, a Attempt, now time.Time) time.Duration {
	if !s.wantsLog(a) || !a.Decision.EndsWithFailure() {
		return 0
	}

	state := s.stateOf(a)
	if state.deadline.IsZero() {
		state.deadline = now.Add(maxDelay)
	}
	if r := s.startRead(ctx, a, state, a.Decision.LastFailure); !r.saving {
		s.startWrite(ctx, a, state, r)
	}

	finished := isClosed(state.saved)
	for _, suspect := range a.Decision.Suspects {
		if r := s.startRead(ctx, a, state, suspect); !isClosed(r.done) {
			finished = false
		}
	}
	if finished {
		return 0
	}

	return max(state.deadline.Sub(now), 0)
}

// Errors returns the errors in the logs that have been read so far.
func (s *Saver) Errors(job *trainer.TrainJob) []*recovery.LogError {
	state := s.failing.Get(job)
	if state == nil {
		return nil
	}

	var found []*recovery.LogError
	for _, r := range state.reads {
		if isClosed(r.done) && r.logError != nil {
			found = append(found, r.logError)
		}
	}

	return found
}

// Forget drops the state of a TrainJob.
func (s *Saver) Forget(key cache.ObjectName) { s.failing.Delete(key) }

// wantsLog reports whether the attempt has a root cause that a log can explain.
func (s *Saver) wantsLog(a Attempt) bool {
	cause := a.Decision.LastFailure
	if !s.config.SaveLogs || cause == nil || !trainjob.IsSingleAttempt(a.JobSet) || trainjob.IsBeingDeleted(a.Job) {
		return false
	}

	hasLog := !trainjob.IsDisruption(cause.Category) && cause.Category != trainer.CategoryUnschedulable

	return hasLog && cause.Attempt == trainjob.JobSetAttempt(a.JobSet)
}

func (s *Saver) stateOf(a Attempt) *failingAttempt {
	state := s.failing.Get(a.Job)
	if state == nil || state.jobSet != a.JobSet.UID {
		state = &failingAttempt{jobSet: a.JobSet.UID, reads: map[source]*read{}}
		s.failing.Update(a.Job, func(stored **failingAttempt) { *stored = state })
	}

	return state
}

// startRead reads the log of a failure in the background, unless that has been started before.
func (s *Saver) startRead(ctx context.Context, a Attempt, state *failingAttempt, failure *trainer.Failure) *read {
	src := findSource(a, failure)
	if r := state.reads[src]; r != nil {
		return r
	}

	r := &read{done: make(chan struct{})}
	state.reads[src] = r
	cause := failure.DeepCopy()

	go func() {
		defer s.enqueue(cache.MetaObjectToName(a.Job))
		defer close(r.done)

		var tail logtail.Tail
		err := s.runTask(ctx, a.Job.Namespace, func(ctx context.Context) (err error) {
			tail, err = s.readLog(ctx, a, src)
			return err
		})
		if err != nil {
			r.text = substituteForLog(cause, err)
			return
		}

		r.text = tail.Text
		r.logError = recovery.FindLogError(cause, tail.Text, tail.PrintTimes)
	}()

	return r
}

// startWrite saves a log in the background, once it has been read.
func (s *Saver) startWrite(ctx context.Context, a Attempt, state *failingAttempt, r *read) {
	previous := state.saved
	saved := make(chan struct{})
	state.saved = saved
	r.saving = true

	go func() {
		defer s.enqueue(cache.MetaObjectToName(a.Job))
		defer close(saved)

		if previous != nil {
			<-previous // The root cause has changed, and this write must be the last.
		}
		<-r.done
		if r.text == "" {
			return
		}

		attempt := trainjob.JobSetAttempt(a.JobSet)
		err := s.runTask(ctx, a.Job.Namespace, func(ctx context.Context) error { return s.writeLog(ctx, a.Job, attempt, r.text) })
		if err != nil {
			s.config.Eventf(a.Job, corev1.EventTypeWarning, controller.EventLogNotSaved, "Cannot save the log of attempt %d: %v", attempt, err)
		}
	}()
}

// runTask runs a task in one of the namespace's slots. The task outlives the sync that started it.
func (s *Saver) runTask(ctx context.Context, namespace string, task func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), taskTimeout)
	defer cancel()

	release, ok := s.slots.Acquire(ctx, namespace)
	if !ok {
		return errors.New("too many logs are being saved")
	}
	defer release()

	return task(ctx)
}

func isClosed(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}
