package jobset

import (
	"cmp"
	"context"
	"encoding/json"
	"sync"
	"time"

	"k8s.io/client-go/dynamic"
	batchclient "k8s.io/client-go/kubernetes/typed/batch/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
	jobsetclient "sigs.k8s.io/jobset/client-go/clientset/versioned/typed/jobset/v1alpha2"
	jobsetinformers "sigs.k8s.io/jobset/client-go/informers/externalversions/jobset/v1alpha2"
	jobsetlisters "sigs.k8s.io/jobset/client-go/listers/jobset/v1alpha2"

	trainerclient "github.com/trainjob/controller/generated/clientset/versioned/typed/trainer/v1alpha1"
	trainerinformers "github.com/trainjob/controller/generated/informers/externalversions/trainer/v1alpha1"
	trainerlisters "github.com/trainjob/controller/generated/listers/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/informer"
	"github.com/trainjob/controller/pkg/metrics"
	"github.com/trainjob/controller/pkg/queue"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/status"
	"github.com/trainjob/controller/pkg/trainjob"
)

// Config is what the controller works with.
type Config struct {
	TrainJobs trainerclient.TrainJobsGetter
	JobSets   jobsetclient.JobSetsGetter
	Jobs      batchclient.JobsGetter
	// What a JobSet may need beside it. Gangs are the objects of whichever gang scheduler.
	ConfigMaps corev1client.ConfigMapsGetter
	Secrets    corev1client.SecretsGetter
	Gangs      dynamic.Interface
	// Events, Pods and Services are read for jobs that wait for their pods.
	Events   corev1client.EventsGetter
	Pods     corev1client.PodsGetter
	Services corev1client.ServicesGetter
	// Informers. That of ConfigMaps is restricted to those with our label; that of
	// JobSets may strip them to metadata, spec.suspend and status.
	TrainJobInformer trainerinformers.TrainJobInformer
	JobSetInformer   jobsetinformers.JobSetInformer
	Snapshots        cache.SharedIndexInformer
	Recorder         record.EventRecorder
	Clock            clock.WithTicker
	Metrics          *metrics.Metrics
	// Progress is where the pods of new JobSets report; nil for nowhere.
	Progress *ProgressServer
	// DeadlineFrom is what deadlines count from, the same for all controllers.
	DeadlineFrom trainjob.DeadlineFrom
	// DrainTimeout is that of the queues.
	DrainTimeout time.Duration
	// PollPeriod caps the time between two polls for what a job waits for, and between two
	// retries; 0 means trainjob.MaxPollPeriod.
	PollPeriod time.Duration
}

// Controller builds and follows JobSets.
type Controller struct {
	trainJobs trainerclient.TrainJobsGetter
	writer    jobSetWriter
	helpers   helperWriter
	jobs      trainerlisters.TrainJobLister
	jobSets   jobsetlisters.JobSetLister
	snapshots corelisters.ConfigMapLister
	status    *status.Writer
	recorder  record.EventRecorder
	clock     clock.WithTicker
	metrics   *metrics.Metrics

	progress     *ProgressServer
	deadlineFrom trainjob.DeadlineFrom
	pollPeriod   time.Duration
	refusals     refusalReader
	pods         corev1client.PodsGetter
	services     corev1client.ServicesGetter

	obstacleChecks  informer.Memory[obstacleCheck]
	transientErrors status.TransientErrors
	// created bridges the moment between our CREATE and the cache showing it.
	created *informer.AssumeCache[*jobset.JobSet]
	// warned holds the last warning of each job, by subject.
	warned informer.Memory[map[string]string]
	// unschedulable holds the scheduler's message for each gang that waits.
	unschedulable   informer.Memory[polled[string]]
	readyNodes      informer.Memory[polled[int32]]
	scalingRefusals informer.Memory[scalingRefusal]
	specSizes       informer.Memory[specSize]
	// released are the finished jobs that have no gang any more.
	released informer.Memory[struct{}]
	decoder  *runtimesnapshot.Decoder
	// queue of jobs that have not finished, cleanup of those that have: thousands may
	// finish in the same second, and new jobs must not wait for them.
	queue, cleanup *queue.Queue
	// handlers of the events that wake a job, by their source.
	handlers map[cache.SharedIndexInformer]func(any)
}

// New returns a controller that does nothing before Run.
func New(cfg Config) (*Controller, error) {
	pollPeriod := cmp.Or(cfg.PollPeriod, trainjob.MaxPollPeriod)
	c := &Controller{
		trainJobs: cfg.TrainJobs,
		writer:    jobSetWriter{jobSets: cfg.JobSets, jobs: cfg.Jobs},
		helpers: helperWriter{
			configMaps: cfg.ConfigMaps, labelled: corelisters.NewConfigMapLister(cfg.Snapshots.GetIndexer()),
			secrets: cfg.Secrets, gangs: cfg.Gangs, clock: cfg.Clock,
			pollPeriod: pollPeriod, missing: missingKinds{ttl: pollPeriod},
		},
		jobs:      cfg.TrainJobInformer.Lister(),
		jobSets:   cfg.JobSetInformer.Lister(),
		snapshots: corelisters.NewConfigMapLister(cfg.Snapshots.GetIndexer()),
		status:    status.NewWriter(cfg.TrainJobs, cfg.Recorder).WithMetrics(cfg.Metrics),
		recorder:  cfg.Recorder, clock: cfg.Clock, metrics: cfg.Metrics,
		progress: cfg.Progress, deadlineFrom: cfg.DeadlineFrom, pollPeriod: pollPeriod,
		refusals: refusalReader{events: cfg.Events, clock: cfg.Clock, ttl: min(eventsTTL, pollPeriod)}, pods: cfg.Pods, services: cfg.Services,
		created: informer.NewAssumeCache[*jobset.JobSet](cfg.Clock),
		decoder: runtimesnapshot.NewDecoder(),
	}
	unfinished := queue.Config{MaxDelay: pollPeriod, Clock: cfg.Clock, Metrics: cfg.Metrics, DrainTimeout: cfg.DrainTimeout}
	finished := unfinished
	unfinished.Name, unfinished.Sync, unfinished.Large = metrics.QueueJobSet, c.sync, c.large
	finished.Name, finished.Sync = metrics.QueueCleanup, c.syncFinished
	var err error
	if c.queue, err = queue.New(unfinished); err != nil {
		return nil, err
	}
	if c.cleanup, err = queue.New(finished); err != nil {
		return nil, err
	}
	c.handlers = map[cache.SharedIndexInformer]func(any){
		cfg.TrainJobInformer.Informer(): c.enqueueJob,
		cfg.JobSetInformer.Informer():   c.enqueueJobOfJobSet,
		cfg.Snapshots:                   c.enqueueJobOfConfigMap,
	}
	return c, nil
}

// largeBytes is the size from which a job is large: thirty times that of a usual one.
const largeBytes = 100 << 10

// large estimates the size of a job's JobSet from what that is built of.
func (c *Controller) large(key cache.ObjectName) bool {
	job, err := c.jobs.TrainJobs(key.Namespace).Get(key.Name)
	if err != nil {
		return false
	}
	snapshot, err := c.snapshots.ConfigMaps(key.Namespace).Get(runtimesnapshot.Name(key.Name))
	if err != nil {
		return false
	}
	size, known := c.specSizes.Get(job)
	if !known || size.generation != job.Generation {
		spec, _ := json.Marshal(&job.Spec) // it came as JSON
		size = specSize{generation: job.Generation, bytes: len(spec)}
		c.specSizes.Put(job, size)
	}
	return size.bytes+len(snapshot.Data[runtimesnapshot.DataKey]) >= largeBytes
}

// specSize is kept because large is called under the lock of the queue.
type specSize struct {
	generation int64
	bytes      int
}

// Queues of this controller, for health checks.
func (c *Controller) Queues() []*queue.Queue { return []*queue.Queue{c.queue, c.cleanup} }

// Run works until ctx ends.
func (c *Controller) Run(ctx context.Context, workers int) {
	informer.AddHandlers(ctx, c.handlers)
	var running sync.WaitGroup
	running.Go(func() { c.queue.Run(ctx, workers) })
	running.Go(func() { c.cleanup.Run(ctx, cleanupWorkers) })
	running.Go(func() { c.watchCABundle(ctx) })
	running.Wait()
}

// enqueue gives a job to the one queue that has something to do for it. A job that is
// gone is forgotten by both: either may be at it.
func (c *Controller) enqueue(key cache.ObjectName) {
	job, err := c.jobs.TrainJobs(key.Namespace).Get(key.Name)
	if err != nil || !trainjob.Finished(job) {
		c.queue.Add(key)
	}
	if err != nil || trainjob.Finished(job) {
		c.cleanup.Add(key)
	}
}

func (c *Controller) enqueueJob(object any) {
	if key, ok := informer.Key(object); ok {
		c.enqueue(key)
	}
}

// enqueueJobOfJobSet handles events of JobSets. A JobSet has the name of its
// TrainJob, so its own key is the job's; that also wakes a job whose name was taken
// by somebody else's JobSet. JobSets that no TrainJob is named like are ignored.
func (c *Controller) enqueueJobOfJobSet(object any) {
	key, ok := informer.Key(object)
	if !ok {
		return
	}
	c.created.Observe(key, object)
	if _, owned := informer.OwnerKey(object, trainjob.Kind); !owned {
		if _, err := c.jobs.TrainJobs(key.Namespace).Get(key.Name); err != nil {
			return
		}
	}
	c.enqueue(key)
}

// enqueueJobOfConfigMap handles events of snapshots and of the authorities that pods
// trust, found by name like JobSets.
func (c *Controller) enqueueJobOfConfigMap(object any) {
	key, ok := informer.Key(object)
	if !ok {
		return
	}
	name, ok := runtimesnapshot.JobName(key.Name)
	if !ok && c.progress != nil {
		name, ok = render.JobOfAuthorities(key.Name)
	}
	if ok {
		c.enqueue(cache.ObjectName{Namespace: key.Namespace, Name: name})
	}
}
