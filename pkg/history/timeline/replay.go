package timeline

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// Reasons of the controller's events that the history interprets.
const (
	EventCompleted     = "Completed"
	EventFailed        = "Failed"
	EventJobSetCreated = "JobSetCreated"
	EventRestarted     = "Restarted"
	EventResumed       = "Resumed"
	EventScaled        = "Scaled"
	EventTTLExpired    = "TTLExpired"
)

// eventEffect describes what the reason of an event reveals about a TrainJob.
type eventEffect struct {
	// state and reason are the TrainJob's after the event.
	state  trainer.TrainJobState
	reason string
	// followsTraining is true if the TrainJob has probably been Running, which no event reports.
	followsTraining bool
}

var eventEffects = map[string]eventEffect{
	EventJobSetCreated:             {state: trainer.TrainJobPending, reason: trainer.ReasonWaitingForPods},
	EventResumed:                   {state: trainer.TrainJobPending, reason: trainer.ReasonWaitingForPods},
	EventRestarted:                 {state: trainer.TrainJobPending, reason: trainer.ReasonRestarting, followsTraining: true},
	trainer.ReasonSuspended:        {state: trainer.TrainJobSuspended, reason: trainer.ReasonSuspended},
	EventCompleted:                 {state: trainer.TrainJobComplete, followsTraining: true},
	EventFailed:                    {state: trainer.TrainJobFailed, followsTraining: true},
	trainer.ReasonDeadlineExceeded: {state: trainer.TrainJobFailed, reason: trainer.ReasonDeadlineExceeded},
	trainer.ReasonTrainingRuntimeNotSupported: {state: trainer.TrainJobFailed, reason: trainer.ReasonTrainingRuntimeNotSupported},
}

func (e eventEffect) isTerminal() bool {
	return e.state == trainer.TrainJobComplete || e.state == trainer.TrainJobFailed
}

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

	// The name of an event ends with its creation time in nanoseconds.
	slices.SortStableFunc(all, func(a, b Occurrence) int {
		return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.orderInSecond(), b.orderInSecond()), cmp.Compare(a.Name, b.Name))
	})
	return all
}

// orderInSecond sorts the recreation of a JobSet after the restart that caused it. The controller
// repeats the event of the first JobSet, whose name is older.
func (o Occurrence) orderInSecond() int {
	if o.Reason == EventJobSetCreated && o.Count > 1 {
		return 1
	}
	return 0
}

// maxReplayedRestarts limits the restarts that events can claim, because tenants can write events.
const maxReplayedRestarts = 1 << 20

// Replay estimates what became of an unfinished TrainJob after it was last observed, from its
// events. It returns a copy with the resulting status, and the additional transitions. No time in
// the result is later than gone, at which the TrainJob no longer existed.
func Replay(observed *trainer.TrainJob, events []corev1.Event, gone time.Time) (*trainer.TrainJob, []Transition) {
	job := observed.DeepCopy()
	status := &job.Status
	lastObserved := LastActivity(observed)
	unschedulable := unschedulableTimes(events)
	var transitions []Transition

	for _, e := range Occurrences(job, events) {
		effect, found := eventEffects[e.Reason]
		isNew := e.Time.After(lastObserved) || effect.isTerminal() || observed.Status.State == ""
		createdSuspended := e.Reason == EventJobSetCreated && status.State == trainer.TrainJobSuspended
		if !found || !isNew || createdSuspended {
			continue
		}

		at := metav1.NewTime(maxTime(minTime(e.Time, gone), lastObserved).Truncate(time.Second))
		if status.TimeSpent == nil {
			status.TimeSpent = timeSpent(job, lastObserved)
			status.State = inspect.GetState(job)
		}
		if effect.followsTraining && status.State != trainer.TrainJobSuspended {
			// A Pending TrainJob did not start before its pods last failed to be scheduled.
			if n, _ := slices.BinarySearchFunc(unschedulable, at.Time, time.Time.Compare); n > 0 && status.State == trainer.TrainJobPending {
				status.TimeSpent = trainjob.TimeSpent(status, unschedulable[n-1])
			}
			status.State = trainer.TrainJobRunning
			status.Initializing = false
		}

		status.TimeSpent = trainjob.TimeSpent(status, at.Time)
		effect.apply(status, at, e.Message)
		transitions = append(transitions, Transition{
			Time:      at.Time,
			State:     status.State,
			Reason:    status.Reason,
			Message:   status.Message,
			TimeSpent: status.TimeSpent,
		})
		if effect.isTerminal() {
			break
		}
	}

	status.Restarts = max(status.Restarts, countRestarts(job, events))
	status.LastFailure = observed.Status.LastFailure

	return job, transitions
}

// unschedulableTimes returns the sorted times at which the scheduler last rejected each pod.
func unschedulableTimes(events []corev1.Event) []time.Time {
	var times []time.Time
	for i := range events {
		if events[i].Reason == "FailedScheduling" {
			times = append(times, podinfo.EventTime(&events[i]).Time)
		}
	}

	slices.SortFunc(times, time.Time.Compare)
	return times
}

// countRestarts returns the number of restarts that the events of a TrainJob report.
func countRestarts(job *trainer.TrainJob, events []corev1.Event) int32 {
	var restarts int64
	for i := range events {
		if e := &events[i]; e.InvolvedObject.UID == job.UID && e.Reason == EventRestarted {
			restarts += int64(max(e.Count, 1))
		}
	}

	return int32(min(restarts, maxReplayedRestarts))
}

// apply updates a status for an event with the given time and message.
func (e eventEffect) apply(status *trainer.TrainJobStatus, at metav1.Time, message string) {
	status.State = e.state
	status.Reason = e.reason
	status.Message = message
	status.LastTransitionTime = &at
	status.BlockedBy = nil
	status.Training = nil
	status.Initializing = false

	switch {
	case e.isTerminal():
		status.CompletionTime = &at
		if status.Recovery != nil {
			status.Recovery.NextAttemptTime = nil
		}
		meta.SetStatusCondition(&status.Conditions, metav1.Condition{
			Type:               string(e.state),
			Status:             metav1.ConditionTrue,
			Reason:             e.reason,
			Message:            message,
			LastTransitionTime: at,
		})
	case e.reason == trainer.ReasonRestarting:
		status.LastFailure = &trainer.Failure{FailureTime: at} // The time that follows counts as restarting.
	case e.state == trainer.TrainJobSuspended:
		status.LastFailure = nil
	}
}
