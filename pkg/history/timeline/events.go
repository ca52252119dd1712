package timeline

import (
	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// FinalEvent returns the outcome that the events of a TrainJob report, if any. They must be sorted by time.
func FinalEvent(job *trainer.TrainJob, events []corev1.Event) (_ Transition, found bool) {
	for _, e := range events {
		if e.InvolvedObject.Kind != trainer.TrainJobKind || e.InvolvedObject.UID != job.UID {
			continue
		}

		at := podinfo.EventTime(&e).Time
		switch e.Reason {
		case trainjob.EventCompleted:
			return Transition{Time: at, State: trainer.TrainJobComplete}, true
		case trainjob.EventFailed:
			return Transition{Time: at, State: trainer.TrainJobFailed, Message: e.Message}, true
		case trainer.ReasonDeadlineExceeded, trainer.ReasonTrainingRuntimeNotSupported:
			return Transition{Time: at, State: trainer.TrainJobFailed, Reason: e.Reason, Message: e.Message}, true
		}
	}

	return Transition{}, false
}
