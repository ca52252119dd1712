package lifecycle

import (
	"context"
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"
	jobsetclient "sigs.k8s.io/jobset/client-go/clientset/versioned/typed/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerclient "github.com/trainjob/controller/generated/clientset/versioned/typed/trainer/v1alpha1"
	trainerinformers "github.com/trainjob/controller/generated/informers/externalversions/trainer/v1alpha1"
	trainerlisters "github.com/trainjob/controller/generated/listers/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/apierror"
	"github.com/trainjob/controller/pkg/informer"
	"github.com/trainjob/controller/pkg/lifetime"
	"github.com/trainjob/controller/pkg/metrics"
	"github.com/trainjob/controller/pkg/queue"
	"github.com/trainjob/controller/pkg/status"
	"github.com/trainjob/controller/pkg/trainjob"
)

// Config is what the controller works with.
type Config struct {
	Client   trainerclient.TrainJobsGetter
	Jobs     trainerinformers.TrainJobInformer
	JobSets  jobsetclient.JobSetsGetter
	Recorder record.EventRecorder
	Clock    clock.WithTicker
	Metrics  *metrics.Metrics
	// DeadlineFrom is what deadlines count from, the same for all controllers.
	DeadlineFrom trainjob.DeadlineFrom
	// DrainTimeout is that of the queue.
	DrainTimeout time.Duration
	// PollPeriod caps the time between two retries; 0 leaves the default of the queue.
	PollPeriod time.Duration
}

// Controller enforces deadlines and TTLs.
type Controller struct {
	client   trainerclient.TrainJobsGetter
	jobs     trainerlisters.TrainJobLister
	jobSets  jobsetclient.JobSetsGetter
	status   *status.Writer
	recorder record.EventRecorder
	clock    clock.WithTicker
	metrics  *metrics.Metrics

	deadlineFrom trainjob.DeadlineFrom

	deadlines *queue.Queue
	ttls      *queue.Queue
	// handlers of the events that wake a job, by their source.
	handlers map[cache.SharedIndexInformer]func(any)
}

// New returns a controller that does nothing before Run.
func New(cfg Config) (*Controller, error) {
	c := &Controller{
		client: cfg.Client, jobs: cfg.Jobs.Lister(), jobSets: cfg.JobSets,
		status:   status.NewWriter(cfg.Client, cfg.Recorder).WithMetrics(cfg.Metrics),
		recorder: cfg.Recorder, clock: cfg.Clock, metrics: cfg.Metrics,
		deadlineFrom: cfg.DeadlineFrom,
	}
	deadlines := queue.Config{MaxDelay: cfg.PollPeriod, Clock: cfg.Clock, Metrics: cfg.Metrics, DrainTimeout: cfg.DrainTimeout}
	ttls := deadlines
	deadlines.Name, deadlines.Sync = metrics.QueueDeadline, c.syncDeadline
	ttls.Name, ttls.Sync = metrics.QueueTTL, c.syncTTL
	var err error
	if c.deadlines, err = queue.New(deadlines); err != nil {
		return nil, err
	}
	if c.ttls, err = queue.New(ttls); err != nil {
		return nil, err
	}
	c.handlers = map[cache.SharedIndexInformer]func(any){cfg.Jobs.Informer(): c.enqueue}
	return c, nil
}

// enqueue gives a job to the one queue that has something to do for it.
func (c *Controller) enqueue(object any) {
	key, ok := informer.Key(object)
	if !ok {
		return
	}
	job, ok := object.(*trainer.TrainJob)
	if !ok {
		return // deleted: nothing is left to do
	}
	switch timer, _ := trainjob.TimerOf(job, c.deadlineFrom, c.clock.Now()); timer {
	case trainjob.TimerDeadline:
		c.deadlines.Add(key)
	case trainjob.TimerTTL:
		c.ttls.Add(key)
	}
}

// Queues of this controller, for health checks.
func (c *Controller) Queues() []*queue.Queue {
	return []*queue.Queue{c.deadlines, c.ttls}
}

// Run works until ctx ends, with `workers` workers on each queue.
func (c *Controller) Run(ctx context.Context, workers int) {
	informer.AddHandlers(ctx, c.handlers)
	var running sync.WaitGroup
	for _, q := range c.Queues() {
		running.Go(func() { q.Run(ctx, workers) })
	}
	running.Wait()
}

// get reads a job from the cache; nil if it is gone or not ours to handle.
func (c *Controller) get(key cache.ObjectName) (*trainer.TrainJob, error) {
	job, err := c.jobs.TrainJobs(key.Namespace).Get(key.Name)
	if apierrors.IsNotFound(err) {
		c.status.Forget(key)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if !trainjob.ManagedByUs(job) {
		return nil, nil
	}
	return job, nil
}

// syncDeadline fails a job whose deadline has passed. The cached job is good enough to
// decide on: the write carries its resourceVersion and goes through only if that is
// still the present one.
func (c *Controller) syncDeadline(ctx context.Context, key cache.ObjectName) (queue.Result, error) {
	job, err := c.get(key)
	if err != nil || job == nil || trainjob.Finished(job) {
		return queue.Result{}, err
	}
	now := c.clock.Now()
	verdict := trainjob.Deadline(job, c.deadlineFrom, now)
	if verdict.Kind != lifetime.Expired {
		return queue.Result{After: verdict.Wait}, nil
	}
	seen, err := c.observe(ctx, job, now)
	if err != nil {
		return queue.Result{}, err
	}
	next := trainjob.Next(job, seen, now)
	_, err = c.status.Write(ctx, job, next, now)
	c.status.Forget(key) // there is no next write
	if apierror.Of(err) == apierror.Gone {
		return queue.Result{}, nil // deleted in the meantime: its event is on the way
	}
	if err != nil {
		return queue.Result{}, err
	}
	if trainjob.FailedFor(&trainer.TrainJob{Status: *next}, trainer.ReasonDeadlineExceeded) {
		c.metrics.DeadlineEnforced(verdict.Late + c.clock.Since(now)) // until it was written
	}
	return queue.Result{}, nil
}

// observe looks at the JobSet too: should it have ended, that end is the job's, and
// not the deadline. It looks live, because what is decided here cannot be taken back: a
// cache can lag behind by half a minute while writes work.
func (c *Controller) observe(ctx context.Context, job *trainer.TrainJob, now time.Time) (trainjob.Observed, error) {
	start, resumed := trainjob.DeadlineStart(job, c.deadlineFrom, now)
	began := "its creation"
	if resumed {
		began = "it was resumed"
	}
	seen := trainjob.Observed{Failure: &trainjob.Cause{
		Reason: trainer.ReasonDeadlineExceeded,
		Message: fmt.Sprintf("the job was not finished %d seconds (activeDeadlineSeconds) after %s at %s: create it again with more time",
			*trainjob.Limits(job).ActiveDeadlineSeconds, began, start.UTC().Format(time.RFC3339)),
	}}
	if trainjob.External(job) {
		return seen, nil // a JobSet of that name would be its builder's, which tells of its end itself
	}
	js, err := c.jobSets.JobSets(job.Namespace).Get(ctx, job.Name, metav1.GetOptions{})
	switch meaning := apierror.Of(err); {
	case meaning == apierror.Gone || meaning == apierror.MissingKind: // JobSets go with their CRD
		return seen, nil
	case err != nil:
		return seen, fmt.Errorf("read JobSet: %w", err)
	}
	if trainjob.OwnershipOf(job, js) == trainjob.Ours {
		seen.JobSet = js
	}
	return seen, nil
}

// syncTTL deletes a finished job whose time to live has passed: exactly the object that
// the verdict was made on.
func (c *Controller) syncTTL(ctx context.Context, key cache.ObjectName) (queue.Result, error) {
	job, err := c.get(key)
	if err != nil || job == nil || trainjob.BeingDeleted(job) {
		return queue.Result{}, err
	}
	now := c.clock.Now()
	verdict := trainjob.TTL(job, now)
	if verdict.Kind != lifetime.Expired {
		return queue.Result{After: verdict.Wait}, nil
	}
	err = c.client.TrainJobs(job.Namespace).Delete(ctx, job.Name, metav1.DeleteOptions{
		Preconditions:     &metav1.Preconditions{UID: &job.UID, ResourceVersion: &job.ResourceVersion},
		PropagationPolicy: ptr.To(metav1.DeletePropagationBackground),
	})
	if apierror.Of(err) == apierror.Gone {
		return queue.Result{}, nil
	}
	if err != nil {
		return queue.Result{}, fmt.Errorf("delete TrainJob: %w", err)
	}
	c.metrics.TTLEnforced(verdict.Late + c.clock.Since(now)) // until it was done
	status.Emit(c.recorder, job, corev1.EventTypeNormal, status.EventTTLExpired,
		fmt.Sprintf("deleted %d seconds (ttlSecondsAfterFinished) after it finished", *trainjob.Limits(job).TTLSecondsAfterFinished))
	return queue.Result{}, nil
}
