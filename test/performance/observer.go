package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
	jobsetinformers "sigs.k8s.io/jobset/client-go/informers/externalversions/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerinformers "github.com/trainjob/controller/generated/informers/externalversions/trainer/v1alpha1"
)

// observer records when watch events arrive, so that every system under test is measured in the same way.
type observer struct {
	jobs, jobSets cache.SharedIndexInformer

	mu           sync.Mutex
	observations map[cache.ObjectName]*observation
	errs         []error
}

// observation holds the timestamps observed for one TrainJob. A zero time means that the event has not been observed.
type observation struct {
	created  time.Time
	jobSet   time.Time
	uid      types.UID             // JobSet UID
	active   time.Time             // status.jobsStatus has an active Job
	running  time.Time             // status.jobsStatus has a ready Job
	finished time.Time             // Complete or Failed is True
	state    trainer.TrainJobState // type of the terminal condition
	reason   string                // reason of the terminal condition
	// podsReady is when the last pod became ready. Only watchPodStarts sets it.
	podsReady time.Time
	// startedPods is the number of pods that have become ready.
	startedPods int
	// suspended is when the condition Suspended first was True.
	suspended time.Time
	// jobSetReady is when the JobSet's status first had a ready Job.
	jobSetReady time.Time
	// stateRunning is when status.state first was Running. A peer has no such field.
	stateRunning time.Time
	// jobSetCompleted is when the JobSet completed.
	jobSetCompleted time.Time
}

// watch recreates the observer so that it watches only the TrainJobs and JobSets
// that match selector. It returns once its caches are synced.
func (env *environment) watch(ctx context.Context, selector fields.Selector) error {
	env.stop()
	filter := func(options *metav1.ListOptions) { options.FieldSelector = selector.String() }
	indexers := cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc}
	env.observer = &observer{
		jobs:         trainerinformers.NewFilteredTrainJobInformer(env.trainer, metav1.NamespaceAll, 0, nil, filter),
		jobSets:      jobsetinformers.NewFilteredJobSetInformer(env.jobSet, metav1.NamespaceAll, 0, indexers, filter),
		observations: map[cache.ObjectName]*observation{},
	}
	// These calls cannot fail before the informers start.
	_ = env.observer.jobs.SetTransform(trimObject)
	_ = env.observer.jobSets.SetTransform(trimObject)
	_, _ = env.observer.jobs.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    env.observer.onTrainJobUpdate,
		UpdateFunc: func(_, object any) { env.observer.onTrainJobUpdate(object) },
	})
	_, _ = env.observer.jobSets.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(object any) { env.observer.onJobSetUpdate(object) },
		UpdateFunc: func(_, object any) { env.observer.onJobSetUpdate(object) },
	})
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { env.observer.jobs.RunWithContext(ctx) })
	running.Go(func() { env.observer.jobSets.RunWithContext(ctx) })
	env.stop = func() { cancel(); running.Wait() }
	if !cache.WaitForCacheSync(ctx.Done(), env.observer.jobs.HasSynced, env.observer.jobSets.HasSynced) {
		return errors.New("failed to wait for caches to sync")
	}
	return nil
}

// trimObject is an informer transform that drops the large fields that the benchmark does not read.
func trimObject(object any) (any, error) {
	switch o := object.(type) {
	case *trainer.TrainJob:
		o.ManagedFields, o.Annotations = nil, nil
	case *jobset.JobSet:
		o.ManagedFields, o.Spec = nil, jobset.JobSetSpec{}
	}
	return object, nil
}

// entry returns the observation for key, creating it if necessary. The caller must hold o.mu.
func (o *observer) entry(key cache.ObjectName) *observation {
	n := o.observations[key]
	if n == nil {
		n = &observation{}
		o.observations[key] = n
	}
	return n
}

func (o *observer) recordCreateStart(job *trainer.TrainJob) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.entry(cache.MetaObjectToName(job)).created = time.Now()
}

func setOnce(at *time.Time, cond bool, now time.Time) {
	if cond && at.IsZero() {
		*at = now
	}
}

func (o *observer) onTrainJobUpdate(object any) {
	job, ok := object.(*trainer.TrainJob)
	if !ok {
		return
	}
	now := time.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	n := o.entry(cache.MetaObjectToName(job))
	for _, s := range job.Status.JobsStatus {
		setOnce(&n.active, s.Active > 0, now)
		setOnce(&n.running, s.Ready > 0, now)
	}
	setOnce(&n.suspended, meta.IsStatusConditionTrue(job.Status.Conditions, trainer.TrainJobSuspended), now)
	setOnce(&n.stateRunning, job.Status.State == trainer.TrainJobRunning, now)
	for _, end := range []trainer.TrainJobState{trainer.TrainJobComplete, trainer.TrainJobFailed} {
		c := meta.FindStatusCondition(job.Status.Conditions, string(end))
		if c == nil || c.Status != metav1.ConditionTrue {
			continue
		}
		if n.reason != "" && n.reason != c.Reason {
			o.errs = append(o.errs,
				fmt.Errorf("TrainJob %s/%s changed its terminal reason from %s to %s", job.Namespace, job.Name, n.reason, c.Reason))
		}
		setOnce(&n.finished, true, now)
		n.state = end
		n.reason = c.Reason
	}
}

func (o *observer) onJobSetUpdate(object any) {
	js, ok := object.(*jobset.JobSet)
	if !ok {
		return
	}
	now := time.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	n := o.entry(cache.MetaObjectToName(js))
	setOnce(&n.jobSet, true, now)
	for _, s := range js.Status.ReplicatedJobsStatus {
		setOnce(&n.jobSetReady, s.Ready > 0, now)
	}
	setOnce(&n.jobSetCompleted, js.Status.TerminalState == string(jobset.JobSetCompleted), now)
	if n.uid != "" && n.uid != js.UID {
		o.errs = append(o.errs, fmt.Errorf("JobSet %s/%s was created twice", js.Namespace, js.Name))
	}
	n.uid = js.UID
}

// violations returns the invariant violations observed so far.
func (o *observer) violations() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return errors.Join(o.errs...)
}

// get returns a copy of the observation of a TrainJob.
func (o *observer) get(job *trainer.TrainJob) observation {
	o.mu.Lock()
	defer o.mu.Unlock()
	return *o.entry(cache.MetaObjectToName(job))
}

// waitForAll waits until the selected timestamp is set for every TrainJob.
func (o *observer) waitForAll(ctx context.Context, what string, jobs []*trainer.TrainJob, at func(observation) time.Time) error {
	left := slices.Clone(jobs)
	return waitFor(ctx, what, func() int {
		left = slices.DeleteFunc(left, func(job *trainer.TrainJob) bool { return !at(o.get(job)).IsZero() })
		return len(left)
	})
}

// delays returns the time elapsed between the from and to timestamps for each TrainJob, in ascending order.
func (o *observer) delays(
	jobs []*trainer.TrainJob, from func(*trainer.TrainJob, observation) time.Time, to func(observation) time.Time,
) []time.Duration {
	delays := make([]time.Duration, len(jobs))
	for i, job := range jobs {
		n := o.get(job)
		delays[i] = to(n).Sub(from(job, n))
	}
	slices.Sort(delays)
	return delays
}

// latestTime returns the latest value of the selected timestamp across the TrainJobs.
func (o *observer) latestTime(jobs []*trainer.TrainJob, at func(observation) time.Time) time.Time {
	var last time.Time
	for _, job := range jobs {
		if t := at(o.get(job)); t.After(last) {
			last = t
		}
	}
	return last
}

// Accessors for the timestamps of an observation.
func jobSetAt(n observation) time.Time                       { return n.jobSet }
func submittedAt(n observation) time.Time                    { return n.created }
func suspendedAt(n observation) time.Time                    { return n.suspended }
func podsReadyAt(n observation) time.Time                    { return n.podsReady }
func jobSetReadyAt(n observation) time.Time                  { return n.jobSetReady }
func jobsStatusReadyAt(n observation) time.Time              { return n.running }
func stateRunningAt(n observation) time.Time                 { return n.stateRunning }
func finishedAt(n observation) time.Time                     { return n.finished }
func jobSetCompletedAt(n observation) time.Time              { return n.jobSetCompleted }
func createdAt(_ *trainer.TrainJob, n observation) time.Time { return n.created }
func fixedStartTime(t time.Time) func(*trainer.TrainJob, observation) time.Time {
	return func(*trainer.TrainJob, observation) time.Time { return t }
}
