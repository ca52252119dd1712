package main

import (
	"context"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/cluster"
)

// runQueuedScenario measures a sweep that waits in a queue, and is then admitted at once. Read both
// halves together, because a controller can create the JobSets in either of them.
func (b *bench) runQueuedScenario(ctx context.Context) error {
	return b.forEachController(ctx, b.fullStack(), nil, func(ctx context.Context, env *environment, c command) error {
		p, err := env.startController(ctx, c)
		if err != nil {
			return err
		}

		return env.measureAndStop(p, func() error { return env.measureQueued(ctx, c.name) })
	})
}

// measureQueued records the results of one run.
func (env *environment) measureQueued(ctx context.Context, name string) error {
	runtime, err := env.prepareBundledRuntime(ctx, map[string]string{cluster.RunForAnnotation: "24h"})
	if err != nil {
		return err
	}
	namespace, err := env.newNamespace(ctx)
	if err != nil {
		return err
	}

	ctx, stopWatch := context.WithCancel(ctx)
	defer stopWatch()
	if err := env.watchPodStarts(ctx, namespace); err != nil {
		return err
	}

	suspendedJobs := func(prefix string, n int) []*trainer.TrainJob {
		jobs := newTrainJobs(namespace, prefix, n)
		for _, job := range jobs {
			job.Spec.RuntimeRef.Name = runtime.Name
			job.Spec.Suspend = new(true)
		}
		return jobs
	}
	if _, err := env.runSweep(ctx, suspendedJobs("warm-up", warmUpJobs)); err != nil {
		return fmt.Errorf("failed to warm up: %w", err)
	}

	n := env.bench.options.queued
	recorder := env.bench.results.recorder("queued", name, n)
	recordAllocations, err := env.startAllocationCount(ctx, recorder)
	if err != nil {
		return err
	}
	result, err := env.runSweep(ctx, suspendedJobs("job", n))
	if err != nil {
		return err
	}
	if err := recordAllocations(n); err != nil {
		return err
	}
	env.bench.logf("%s: %d queued in %v, and resumed in %v", name, n, result.queue.Round(time.Millisecond), result.resume.Round(time.Millisecond))

	recorder.recordDuration("create to a quiet cluster", result.queue)
	recorder.add("writes in the cluster while suspended", "per TrainJob", float64(result.writes)/float64(n))
	recorder.recordDuration("resume to all pods ready", result.resume)
	recorder.recordDuration("both halves", result.queue+result.resume)

	return env.observer.violations()
}

// sweepResult describes TrainJobs that were created suspended, and then resumed.
type sweepResult struct {
	// queue is the time from the first creation until the last write of any component.
	queue time.Duration
	// writes is the number of writes in that time, including the creations and Events.
	writes int
	// resume is the time from the first resumption until all pods are ready.
	resume time.Duration
}

// runSweep creates suspended TrainJobs in one namespace, waits until the cluster is quiet, and resumes them.
func (env *environment) runSweep(ctx context.Context, jobs []*trainer.TrainJob) (sweepResult, error) {
	var result sweepResult
	namespace := jobs[0].Namespace
	writes, err := env.newFilteredAuditLog(ctx, cluster.AuditFilter{Namespace: namespace, Writes: true})
	if err != nil {
		return result, err
	}

	start := time.Now()
	if err := env.create(ctx, jobs); err != nil {
		return result, err
	}
	if err := env.observer.waitForAll(ctx, "suspended TrainJobs", jobs, suspendedAt); err != nil {
		return result, err
	}
	if err := writes.waitForNoWrites(ctx); err != nil {
		return result, err
	}

	lastWrite := start
	for _, write := range writes.all {
		lastWrite = trainjob.LatestTime(lastWrite, write.Received)
	}
	result.queue = lastWrite.Sub(start)
	result.writes = len(writes.all)

	start = time.Now()
	err = env.parallelize(ctx, len(jobs), func(ctx context.Context, i int) error {
		patch := []byte(`{"spec": {"suspend": false}}`)
		_, err := env.trainer.TrainerV1alpha1().TrainJobs(namespace).Patch(ctx, jobs[i].Name, types.MergePatchType, patch, metav1.PatchOptions{})
		return err
	})
	if err != nil {
		return result, err
	}
	if err := env.observer.waitForAll(ctx, "ready pods", jobs, podsReadyAt); err != nil {
		return result, err
	}
	result.resume = env.observer.latestTime(jobs, podsReadyAt).Sub(start)

	// The remaining status updates must not count toward the next sweep.
	return result, writes.waitForNoWrites(ctx)
}
