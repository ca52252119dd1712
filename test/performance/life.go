package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/yaml"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

const (
	// lifeRate is the number of TrainJobs divided by the time from the first creation to the last completion.
	lifeRate = "completed"
	// lifeRequests is the number of requests that a controller sends for each TrainJob, except for watches and its Lease.
	lifeRequests = "requests"
	// phaseDuration is how long the pods take to start, and how long they run. A controller skips the status of a shorter phase.
	phaseDuration = "15s"
	// warmUpJobs run before the measurement, because every component is slower to serve its first requests.
	warmUpJobs = 5
)

// runLifeScenario measures TrainJobs of the bundled PyTorch runtime from creation to Complete. Each has two simulated pods
// that are pending, run and succeed. The limit is the same JobSets, created directly.
func (b *bench) runLifeScenario(ctx context.Context) error {
	err := b.forEachController(ctx, b.fullStack(),
		func(ctx context.Context, env *environment) error {
			return env.measureLife(ctx, baselineName, nil)
		},
		func(ctx context.Context, env *environment, c command) error {
			p, err := env.startController(ctx, c)
			if err != nil {
				return err
			}

			return env.measureAndStop(p, func() error { return env.measureLife(ctx, c.name, p) })
		})
	b.recordRatio("life", b.options.life, "relative to limit", lifeRate)

	previous, hasPrevious := b.results.find("life", previousName, b.options.life, lifeRequests)
	current, hasCurrent := b.results.find("life", currentName, b.options.life, lifeRequests)
	if hasPrevious && hasCurrent {
		b.results.recorder("life", currentName, b.options.life).add("requests fewer than before", "per TrainJob", previous-current)
	}

	return err
}

// measureLife records the results of one run. p is nil for the limit.
func (env *environment) measureLife(ctx context.Context, name string, p *process) error {
	runtime, err := env.prepareBundledRuntime(ctx, map[string]string{
		cluster.StartAfterAnnotation: phaseDuration,
		cluster.RunForAnnotation:     phaseDuration,
	})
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

	run := env.runTrainJobs
	if p == nil {
		run = env.runJobSets
	}
	if _, err := run(ctx, runtime, newTrainJobs(namespace, "warm-up", warmUpJobs)); err != nil {
		return fmt.Errorf("failed to warm up: %w", err)
	}

	auditLog, err := env.newAuditLog(ctx, command{name: name}.user())
	if err != nil {
		return err
	}
	recorder := env.bench.results.recorder("life", name, env.bench.options.life)
	recordAllocations, err := env.startAllocationCount(ctx, recorder)
	if err != nil {
		return err
	}
	before, err := env.cpuUsage(p)
	if err != nil {
		return err
	}
	defer env.profileAPIServer(ctx, "life-"+name)()

	n := env.bench.options.life
	jobs := newTrainJobs(namespace, "job", n)
	elapsed, err := run(ctx, runtime, jobs)
	if err != nil {
		return err
	}
	env.bench.logf("%s: %d completed in %v", name, n, elapsed.Round(time.Millisecond))

	// Events can follow the last status, and they count toward the requests and the CPU time.
	if err := auditLog.waitForNoWrites(ctx); err != nil {
		return err
	}
	after, err := env.cpuUsage(p)
	if err != nil {
		return err
	}
	if err := recordAllocations(n); err != nil {
		return err
	}

	recorder.add(lifeRate, "1/s", float64(n)/elapsed.Seconds())
	recorder.recordCPU(before, after, n)
	env.recordReadiness(recorder, jobs)
	if p != nil {
		recorder.add(lifeRequests, "per TrainJob", float64(countRequests(auditLog.all, isNotWatchOrLease))/float64(n))
	}
	requests := harness.CountRequests(auditLog.all)
	for _, request := range slices.Sorted(maps.Keys(requests)) {
		recorder.add("requests: "+request, "per TrainJob", float64(requests[request])/float64(n))
	}

	return env.observer.violations()
}

// runTrainJobs creates TrainJobs for a runtime, and returns the time until all are Complete.
func (env *environment) runTrainJobs(ctx context.Context, runtime *trainer.ClusterTrainingRuntime, jobs []*trainer.TrainJob) (time.Duration, error) {
	for _, job := range jobs {
		job.Spec.RuntimeRef.Name = runtime.Name
	}

	start := time.Now()
	if err := env.create(ctx, jobs); err != nil {
		return 0, err
	}
	if err := env.observer.waitForAll(ctx, "finished TrainJobs", jobs, finishedAt); err != nil {
		return 0, err
	}

	// A TrainJob can complete before its JobSet does. The work is done only when both have.
	if err := env.observer.waitForAll(ctx, "completed JobSets", jobs, jobSetCompletedAt); err != nil {
		return 0, err
	}
	elapsed := time.Since(start)

	for _, job := range jobs {
		if observed := env.observer.get(job); observed.state != trainer.TrainJobComplete {
			return 0, fmt.Errorf("TrainJob %s failed with reason %s", job.Name, observed.reason)
		}
	}

	return elapsed, nil
}

// runJobSets creates only the JobSets that the TrainJobs would get, and returns the time until all have completed.
func (env *environment) runJobSets(ctx context.Context, runtime *trainer.ClusterTrainingRuntime, jobs []*trainer.TrainJob) (time.Duration, error) {
	jobSets := make([]*jobset.JobSet, len(jobs))
	for i, job := range jobs {
		objects, err := render.Render(job, render.Runtime{Kind: runtime.Kind, Name: runtime.Name, Spec: runtime.Spec})
		if err != nil {
			return 0, err
		}

		jobSets[i] = objects.JobSet
		jobSets[i].OwnerReferences = nil
	}

	start := time.Now()
	err := env.parallelize(ctx, len(jobSets), func(ctx context.Context, i int) error {
		_, err := env.jobSet.JobsetV1alpha2().JobSets(jobSets[i].Namespace).Create(ctx, jobSets[i], metav1.CreateOptions{})
		return err
	})
	if err != nil {
		return 0, err
	}

	err = env.observer.waitForAll(ctx, "completed JobSets", jobs, jobSetCompletedAt)

	return time.Since(start), err
}

// prepareBundledRuntime creates the bundled PyTorch runtime with annotations for its simulated pods,
// and makes room for them on the nodes.
func (env *environment) prepareBundledRuntime(ctx context.Context, annotations map[string]string) (*trainer.ClusterTrainingRuntime, error) {
	runtime, err := bundledRuntime()
	if err != nil {
		return nil, err
	}
	for key, value := range annotations {
		runtime.Spec = harness.WithPodAnnotation(runtime.Spec, "node", key, value)
	}

	// A peer's CRDs drop the fields that it does not have.
	if _, err := env.trainer.TrainerV1alpha1().ClusterTrainingRuntimes().Create(ctx, runtime, metav1.CreateOptions{}); err != nil {
		return nil, fmt.Errorf("failed to create runtime %s: %w", runtime.Name, err)
	}

	return runtime, env.enlargeNodes(ctx)
}

// bundledRuntime reads the PyTorch runtime that an installation includes.
func bundledRuntime() (*trainer.ClusterTrainingRuntime, error) {
	manifest, err := os.ReadFile(filepath.Join(harness.SourceDir(), "artifacts", "runtimes", "torch-distributed.yaml"))
	if err != nil {
		return nil, err
	}

	runtime := &trainer.ClusterTrainingRuntime{}
	if err := yaml.UnmarshalStrict(manifest, runtime); err != nil {
		return nil, fmt.Errorf("failed to decode the bundled runtime: %w", err)
	}

	return runtime, nil
}
