package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/cluster"
)

// Names of the latency metrics for the noisy neighbor scenario.
const (
	latencyDuringBurst     = "new TrainJob during the burst, create to JobSet"
	latencyShareOfBurst    = latencyDuringBurst + " p99, as a share of the burst's duration"
	latencyDuringLargeJobs = "new TrainJob alongside oversized TrainJobs, create to JobSet"
)

// runNeighborsScenario measures the JobSet creation latency while the controller is under load from another namespace.
func (b *bench) runNeighborsScenario(ctx context.Context) error {
	n := b.options.neighbors
	return b.forEachController(ctx, cluster.APIServerOnly(), nil, func(ctx context.Context, env *environment, c command) error {
		b.logf("measuring %s during a burst of %d TrainJobs in another namespace", c.name, n)
		s, err := env.startController(ctx, c)
		if err != nil {
			return err
		}
		return env.measureAndStop(s, func() error {
			recorder := env.bench.results.recorder("neighbors", c.name, n)
			return errors.Join(
				env.measureIdleLatency(ctx, recorder),
				env.measureLatencyDuringBurst(ctx, recorder, n),
				env.measureLatencyWithLargeJobs(ctx, recorder),
			)
		})
	})
}

// measureIdleLatency measures the JobSet creation latency without other load. The first TrainJob is a warm-up.
func (env *environment) measureIdleLatency(ctx context.Context, recorder *recorder) error {
	var delays []time.Duration
	for i := range 11 {
		elapsed, err := env.probeLatency(ctx)
		if err != nil {
			return err
		}
		if i > 0 {
			delays = append(delays, elapsed)
		}
	}
	slices.Sort(delays)
	recorder.recordLatencies("new TrainJob without other load, create to JobSet", delays)
	return nil
}

const (
	// neighborInterval is the time between the TrainJobs of other namespaces during a burst. They do
	// not wait for each other, or a controller that serves them sooner would get more work.
	neighborInterval = 250 * time.Millisecond
	// neighborNamespaces is the number of namespaces that take turns to submit them.
	neighborNamespaces = 20
)

// measureLatencyDuringBurst creates TrainJobs at a fixed rate and measures their latency while the
// controller processes a burst in another namespace.
func (env *environment) measureLatencyDuringBurst(ctx context.Context, recorder *recorder, n int) (err error) {
	namespaces := make([]string, 1+neighborNamespaces)
	for i := range namespaces {
		if namespaces[i], err = env.newNamespace(ctx); err != nil {
			return err
		}
	}

	auditLog, err := env.newAuditLog(ctx, command{name: recorder.subjectName}.user())
	if err != nil {
		return err
	}
	recordAllocations, err := env.startAllocationCount(ctx, recorder)
	if err != nil {
		return err
	}

	jobs := newTrainJobs(namespaces[0], "burst", n)
	start := time.Now()
	var burstErr error
	burstDone := make(chan struct{})
	go func() {
		defer close(burstDone)
		if burstErr = env.create(ctx, jobs); burstErr == nil {
			burstErr = env.observer.waitForAll(ctx, "JobSets of the burst", jobs, jobSetAt)
		}
	}()

	neighbors, err := env.createNeighbors(ctx, namespaces[1:], burstDone)
	if err := errors.Join(err, burstErr); err != nil {
		return err
	}
	if err := env.observer.waitForAll(ctx, "JobSets of the neighbors", neighbors, jobSetAt); err != nil {
		return err
	}
	// Statuses and Events follow the last JobSet.
	if err := auditLog.waitForNoWrites(ctx); err != nil {
		return err
	}
	if err := recordAllocations(len(jobs) + len(neighbors)); err != nil {
		return err
	}

	duration := env.observer.latestTime(jobs, jobSetAt).Sub(start)
	delays := env.observer.delays(neighbors, createdAt, jobSetAt)
	recorder.recordDuration("burst: create to the last JobSet", duration)
	recorder.add("burst: TrainJobs measured in other namespaces", "", float64(len(delays)))
	recorder.recordLatencies(latencyDuringBurst, delays)
	recorder.add(latencyShareOfBurst, "%", 100*quantile(delays, 0.99).Seconds()/duration.Seconds())

	return env.verifyChildren(ctx, namespaces[0], jobs, !isPeer(recorder.subjectName))
}

// createNeighbors creates a TrainJob every neighborInterval, however long each request takes, until
// stop is closed. It returns at least one.
func (env *environment) createNeighbors(ctx context.Context, namespaces []string, stop <-chan struct{}) ([]*trainer.TrainJob, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ticker := time.NewTicker(neighborInterval)
	defer ticker.Stop()

	var jobs []*trainer.TrainJob
	var requests sync.WaitGroup
	for i := 0; ; i++ {
		job := newTrainJob(namespaces[i%len(namespaces)], "neighbor", i)
		jobs = append(jobs, job)
		requests.Go(func() {
			if err := env.createTrainJob(ctx, job); err != nil {
				cancel(err)
			}
		})

		select {
		case <-ticker.C:
		case <-stop:
			requests.Wait()
			return jobs, context.Cause(ctx)
		}
	}
}

const largeTolerationCount = 6000

// measureLatencyWithLargeJobs patches suspended TrainJobs whose runtime has thousands of tolerations, and measures the
// latency of new TrainJobs until all of the patched JobSets are up to date.
func (env *environment) measureLatencyWithLargeJobs(ctx context.Context, recorder *recorder) error {
	jobs, err := env.createLargeJobs(ctx)
	if err != nil {
		return err
	}
	client := env.trainer.TrainerV1alpha1().TrainJobs(jobs[0].Namespace)
	patch := []byte(`{"spec":{"runtimePatches":[{"manager":"example.com/bench","trainingRuntimeSpec":{"template":{"spec":{"replicatedJobs":[` +
		`{"name":"node","template":{"spec":{"template":{"spec":{"nodeSelector":{"pool":"a"},` +
		`"tolerations":[{"key":"pool","operator":"Exists"}]}}}}}]}}}}]}}`)
	err = env.parallelize(ctx, len(jobs), func(ctx context.Context, i int) error {
		_, err := client.Patch(ctx, jobs[i].Name, types.MergePatchType, patch, metav1.PatchOptions{})
		return err
	})
	if err != nil {
		return err
	}
	patched := make(chan error, 1)
	go func() {
		patched <- env.waitForJobSets(ctx, jobs[0].Namespace, "patched", func(pod corev1.PodSpec, _ bool) bool {
			return pod.NodeSelector["pool"] == "a"
		})
	}()
	var delays []time.Duration
	for len(delays) == 0 || len(patched) == 0 {
		elapsed, err := env.probeLatency(ctx)
		if err != nil {
			return errors.Join(err, <-patched)
		}
		delays = append(delays, elapsed)
	}
	slices.Sort(delays)
	recorder.recordLatencies(latencyDuringLargeJobs, delays)
	return <-patched
}

// createLargeJobs creates oversized TrainJobs, waits for their JobSets and then suspends them.
func (env *environment) createLargeJobs(ctx context.Context) ([]*trainer.TrainJob, error) {
	namespace, err := env.newNamespace(ctx)
	if err != nil {
		return nil, err
	}
	runtime := newRuntime("bench-large-" + namespace)
	pod := &runtime.Spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec
	for i := range largeTolerationCount {
		pod.Tolerations = append(pod.Tolerations, corev1.Toleration{Key: fmt.Sprintf("taint-%d", i), Operator: corev1.TolerationOpExists})
	}
	runtimes := env.trainer.TrainerV1alpha1().ClusterTrainingRuntimes()
	if _, err := runtimes.Create(ctx, runtime, metav1.CreateOptions{}); err != nil {
		return nil, err
	}
	jobs := newTrainJobs(namespace, "large", env.bench.options.largeJobs)
	for _, job := range jobs {
		job.Spec.RuntimeRef.Name = runtime.Name
	}
	if err := env.create(ctx, jobs); err != nil {
		return nil, err
	}
	if err := env.observer.waitForAll(ctx, "JobSets of the large TrainJobs", jobs, jobSetAt); err != nil {
		return nil, err
	}
	client := env.trainer.TrainerV1alpha1().TrainJobs(namespace)
	for _, job := range jobs {
		if _, err := client.Patch(ctx, job.Name, types.MergePatchType, []byte(`{"spec":{"suspend":true}}`), metav1.PatchOptions{}); err != nil {
			return nil, err
		}
	}
	return jobs, env.waitForJobSets(ctx, namespace, "suspended", func(_ corev1.PodSpec, suspended bool) bool { return suspended })
}

// waitForJobSets waits until every JobSet in a namespace satisfies cond.
func (env *environment) waitForJobSets(ctx context.Context, namespace, what string, cond func(pod corev1.PodSpec, suspended bool) bool) error {
	var listErr error
	err := waitFor(ctx, "JobSets to be "+what, func() int {
		list, err := env.jobSet.JobsetV1alpha2().JobSets(namespace).List(ctx, metav1.ListOptions{})
		if listErr = err; err != nil {
			return 0
		}
		missing := 0
		for _, js := range list.Items {
			if !cond(js.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec, js.Spec.Suspend != nil && *js.Spec.Suspend) {
				missing++
			}
		}
		return missing
	})
	return errors.Join(err, listErr)
}

// probeLatency creates a TrainJob in a new namespace and returns the time until its JobSet exists.
func (env *environment) probeLatency(ctx context.Context) (time.Duration, error) {
	namespace, err := env.newNamespace(ctx)
	if err != nil {
		return 0, err
	}
	jobs := newTrainJobs(namespace, "new", 1)
	if err := env.create(ctx, jobs); err != nil {
		return 0, err
	}
	if err := env.observer.waitForAll(ctx, "the new TrainJob's JobSet", jobs, jobSetAt); err != nil {
		return 0, err
	}
	return env.observer.delays(jobs, createdAt, jobSetAt)[0], nil
}
