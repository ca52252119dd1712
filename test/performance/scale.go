package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// runScaleScenario measures the startup time and memory usage of a controller with many TrainJobs and no pods.
func (b *bench) runScaleScenario(ctx context.Context) error {
	return b.forEachController(ctx, cluster.APIServerOnly(), nil, func(ctx context.Context, env *environment, c command) error {
		seeder, err := env.newMixedPhaseSeeder(ctx, c)
		if err != nil {
			return err
		}
		// The first measurement is the baseline for computing the memory usage per TrainJob.
		var baseline startupUsage
		for i, n := range append([]int{len(phaseDistribution)}, b.options.scale...) {
			if i > 0 && n <= seeder.size {
				continue
			}
			b.logf("seeding %d TrainJobs", n)
			if err := seeder.seedTrainJobs(ctx, n); err != nil {
				return err
			}
			recorder := b.results.recorder("scale", c.name, n)
			used, err := env.measureStartup(ctx, recorder, c, b.options.idle)
			if err != nil {
				return fmt.Errorf("failed to measure startup with %d TrainJobs: %w", n, err)
			}
			if i == 0 {
				baseline = used
				continue
			}
			added := float64(n - len(phaseDistribution))
			recorder.add("resident memory per TrainJob", "kB", (used.rss-baseline.rss)/added/1e3)
			if used.heap > 0 {
				recorder.add("live heap per TrainJob", "kB", (used.heap-baseline.heap)/added/1e3)
			}
		}
		return nil
	})
}

// phaseDistribution is the distribution of existing TrainJobs: 90% finished, 5% running and 5% suspended.
var phaseDistribution = append(slices.Repeat([]jobSetPhase{phaseCompleted}, 18), phaseReady, phaseSuspended)

// newMixedPhaseSeeder runs the controller until there is one TrainJob for each entry of phaseDistribution. It then
// stops the controller and returns a seeder that copies those TrainJobs.
func (env *environment) newMixedPhaseSeeder(ctx context.Context, c command) (*seeder, error) {
	namespace, err := env.newNamespace(ctx)
	if err != nil {
		return nil, err
	}
	s, err := env.startController(ctx, c)
	if err != nil {
		return nil, err
	}
	jobs := newTrainJobs(namespace, seededPrefix, len(phaseDistribution))
	if err := errors.Join(env.createJobsInPhases(ctx, s, jobs), s.stop()); err != nil {
		return nil, fmt.Errorf("failed to create the template TrainJobs: %w", err)
	}
	return env.newSeeder(ctx, jobs)
}

// createJobsInPhases creates one TrainJob for each entry of phaseDistribution and drives it to that phase.
func (env *environment) createJobsInPhases(ctx context.Context, s *process, jobs []*trainer.TrainJob) error {
	auditLog, err := env.newAuditLog(ctx, s.user())
	if err != nil {
		return err
	}
	var started []*trainer.TrainJob
	steps := map[jobSetPhase][]*trainer.TrainJob{}
	for i, job := range jobs {
		if phaseDistribution[i] == phaseSuspended {
			job.Spec.Suspend = new(true)
			continue
		}
		started = append(started, job)
		// Each TrainJob transitions through the preceding phases first.
		steps[phaseActive] = append(steps[phaseActive], job)
		steps[phaseReady] = append(steps[phaseReady], job)
		if phaseDistribution[i] == phaseCompleted {
			steps[phaseCompleted] = append(steps[phaseCompleted], job)
		}
	}
	if err := env.create(ctx, jobs); err != nil {
		return err
	}
	if err := env.observer.waitForAll(ctx, "JobSets", started, jobSetAt); err != nil {
		return err
	}
	for _, phase := range []jobSetPhase{phaseActive, phaseReady, phaseCompleted} {
		if err := env.setPhase(ctx, phase, steps[phase]); err != nil {
			return err
		}
		if err := auditLog.waitForNoObjectWrites(ctx); err != nil {
			return err
		}
	}
	return env.observer.waitForAll(ctx, "completed TrainJobs", steps[phaseCompleted], finishedAt)
}

// Names of the metrics that are recorded for an idle controller.
const (
	idleRequests   = "idle: requests other than watches and the Lease"
	residentMemory = "resident memory"
	peakMemory     = "peak resident memory"
	startupLists   = "lists during startup that were not streamed"
)

// startupUsage is what a controller needs to start.
type startupUsage struct {
	// rss and heap are in bytes. heap is zero if the process does not report it.
	rss, heap float64
}

// measureStartup starts a controller in a cluster with existing objects, measures its startup, observes it for the
// idle period, and stops it.
func (env *environment) measureStartup(ctx context.Context, recorder *recorder, c command, idle time.Duration) (startupUsage, error) {
	env.bench.logf("starting %s with %d TrainJobs", c.name, recorder.n)
	auditLog, err := env.newAuditLog(ctx, c.user())
	if err != nil {
		return startupUsage{}, err
	}
	// Create a TrainJob to detect when the controller starts syncing, even if it does not serve /readyz.
	namespace, err := env.newNamespace(ctx)
	if err != nil {
		return startupUsage{}, err
	}
	waiting := newTrainJobs(namespace, "waiting", 1)
	if err := env.create(ctx, waiting); err != nil {
		return startupUsage{}, err
	}
	serverBefore, err := env.apiServerCPU()
	if err != nil {
		return startupUsage{}, err
	}
	p, err := env.start(c)
	if err != nil {
		return startupUsage{}, err
	}
	var used startupUsage
	err = env.measureAndStop(p, func() error {
		ready, err := p.waitForReady(ctx)
		if err != nil {
			return err
		}
		if ready > 0 {
			recorder.recordDuration("start to ready", ready)
		}
		if err := env.observer.waitForAll(ctx, "the first JobSet", waiting, jobSetAt); err != nil {
			return err
		}
		startup := env.observer.delays(waiting, fixedStartTime(p.started), jobSetAt)[0]
		recorder.recordDuration("start to first JobSet", startup)
		if err := waitForIdle(ctx, recorder, p, auditLog); err != nil {
			return err
		}
		serverAfter, err := env.apiServerCPU()
		if err != nil {
			return err
		}
		recorder.recordDuration("API server CPU during startup", serverAfter-serverBefore)
		if err := measureIdle(ctx, recorder, p, auditLog, idle); err != nil {
			return err
		}
		used, err = env.measureMemoryAndLatency(ctx, recorder, p)
		return errors.Join(err, env.observer.violations())
	})
	return used, err
}

// waitForIdle waits until the controller has finished its initial syncs, and records the CPU time and requests used.
// Any work that remains after stallTimeout is attributed to the steady state.
func waitForIdle(ctx context.Context, recorder *recorder, p *process, auditLog *auditLog) error {
	var used time.Duration
	for start, busy := time.Now(), true; busy && time.Since(start) < stallTimeout; {
		before, errBefore := p.cpu()
		errSleep := sleep(ctx, time.Second)
		after, errAfter := p.cpu()
		if err := errors.Join(errBefore, errSleep, errAfter); err != nil {
			return err
		}
		used, busy = after, after-before >= 50*time.Millisecond
	}
	if err := auditLog.waitForNoWrites(ctx); err != nil {
		return err
	}
	recorder.recordDuration("CPU during startup", used)
	recorder.add("writes during startup, with one new TrainJob", "", float64(countRequests(auditLog.all, isObjectWrite)))
	recorder.add(startupLists, "", float64(countRequests(auditLog.all, func(e cluster.AuditEvent) bool { return e.Verb == "list" })))
	recorder.add("requests during startup", "", float64(countRequests(auditLog.all, isNotWatchOrLease)))
	return nil
}

// measureIdle records the CPU use and the requests of a controller while nothing changes.
func measureIdle(ctx context.Context, recorder *recorder, p *process, auditLog *auditLog, idle time.Duration) error {
	before, errBefore := p.cpu()
	errSleep := sleep(ctx, idle)
	after, errAfter := p.cpu()
	requests, errRead := auditLog.read(ctx)
	if err := errors.Join(errBefore, errSleep, errAfter, errRead); err != nil {
		return err
	}
	recorder.add("idle: CPU", "% of a core", 100*(after-before).Seconds()/idle.Seconds())
	recorder.add("idle: writes excluding the Lease", "", float64(countRequests(requests, isNonLeaseWrite)))
	requests = slices.DeleteFunc(requests, func(e cluster.AuditEvent) bool { return !isNotWatchOrLease(e) })
	recorder.add(idleRequests, "", float64(len(requests)))
	byKind := harness.CountRequests(requests)
	for _, what := range slices.Sorted(maps.Keys(byKind)) {
		recorder.add("idle: "+what, "", float64(byKind[what]))
	}
	return nil
}

// measureMemoryAndLatency records the memory usage of an idle controller and its latency for a new TrainJob.
func (env *environment) measureMemoryAndLatency(ctx context.Context, recorder *recorder, p *process) (startupUsage, error) {
	rss, errRSS := p.memory("VmRSS")
	peak, errPeak := p.memory("VmHWM")
	if err := errors.Join(errRSS, errPeak); err != nil {
		return startupUsage{}, err
	}
	recorder.add(residentMemory, "MB", rss/1e6)
	recorder.add(peakMemory, "MB", peak/1e6)
	var delays []time.Duration
	for range 5 {
		elapsed, err := env.probeLatency(ctx)
		if err != nil {
			return startupUsage{}, err
		}
		delays = append(delays, elapsed)
	}
	slices.Sort(delays)
	recorder.recordDuration("new TrainJob, create to JobSet, median of 5", delays[2])
	// Reading the live heap forces a garbage collection, so it must run last.
	heap, ok := p.liveHeap(ctx)
	if ok {
		recorder.add("live heap", "MB", heap/1e6)
	}
	return startupUsage{rss: rss, heap: heap}, nil
}
