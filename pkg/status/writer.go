package status

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerclient "github.com/trainjob/controller/generated/clientset/versioned/typed/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/apierror"
	"github.com/trainjob/controller/pkg/informer"
	"github.com/trainjob/controller/pkg/metrics"
	"github.com/trainjob/controller/pkg/trainjob"
)

// maxEventMessage is the most bytes an event's message may have.
const maxEventMessage = 1024

// Writer writes the status of TrainJobs.
type Writer struct {
	client   trainerclient.TrainJobsGetter
	recorder record.EventRecorder
	last     informer.Memory[write] // of each job
	metrics  *metrics.Metrics       // nil measures nothing
}

// NewWriter returns a writer that emits its events through recorder.
func NewWriter(client trainerclient.TrainJobsGetter, recorder record.EventRecorder) *Writer {
	return &Writer{client: client, recorder: recorder}
}

// Write makes `next` the status of the job if it differs, and then emits the events of the
// change. If the change is rate-limited or the cache does not show the last write yet, it
// only returns a requeue delay. It fails with a conflict if the job has changed since it was
// read, and with NotFound if it is gone.
func (w *Writer) Write(ctx context.Context, job *trainer.TrainJob, next *trainer.TrainJobStatus, now time.Time) (time.Duration, error) {
	return w.write(ctx, job, next, trainjob.Observed{}, now)
}

// Report writes the status that follows from what was observed. What will block a suspended
// job is also emitted as an event, because nobody reads the message of a queued job.
func (w *Writer) Report(ctx context.Context, job *trainer.TrainJob, seen trainjob.Observed, now time.Time) (time.Duration, error) {
	wait, err := w.write(ctx, job, trainjob.Next(job, seen, now), seen, now)
	if apierror.Of(err) == apierror.Gone {
		return 0, nil // deleted in the meantime: its event is on the way
	}
	return wait, err
}

func (w *Writer) write(ctx context.Context, job *trainer.TrainJob, next *trainer.TrainJobStatus, seen trainjob.Observed, now time.Time) (time.Duration, error) {
	change := trainjob.Compare(job, next)
	if change == trainjob.Same {
		w.repeat(job, next, seen)
		return 0, nil
	}
	if wait := w.throttled(job, change, now); wait > 0 {
		return wait, nil
	}
	patch, err := trainjob.StatusPatch(job, next)
	if err != nil || patch == nil {
		return 0, err
	}
	updated, err := w.client.TrainJobs(job.Namespace).Patch(ctx, job.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	if err != nil {
		return 0, fmt.Errorf("write status: %w", err)
	}
	if updated.ResourceVersion != job.ResourceVersion {
		w.last.Put(job, write{at: now, onto: job.ResourceVersion}) // a write that changed nothing brings no event to wait for
		w.measure(job, next, now)
	}
	for _, event := range statusEvents(&job.Status, next) {
		Emit(w.recorder, job, event.Type, event.Reason, event.Message)
	}
	if blocked := seen.Blocked; blocked != nil && next.State == trainer.TrainJobSuspended && reworded(&job.Status, next) && !known(&job.Status, blocked) {
		Emit(w.recorder, job, corev1.EventTypeWarning, blocked.Reason, blocked.Message)
	}
	if next.Restarts > job.Status.Restarts && job.Status.Lifecycle != nil { // not those under another controller
		Emit(w.recorder, job, corev1.EventTypeWarning, EventRestarted, "this is "+trainjob.RestartMessage(seen.JobSet))
	}
	return 0, nil
}

// repeat emits the event of an unchanged refusal again, so that its count grows.
func (w *Writer) repeat(job *trainer.TrainJob, next *trainer.TrainJobStatus, seen trainjob.Observed) {
	if b := seen.Blocked; b != nil && b.Reason == trainer.ReasonCreationFailed && next.State == trainer.TrainJobPending {
		Emit(w.recorder, job, corev1.EventTypeWarning, b.Reason, b.Message)
	}
}

// Forget drops what is remembered of a job that is gone.
func (w *Writer) Forget(key cache.ObjectName) { w.last.Drop(key) }

// Emit records an event about a job, its message cut to what an event can hold.
func Emit(recorder record.EventRecorder, job *trainer.TrainJob, eventType, reason, message string) {
	recorder.Event(job, eventType, reason, trainjob.Clip(message, maxEventMessage))
}

// Event is a Kubernetes event about a job.
type Event struct {
	Type, Reason, Message string
}

// Reasons of events that are not reasons of states.
const (
	EventResumed                 = "Resumed"
	EventRestarted               = "Restarted"
	EventSnapshotCreated         = "SnapshotCreated"
	EventRuntimeSnapshotReplaced = "RuntimeSnapshotReplaced"
	EventJobSetCreated           = "JobSetCreated"
	EventJobSetRecreated         = "JobSetRecreated"
	EventPatchNotApplied         = "PatchNotApplied"
	EventPodsRefused             = "PodsRefused"
	EventPodsHeldUp              = "PodsHeldUp"
	EventServiceConflict         = "ServiceConflict"
	EventPreempted               = "Preempted"
	EventScaled                  = "Scaled"
	EventScalingRefused          = "ScalingRefused"
	EventCompleted               = "Completed"
	EventFailed                  = "Failed"
	EventTTLExpired              = "TTLExpired"
)

// statusEvents is what a change of status tells the user.
func statusEvents(before, after *trainer.TrainJobStatus) []Event {
	var events []Event
	if was, is := before.RuntimeSnapshot, after.RuntimeSnapshot; was != nil && is != nil && was.Digest != is.Digest {
		// Emitted with the status write, so that a crash after the create does not lose it.
		events = append(events, Event{corev1.EventTypeWarning, EventRuntimeSnapshotReplaced, fmt.Sprintf(
			"ConfigMap %q was deleted and made again, and holds another runtime than before: what is built for the job from now on is built from that", is.Name)})
	}
	entered := before.State != after.State
	if before.State == trainer.TrainJobSuspended && entered && !terminal(after) {
		events = append(events, Event{corev1.EventTypeNormal, EventResumed, "the job was resumed"})
	}
	if o := after.Obstacle; o != nil && !sameObstacle(before.Obstacle, o) {
		events = append(events, Event{corev1.EventTypeWarning, obstacleReason(o), o.Message})
	}
	switch after.State {
	case trainer.TrainJobSuspended:
		if entered {
			events = append(events, Event{corev1.EventTypeNormal, trainer.ReasonSuspended, "the job is suspended"})
		}
	case trainer.TrainJobComplete:
		if entered {
			events = append(events, Event{corev1.EventTypeNormal, EventCompleted, after.Message})
		}
	case trainer.TrainJobFailed:
		if entered {
			events = append(events, Event{corev1.EventTypeWarning, failureReason(after.Reason), after.Message})
		}
	case trainer.TrainJobPending:
		if blocks(after.Reason) && (entered || before.Reason != after.Reason || before.Message != after.Message) {
			events = append(events, Event{corev1.EventTypeWarning, after.Reason, after.Message})
		}
	}
	return events
}

// sameObstacle ignores messages, whose numbers change with each poll, and the names of pods,
// which change with each restart.
func sameObstacle(before, after *trainer.Obstacle) bool {
	return before != nil && before.Kind == after.Kind && (before.Name == after.Name || after.Kind == trainer.ObstaclePod)
}

func obstacleReason(o *trainer.Obstacle) string {
	switch o.Kind {
	case trainer.ObstacleService:
		return EventServiceConflict
	case trainer.ObstaclePod:
		return EventPodsHeldUp
	}
	return EventPodsRefused
}

// reworded says whether the state has another message, or is another one.
func reworded(before, after *trainer.TrainJobStatus) bool {
	return before.State != after.State || before.Message != after.Message
}

// known says whether the job was Pending for this very cause, so that its user knows it.
func known(before *trainer.TrainJobStatus, cause *trainjob.Cause) bool {
	return before.State == trainer.TrainJobPending && before.Reason == cause.Reason && before.Message == cause.Message
}

func terminal(status *trainer.TrainJobStatus) bool {
	return status.State == trainer.TrainJobComplete || status.State == trainer.TrainJobFailed
}

// failureReason is the event's reason: this controller's own, or Failed for any of JobSet's.
func failureReason(reason string) string {
	switch reason {
	case trainer.ReasonDeadlineExceeded, trainer.ReasonTrainingRuntimeNotSupported:
		return reason
	}
	return EventFailed
}

// blocks says whether somebody has to do something before the job can go on.
func blocks(reason string) bool {
	return reason != trainer.ReasonWaitingForPods && reason != trainer.ReasonExternalRuntime
}
