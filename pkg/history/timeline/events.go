package timeline

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// Occurrence is one time at which an event was recorded.
type Occurrence struct {
	*corev1.Event
	Time time.Time
}

// Occurrences returns the first and the last occurrence of each event of the TrainJob itself, oldest first.
func Occurrences(job *trainer.TrainJob, events []corev1.Event) []Occurrence {
	var all []Occurrence
	for i := range events {
		e := &events[i]
		if e.InvolvedObject.Kind != trainer.TrainJobKind || e.InvolvedObject.UID != job.UID {
			continue
		}

		if e.Count > 1 && !e.FirstTimestamp.IsZero() {
			all = append(all, Occurrence{Event: e, Time: e.FirstTimestamp.Time})
		}
		all = append(all, Occurrence{Event: e, Time: cmp.Or(e.LastTimestamp.Time, podinfo.EventTime(e).Time)})
	}

	slices.SortStableFunc(all, func(a, b Occurrence) int { return a.Time.Compare(b.Time) })
	return all
}

// FinalEvent returns the outcome that the events of a TrainJob report, if any.
func FinalEvent(job *trainer.TrainJob, events []corev1.Event) (_ Transition, found bool) {
	for _, e := range Occurrences(job, events) {
		switch e.Reason {
		case trainjob.EventCompleted:
			return Transition{Time: e.Time, State: trainer.TrainJobComplete}, true
		case trainjob.EventFailed:
			return Transition{Time: e.Time, State: trainer.TrainJobFailed, Message: e.Message}, true
		case trainer.ReasonDeadlineExceeded, trainer.ReasonTrainingRuntimeNotSupported:
			return Transition{Time: e.Time, State: trainer.TrainJobFailed, Reason: e.Reason, Message: e.Message}, true
		}
	}

	return Transition{}, false
}
