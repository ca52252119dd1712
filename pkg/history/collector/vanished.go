package collector

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/klog/v2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
)

// markVanished marks the stored pods and TrainJobs that are no longer in the informer caches.
func (c *Collector) markVanished(ctx context.Context) error {
	lastSeen, err := c.store.WatchedUntil(ctx)
	if err != nil {
		return err
	}

	visit := func(job types.UID, pod *corev1.Pod) { c.onStoredPod(job, pod, lastSeen) }
	if err := c.store.ForEachPod(ctx, visit); err != nil {
		return err
	}
	// Write the pods first. ForEachPod does not return them again once their TrainJob is marked.
	if err := c.flush(ctx); err != nil {
		return err
	}

	jobs, err := c.trainJobLister.List(labels.Everything())
	if err != nil {
		return err
	}

	existing := sets.New[types.UID]()
	for _, job := range jobs {
		existing.Insert(job.UID)
	}

	n, err := c.store.MarkVanished(ctx, existing, c.clock.Now())
	if err == nil && n > 0 {
		klog.FromContext(ctx).Info("Marked TrainJobs as vanished", "count", n)
	}
	return err
}

// onStoredPod continues the record of a pod whose end has not been observed.
func (c *Collector) onStoredPod(job types.UID, stored *corev1.Pod, lastSeen time.Time) {
	if !history.MayBeRunning(stored) {
		return
	}

	// A restart may have deleted the pod's JobSet, so only the record links the pod to its TrainJob.
	key := keyForObject(stored)
	c.mu.Lock()
	wasLinked := c.owners.jobs[key] != nil
	if !wasLinked {
		c.owners.add(key, job)
	}
	c.mu.Unlock()

	if pod, err := c.podLister.Pods(stored.Namespace).Get(stored.Name); err == nil && pod.UID == stored.UID {
		if !wasLinked {
			c.onPod(pod, watch.Added)
		}
		return
	}

	// If the pod's last update is still on its way, that update has a newer version and replaces the mark.
	c.mu.Lock()
	defer c.mu.Unlock()

	now := c.clock.Now()
	c.owners.markDeleted(key, now)
	vanished := timeline.MarkVanished(stored, timeline.Gap{Start: lastSeen, End: now})
	c.add(stored.Namespace, job, &history.Change{Pods: []corev1.Pod{*vanished}})
}

// isFromVanishedTrainJob reports whether an event is about a TrainJob that was deleted before the
// collector started. The caller must hold c.mu.
func (c *Collector) isFromVanishedTrainJob(e *corev1.Event) bool {
	involved := e.InvolvedObject
	if involved.Kind != trainer.TrainJobKind || c.owners.jobs[objectKey{namespace: e.Namespace, uid: involved.UID}] != nil {
		return false
	}

	// Tenants can write events, but the API server sets the creation time.
	if c.syncTime.IsZero() || e.CreationTimestamp.After(c.syncTime.Add(maxClockSkew)) {
		return false
	}
	if len(validation.IsDNS1123Subdomain(involved.Name)) > 0 || len(validation.IsDNS1123Label(string(involved.UID))) > 0 {
		return false
	}

	job, err := c.trainJobLister.TrainJobs(e.Namespace).Get(involved.Name)
	return err != nil || job.UID != involved.UID
}

// addVanished buffers an event of a vanished TrainJob. The caller must hold c.mu.
func (c *Collector) addVanished(e *corev1.Event) {
	// The event can name the UID of a TrainJob in another namespace, so keep it apart from that TrainJob's changes.
	p := c.pendingFor(e.Namespace, types.UID(e.Namespace)+"/"+e.InvolvedObject.UID)
	p.add(&history.Change{Events: []corev1.Event{*e}})
	if p.TrainJob != nil && !e.CreationTimestamp.Before(&p.TrainJob.CreationTimestamp) {
		return
	}

	p.UID = e.InvolvedObject.UID
	p.FromEvents = true
	p.TrainJob = &trainer.TrainJob{ObjectMeta: metav1.ObjectMeta{
		Namespace:         e.Namespace,
		Name:              e.InvolvedObject.Name,
		UID:               e.InvolvedObject.UID,
		CreationTimestamp: e.CreationTimestamp,
	}}
	p.Summary = history.NewSummary(p.TrainJob)
	p.Summary.MarkDeleted(c.clock.Now(), history.DeletionReasonUnknown)
}
