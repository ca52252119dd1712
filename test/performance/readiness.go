package main

import (
	"context"
	"errors"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/tools/cache"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// watchPodStarts records when the pods in a namespace start, until ctx is done. A simulated pod is
// ready as soon as it runs.
func (env *environment) watchPodStarts(ctx context.Context, namespace string) error {
	running := fields.OneTermEqualSelector("status.phase", string(corev1.PodRunning))
	_, informer := cache.NewInformerWithOptions(cache.InformerOptions{
		ListerWatcher: cache.NewListWatchFromClient(env.core.CoreV1().RESTClient(), "pods", namespace, running),
		ObjectType:    &corev1.Pod{},
		Handler: cache.ResourceEventHandlerFuncs{
			AddFunc: func(pod any) { env.observer.onPodStart(pod.(*corev1.Pod)) },
		},
	})
	go informer.RunWithContext(ctx)
	if !cache.WaitForCacheSync(ctx.Done(), informer.HasSynced) {
		return errors.New("failed to wait for the pod cache to sync")
	}

	return nil
}

func (o *observer) onPodStart(pod *corev1.Pod) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.entry(cache.NewObjectName(pod.Namespace, pod.Labels[jobset.JobSetNameKey])).podsReady = time.Now()
}

// recordReadiness records how long it takes each status to show that the pods are ready. A
// controller that falls behind can skip that status, so it also records how often each was seen.
func (env *environment) recordReadiness(recorder *recorder, jobs []*trainer.TrainJob) {
	steps := []struct {
		name     string
		from, to func(observation) time.Time
	}{
		{name: "ready pods to ready JobSet", from: podsReadyAt, to: jobSetReadyAt},
		{name: "ready pods to ready jobsStatus", from: podsReadyAt, to: jobsStatusReadyAt},
		{name: "create to ready pods", from: func(o observation) time.Time { return o.created }, to: podsReadyAt},
		{name: "ready pods to state Running", from: podsReadyAt, to: stateRunningAt},
	}
	for _, step := range steps {
		var delays []time.Duration
		for _, job := range jobs {
			observed := env.observer.get(job)
			if from, to := step.from(observed), step.to(observed); !from.IsZero() && !to.IsZero() {
				delays = append(delays, to.Sub(from))
			}
		}

		slices.Sort(delays)
		recorder.add(step.name+": seen", "%", 100*float64(len(delays))/float64(len(jobs)))
		recorder.recordLatencies(step.name, delays)
	}
}
