package collector

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/klog/v2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/util/panics"
)

// maxPendingEvents is the maximum number of buffered events. When it is reached, the watches block until a write succeeds.
const maxPendingEvents = 5000

// eventSelectors select all events for TrainJobs and JobSets, and only warnings for Jobs and pods.
var eventSelectors = []fields.Set{
	{"involvedObject.kind": trainer.TrainJobKind},
	{"involvedObject.kind": "JobSet"},
	{"involvedObject.kind": "Job", "type": corev1.EventTypeWarning},
	{"involvedObject.kind": "Pod", "type": corev1.EventTypeWarning},
}

// watchEvents records the selected events until ctx is canceled. It does not use an informer, because a tenant can
// create any number of events and an informer would cache them all. No list request is needed, because a watch
// without a resourceVersion starts by sending the existing events.
func (c *Collector) watchEvents(ctx context.Context, selector fields.Set) {
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		w, err := c.events.Watch(ctx, metav1.ListOptions{FieldSelector: selector.String()})
		if err == nil {
			c.receiveEvents(ctx, w)
		} else if ctx.Err() == nil {
			klog.FromContext(ctx).Error(err, "Failed to watch events", "selector", selector)
		}
	}, 5*time.Second)
}

// receiveEvents records the events from w until w is closed or ctx is canceled. Expired events remain in the history.
func (c *Collector) receiveEvents(ctx context.Context, w watch.Interface) {
	defer w.Stop()

	for change := range w.ResultChan() {
		e, ok := change.Object.(*corev1.Event)
		if !ok || change.Type == watch.Deleted {
			continue
		}

		_ = panics.Catch(klog.FromContext(ctx), func() { c.onEvent(trimEvent(e)) })
		select {
		case c.pendingEvents <- struct{}{}:
		case <-ctx.Done():
			return
		}
	}
}

func (c *Collector) onEvent(e *corev1.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()

	involved := objectKey{namespace: e.Namespace, uid: e.InvolvedObject.UID}
	c.owners.resolve(involved, requester{id: string(e.UID), event: true}, c.clock.Now(), func(job types.UID) {
		c.add(e.Namespace, job, &history.Change{Events: []corev1.Event{*e}})
	})
}
