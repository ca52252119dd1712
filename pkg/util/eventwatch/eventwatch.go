package eventwatch

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/trainjob/controller/pkg/util/panics"
)

// backoff spaces out the watches, because each makes the API server read all Events from etcd.
var backoff = wait.Backoff{Duration: time.Second, Factor: 2, Jitter: 0.5, Steps: 10, Cap: 30 * time.Second}

// backoffReset is shorter than the 30 to 60 minutes after which the API server closes a healthy watch.
const backoffReset = 10 * time.Minute

// Watcher passes the Events that match a field selector to a handler. All fields except
// FieldSelector are required.
type Watcher struct {
	Client        corev1client.EventInterface
	FieldSelector string
	// Handle receives the existing Events, and then each change. The watch waits while it blocks.
	// After a reconnection, it receives the existing Events again, but not the deletions that it
	// has missed.
	Handle func(watch.EventType, *corev1.Event)
	// CountError is called for each watch that fails.
	CountError func()
}

// Run watches until ctx is done, and reconnects with exponential backoff.
func (w Watcher) Run(ctx context.Context) {
	delay := backoff.DelayWithReset(clock.RealClock{}, backoffReset)
	for {
		err := w.watchOnce(ctx)
		if err != nil && ctx.Err() == nil && !apierrors.IsResourceExpired(err) {
			w.CountError()
			klog.FromContext(ctx).Error(err, "Failed to watch events", "selector", w.FieldSelector)
		}

		select {
		case <-ctx.Done():
			return
		case <-time.After(delay()):
		}
	}
}

func (w Watcher) watchOnce(ctx context.Context) error {
	// A watch without a resourceVersion starts with the existing Events.
	changes, err := w.Client.Watch(ctx, metav1.ListOptions{FieldSelector: w.FieldSelector})
	if err != nil {
		return err
	}
	defer changes.Stop()

	for {
		select {
		case <-ctx.Done():
			return nil
		case change, open := <-changes.ResultChan():
			if !open {
				return nil
			}
			event, ok := change.Object.(*corev1.Event)
			if !ok {
				return apierrors.FromObject(change.Object)
			}
			_ = panics.Catch(klog.FromContext(ctx), func() { w.Handle(change.Type, event) })
		}
	}
}
