package recovery

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// maxSuspects limits the pods whose logs can decide the root cause, so that the reads do not grow with the number of pods.
const maxSuspects = 3

// findCauseInLogs returns the root cause with the error from its log. Exit times do not order pods that abort together, so if
// the log shows only a peer error, the next pod that has failed becomes the root cause. The controller then reads its log.
func (a *attempt) findCauseInLogs(earliest *trainer.Failure) *trainer.Failure {
	failures := a.currentFailures()
	events := filter(failures, isEvent)
	suspects := sets.New(earliest.Pod)
	isNextSuspect := func(f *trainer.Failure) bool {
		return isOtherError(f) && !suspects.Has(f.Pod) && !f.Time.Before(&earliest.Time) && !a.isExplained(f, events)
	}

	cause := a.explainWithLog(earliest)
	for isPeerError(cause) && suspects.Len() < maxSuspects {
		i := slices.IndexFunc(failures, isNextSuspect)
		if i < 0 {
			break
		}

		suspects.Insert(failures[i].Pod)
		cause = a.explainWithLog(markMultipleRanks(failures[i], failures))
	}

	return cause
}

// explainWithLog returns a failure with the error from its log, if it names none itself, and adds that to the evidence.
func (a *attempt) explainWithLog(f *trainer.Failure) *trainer.Failure {
	for _, logError := range a.LogErrors {
		if explained := logError.Explain(f); explained != nil {
			a.failures = append(a.failures, explained)
			return explained
		}
	}

	return f
}
