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
	n := o.entry(cache.NewObjectName(pod.Namespace, pod.Labels[jobset.JobSetNameKey]))
	n.startedPods++
	if n.startedPods == jobNodes {
		n.podsReady = time.Now()
	}
}

// runningDelayShare compares the medians of the time from ready pods until the state and the JobSet show them.
const runningDelayShare = "ready pods to state Running p50, as a share of JobSet's"

// recordReadiness records how long it takes until the pods are ready, and then until each status shows that.
func (env *environment) recordReadiness(recorder *recorder, jobs []*trainer.TrainJob) {
	// A controller that falls behind can skip a status, so record also how often each was seen.
	record := func(name string, from, to func(observation) time.Time) []time.Duration {
		var delays []time.Duration
		for _, job := range jobs {
			observed := env.observer.get(job)
			if start, end := from(observed), to(observed); !start.IsZero() && !end.IsZero() {
				delays = append(delays, end.Sub(start))
			}
		}

		slices.Sort(delays)
		recorder.add(name+": seen", "%", 100*float64(len(delays))/float64(len(jobs)))
		recorder.recordLatencies(name, delays)

		return delays
	}

	record("create to ready pods", submittedAt, podsReadyAt)
	jobSet := record("ready pods to ready JobSet", podsReadyAt, jobSetReadyAt)
	record("ready pods to ready jobsStatus", podsReadyAt, jobsStatusReadyAt)
	state := record("ready pods to state Running", podsReadyAt, stateRunningAt)
	if len(jobSet) > 0 && len(state) > 0 {
		recorder.add(runningDelayShare, "%", 100*quantile(state, 0.5).Seconds()/quantile(jobSet, 0.5).Seconds())
	}
}
