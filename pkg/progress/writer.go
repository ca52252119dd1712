package progress

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerclient "github.com/trainjob/controller/generated/clientset/versioned/typed/trainer/v1alpha1"
	trainerlisters "github.com/trainjob/controller/generated/listers/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/apierror"
	"github.com/trainjob/controller/pkg/informer"
	"github.com/trainjob/controller/pkg/metrics"
	"github.com/trainjob/controller/pkg/queue"
	"github.com/trainjob/controller/pkg/trainjob"
)

const (
	// maxWaiting is how many bytes of reports may wait to be written. It is the largest
	// report of four thousand jobs, and an ordinary one of a hundred thousand.
	maxWaiting = 48 << 20
	// lastWrites is how long the reports that wait may take to be written at the end.
	lastWrites = 3 * time.Second
)

// writer writes reports, for each job the latest and not too often.
type writer struct {
	client   trainerclient.TrainJobsGetter
	jobs     trainerlisters.TrainJobLister
	clock    clock.PassiveClock
	queue    *queue.Queue
	interval time.Duration

	mu      sync.Mutex
	reports map[cache.ObjectName]*report
	waiting int // bytes of those that wait
}

// report is what is known about the reports of one job.
type report struct {
	uid types.UID
	// next is to be written; nil if nothing is. It is never changed, only replaced.
	next   *trainer.TrainerStatus
	weight int
	// urgent says that next is not to wait for the interval.
	urgent bool
	// seen is the time of the latest report, and digest what it said.
	seen   time.Time
	digest [sha256.Size]byte
	// written is when the last was.
	written time.Time
	// full says that 100 % was reported, which is urgent only once.
	full bool
}

func newWriter(cfg Config) (*writer, error) {
	w := &writer{
		client: cfg.Client, jobs: cfg.Jobs.Lister(), clock: cfg.Clock, interval: cfg.Interval,
		reports: map[cache.ObjectName]*report{},
	}
	var err error
	// Nothing is lost by a delay at the end: run writes what the queue has dropped.
	w.queue, err = queue.New(queue.Config{Name: metrics.QueueProgress, Sync: w.sync, Clock: cfg.Clock, Metrics: cfg.Metrics, DrainTimeout: lastWrites})
	if err != nil {
		return nil, err
	}
	if _, err := cfg.Jobs.Informer().AddEventHandler(informer.Handler(w.changed)); err != nil {
		return nil, fmt.Errorf("add event handler: %w", err)
	}
	return w, nil
}

// changed hears of every change of a job. Of interest is its end, and only if it has
// reported anything to this replica.
func (w *writer) changed(obj any) {
	key, ok := informer.Key(obj)
	if !ok {
		return
	}
	w.mu.Lock()
	_, found := w.reports[key]
	w.mu.Unlock()
	if !found {
		return
	}
	if job, err := w.jobs.TrainJobs(key.Namespace).Get(key.Name); err != nil || trainjob.Finished(job) {
		w.queue.Add(key)
	}
}

// offer takes a report to be written later. It is an error only if there is no room.
func (w *writer) offer(job *trainer.TrainJob, status *trainer.TrainerStatus) error {
	if trainjob.Finished(job) || !trainjob.ManagedByUs(job) {
		return nil
	}
	now := w.clock.Now()
	next := status.DeepCopy()
	if next.LastUpdatedTime.After(now) {
		next.LastUpdatedTime = metav1.NewTime(now)
	}
	next.LastUpdatedTime = metav1.NewTime(next.LastUpdatedTime.UTC().Truncate(time.Second)) // what the API keeps
	encoded, err := json.Marshal(next)
	if err != nil {
		return fmt.Errorf("encode progress: %w", err)
	}
	weight, digest := weigh(next), sha256.Sum256(encoded)

	w.mu.Lock()
	defer w.mu.Unlock()
	r := w.of(job)
	if before := w.latest(r, job, now); next.LastUpdatedTime.Time.Before(before) || digest == r.digest {
		return nil
	}
	if w.waiting+weight-r.weight > maxWaiting {
		return errTooMany("too many reports of progress wait to be written", w.interval)
	}
	idle := r.next == nil
	w.waiting += weight - r.weight
	r.next, r.weight, r.seen, r.digest = next, weight, next.LastUpdatedTime.Time, digest
	if percent(next) == 100 && !r.full {
		r.full, r.urgent = true, percent(job.Status.TrainerStatus) != 100
	}
	if idle || r.urgent {
		w.queue.Add(cache.MetaObjectToName(job))
	}
	return nil
}

// of is the record of a job, empty if it is its first report. The caller holds the lock.
func (w *writer) of(job *trainer.TrainJob) *report {
	key := cache.MetaObjectToName(job)
	r := w.reports[key]
	if r == nil || r.uid != job.UID {
		w.drop(key)
		r = &report{uid: job.UID}
		w.reports[key] = r
	}
	return r
}

// latest is the time of the latest report, whichever replica has taken it.
func (w *writer) latest(r *report, job *trainer.TrainJob, now time.Time) time.Time {
	return later(r.seen, stored(job, now))
}

// stored is the time of the report in the job's status. Somebody may have written one
// of the future, which is not to keep all others out until then.
func stored(job *trainer.TrainJob, now time.Time) time.Time {
	if s := job.Status.TrainerStatus; s != nil && !s.LastUpdatedTime.After(now) {
		return s.LastUpdatedTime.Time
	}
	return time.Time{}
}

// drop forgets a job. The caller holds the lock.
func (w *writer) drop(key cache.ObjectName) {
	if r := w.reports[key]; r != nil {
		w.settle(r)
		delete(w.reports, key)
	}
}

// settle leaves nothing to be written. The caller holds the lock.
func (w *writer) settle(r *report) {
	w.waiting -= r.weight
	r.next, r.weight, r.urgent = nil, 0, false
}

// sync writes the report of a job if it is due.
func (w *writer) sync(ctx context.Context, key cache.ObjectName) (queue.Result, error) {
	job, next, wait := w.due(key, false)
	if next == nil {
		return queue.Result{After: wait}, nil
	}
	if err := w.write(ctx, job, next); err != nil {
		return queue.Result{}, err
	}
	return queue.Result{After: w.wrote(key, job.UID, next)}, nil
}

// due is what to write now; else how long to wait, if anything is to be written at all.
func (w *writer) due(key cache.ObjectName, stopping bool) (*trainer.TrainJob, *trainer.TrainerStatus, time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	job, err := w.jobs.TrainJobs(key.Namespace).Get(key.Name)
	r := w.reports[key]
	if r == nil {
		return nil, nil, 0
	}
	if err != nil || job.UID != r.uid {
		w.drop(key) // it is gone
		return nil, nil, 0
	}
	now := w.clock.Now()
	if r.next == nil {
		return nil, nil, 0
	}
	at := stored(job, now)
	if r.next.LastUpdatedTime.Time.Before(at) || equality.Semantic.DeepEqual(job.Status.TrainerStatus, r.next) {
		w.settle(r) // another replica was asked later, or the same
		return nil, nil, 0
	}
	if r.urgent || stopping || trainjob.Finished(job) {
		return job, r.next, 0
	}
	// What another replica has written counts too: its report is about as old.
	if wait := later(r.written, at).Add(w.interval).Sub(now); wait > 0 {
		return nil, nil, wait
	}
	return job, r.next, 0
}

// write patches the progress and nothing else, of this very job.
func (w *writer) write(ctx context.Context, job *trainer.TrainJob, next *trainer.TrainerStatus) error {
	patch, err := patchOf(job.UID, next)
	if err != nil {
		return err
	}
	_, err = w.client.TrainJobs(job.Namespace).Patch(ctx, job.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	switch meaning := apierror.Of(err); {
	case meaning == apierror.Gone || meaning == apierror.Terminating:
		return nil // nobody asks for its progress any more
	case meaning.Content():
		klog.FromContext(ctx).Error(err, "The API server does not take the progress of a job")
		return nil // nor will it take it the next time
	case err != nil:
		return fmt.Errorf("write progress: %w", err)
	}
	return nil
}

// wrote notes that a report is written and says when to look for the next one.
func (w *writer) wrote(key cache.ObjectName, uid types.UID, done *trainer.TrainerStatus) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	r := w.reports[key]
	if r == nil || r.uid != uid {
		return 0
	}
	r.written = w.clock.Now()
	if r.next != done { // another one has come meanwhile
		r.urgent = r.urgent && percent(done) != 100
		return w.interval // an urgent one was added, too
	}
	w.settle(r)
	return 0
}

// run writes reports until ctx ends, and then those that wait, for a little while.
func (w *writer) run(ctx context.Context, workers int) {
	w.queue.Run(ctx, workers)
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastWrites)
	defer cancel()
	w.mu.Lock()
	keys := make(chan cache.ObjectName, len(w.reports))
	for key, r := range w.reports {
		if r.next != nil {
			keys <- key
		}
	}
	w.mu.Unlock()
	close(keys)
	var running sync.WaitGroup
	for range workers {
		running.Go(func() {
			for key := range keys {
				w.writeLast(last, key)
			}
		})
	}
	running.Wait()
}

// writeLast writes a report that nobody will come back for.
func (w *writer) writeLast(ctx context.Context, key cache.ObjectName) {
	job, next, _ := w.due(key, true)
	if next == nil || ctx.Err() != nil {
		return
	}
	if err := w.write(ctx, job, next); err != nil {
		klog.FromContext(ctx).V(2).Info("The last report of a job's progress was not written", "trainJob", klog.KRef(key.Parts()), "err", err)
		return
	}
	w.wrote(key, job.UID, next)
}

// patchOf replaces all of trainerStatus: what is not said any more goes.
func patchOf(uid types.UID, status *trainer.TrainerStatus) ([]byte, error) {
	var metrics any // null
	if len(status.Metrics) > 0 {
		metrics = status.Metrics
	}
	return json.Marshal(map[string]any{
		"metadata": map[string]any{"uid": uid},
		"status": map[string]any{"trainerStatus": map[string]any{
			"progressPercentage":        status.ProgressPercentage,
			"estimatedRemainingSeconds": status.EstimatedRemainingSeconds,
			"metrics":                   metrics,
			"lastUpdatedTime":           status.LastUpdatedTime,
		}},
	})
}

// weigh is about how many bytes of memory a report takes.
func weigh(status *trainer.TrainerStatus) int {
	weight := 256
	for _, m := range status.Metrics {
		weight += 32 + len(m.Name) + len(m.Value)
	}
	return weight
}

// percent is the progress in a report, -1 if it says none.
func percent(status *trainer.TrainerStatus) int32 {
	if status == nil {
		return -1
	}
	return ptr.Deref(status.ProgressPercentage, -1)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
