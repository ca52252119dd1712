package collector

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/metrics"
	"github.com/trainjob/controller/pkg/util/eventwatch"
)

// maxPendingEvents is the maximum number of buffered events. When it is reached, the watches block
// until a write succeeds.
const maxPendingEvents = 5000

// eventSelectors select all events for TrainJobs and JobSets, and only warnings for Jobs and pods.
var eventSelectors = []fields.Set{
	{"involvedObject.kind": trainer.TrainJobKind},
	{"involvedObject.kind": "JobSet"},
	{"involvedObject.kind": "Job", "type": corev1.EventTypeWarning},
	{"involvedObject.kind": "Pod", "type": corev1.EventTypeWarning},
}

// watchEvents records the selected events until ctx is canceled.
func (c *Collector) watchEvents(ctx context.Context, selector fields.Set) {
	record := func(change watch.EventType, e *corev1.Event) {
		if change == watch.Deleted {
			return // Expired events remain in the history.
		}

		c.onEvent(trimEvent(e))
		select {
		case c.pendingEvents <- struct{}{}:
		case <-ctx.Done():
		}
	}

	eventwatch.Watcher{
		Client:        c.events,
		FieldSelector: selector.String(),
		Handle:        record,
		CountError:    metrics.InformerErrors.WithLabelValues("events").Inc,
	}.Run(ctx)
}

func (c *Collector) onEvent(e *corev1.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.isFromVanishedTrainJob(e) {
		c.addVanished(e)
	}

	involved := objectKey{namespace: e.Namespace, uid: e.InvolvedObject.UID}
	c.owners.resolve(involved, requester{id: string(e.UID), event: true}, c.clock.Now(), func(job types.UID) {
		c.add(e.Namespace, job, &history.Change{Events: []corev1.Event{*e}})
	})
}
