package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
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

// probeInterval is the pause between the TrainJobs of other namespaces during a burst. They do not
// wait for each other, or a controller that serves them sooner would get more work.
const probeInterval = 250 * time.Millisecond

// measureLatencyDuringBurst creates TrainJobs at a fixed rate and measures their latency while the
// controller processes a burst in another namespace.
func (env *environment) measureLatencyDuringBurst(ctx context.Context, recorder *recorder, n int) error {
	namespace, err := env.newNamespace(ctx)
	if err != nil {
		return err
	}
	auditLog, err := env.newAuditLog(ctx, command{name: recorder.subjectName}.user())
	if err != nil {
		return err
	}

	jobs := newTrainJobs(namespace, "burst", n)
	start := time.Now()
	done := make(chan error, 1)
	go func() {
		if err := env.create(ctx, jobs); err != nil {
			done <- err
			return
		}
		done <- env.observer.waitForAll(ctx, "JobSets of the burst", jobs, jobSetAt)
	}()

	var probes []*trainer.TrainJob
	for len(probes) == 0 || len(done) == 0 {
		probe, err := env.createProbe(ctx)
		if err := errors.Join(err, sleep(ctx, probeInterval)); err != nil {
			return errors.Join(err, <-done)
		}
		probes = append(probes, probe...)
	}
	if err := errors.Join(<-done, env.observer.waitForAll(ctx, "JobSets of the neighbors", probes, jobSetAt)); err != nil {
		return err
	}

	duration := env.observer.latestTime(jobs, jobSetAt).Sub(start)
	delays := env.observer.delays(probes, createdAt, jobSetAt)
	recorder.recordDuration("burst: create to the last JobSet", duration)
	recorder.add("burst: TrainJobs measured in other namespaces", "", float64(len(delays)))
	recorder.recordLatencies(latencyDuringBurst, delays)
	recorder.add(latencyShareOfBurst, "%", 100*quantile(delays, 0.99).Seconds()/duration.Seconds())

	// Events are rate limited, so they can continue long after the last JobSet.
	if err := auditLog.waitForNoWrites(ctx); err != nil {
		return err
	}
	writes := slices.DeleteFunc(auditLog.all, func(e cluster.AuditEvent) bool { return !isNonLeaseWrite(e) })
	recorder.recordDuration("burst: create to the last write", writes[len(writes)-1].Received.Sub(start))
	requests := harness.CountRequests(writes)
	for _, request := range slices.Sorted(maps.Keys(requests)) {
		recorder.add("burst: "+request, "per TrainJob", float64(requests[request])/float64(n+len(probes)))
	}

	return env.verifyChildren(ctx, namespace, jobs, !isPeer(recorder.subjectName))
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
	jobs, err := env.createProbe(ctx)
	if err != nil {
		return 0, err
	}
	if err := env.observer.waitForAll(ctx, "the new TrainJob's JobSet", jobs, jobSetAt); err != nil {
		return 0, err
	}
	return env.observer.delays(jobs, createdAt, jobSetAt)[0], nil
}

// createProbe creates one TrainJob in a new namespace.
func (env *environment) createProbe(ctx context.Context) ([]*trainer.TrainJob, error) {
	namespace, err := env.newNamespace(ctx)
	if err != nil {
		return nil, err
	}
	jobs := newTrainJobs(namespace, "new", 1)

	return jobs, env.create(ctx, jobs)
}
