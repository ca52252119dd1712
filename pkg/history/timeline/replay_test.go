package timeline

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/test/util/builders"
)

func TestEventReasonsMatchTheController(t *testing.T) {
	for got, want := range map[string]string{
		EventCompleted:     controller.EventCompleted,
		EventFailed:        controller.EventFailed,
		EventJobSetCreated: controller.EventJobSetCreated,
		EventRestarted:     controller.EventRestarted,
		EventResumed:       controller.EventResumed,
		EventScaled:        controller.EventScaled,
		EventTTLExpired:    controller.EventTTLExpired,
	} {
		if got != want {
			t.Errorf("the history expects the event reason %q, but the controller records %q", got, want)
		}
	}
}

func TestReplayRestartWithinOneSecond(t *testing.T) {
	job := builders.TrainJob("a")
	created := builders.Event(trainer.TrainJobKind, job, EventJobSetCreated, "", builders.Time(100))
	created.Count = 2
	created.FirstTimestamp = job.CreationTimestamp
	events := []corev1.Event{
		*created,
		*builders.Event(trainer.TrainJobKind, job, EventRestarted, "", builders.Time(100)),
		*builders.Event(trainer.TrainJobKind, job, EventCompleted, "", builders.Time(130)),
	}

	replayed, _ := Replay(job, events, builders.Time(200))
	if queue, run := Durations(replayed, builders.Time(200)); queue != 0 || run != 130*time.Second {
		t.Errorf("got queue time %v and run time %v, want both attempts to count as run time", queue, run)
	}
}
