package recovery

import (
	"slices"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// These events occur only in pairs, and in tests of their own.
var (
	raised = &event{
		name:     "exception",
		exit:     hookException,
		inject:   exitByItself,
		category: trainer.CategoryError,
		reason:   trainer.FailureError,
	}
	peerFailed = &event{
		name:     "peer error",
		exit:     connectionError,
		inject:   exitByItself,
		category: trainer.CategoryError,
		reason:   trainer.FailurePeerFailed,
	}
	gpuFailed = &event{
		name:     "ECC error",
		exit:     eccError,
		inject:   exitByItself,
		category: trainer.CategoryNodeFault,
		reason:   trainer.FailureGPUHardwareError,
	}
)

// pairedEvents has an event for each kind of root cause that a running pod can have.
var pairedEvents = []*event{raised, oomKilled, gpuFailed, crashed, peerFailed, evicted143, deleted, shutdown0, nodeLost}

func (e *event) isOwnError() bool   { return e == raised || e == oomKilled || e == gpuFailed }
func (e *event) isNodeDown() bool   { return e == shutdown0 || e == nodeLost }
func (e *event) isDisruption() bool { return e.category == trainer.CategoryDisruption }
func (e *event) avoidsNode() bool   { return !e.isDisruption() && e != peerFailed }

// countedFailures returns the number of counted failures if the event is the root cause.
func (e *event) countedFailures() int32 {
	if e.category == trainer.CategoryError {
		return 1
	}
	return 0
}

const (
	clockError = 5 * time.Second
	// eventGap is short enough for a wrong clock to reverse the timestamps of two events.
	eventGap = 2 * time.Second
)

// timing specifies what hides the order of two events from the controller.
type timing string

const (
	inOrder           timing = "in order"
	firstClockAhead   timing = "first clock ahead"
	secondClockBehind timing = "second clock behind"
	// With firstReportedLate, the kubelet reports the first error only after the second event. The timestamps are then
	// the only evidence of the order, so the events are further apart than a clock can be wrong.
	firstReportedLate timing = "first reported late"
)

// pair is an event in the pod with index 1, followed by an event in the pod with index 0.
type pair struct {
	first  *event
	second *event
	timing timing
}

func allPairs() []pair {
	var pairs []pair
	for _, first := range pairedEvents {
		timings := []timing{inOrder, firstClockAhead, secondClockBehind}
		if !first.isDisruption() {
			timings = append(timings, firstReportedLate)
		}

		for _, second := range pairedEvents {
			if second == first {
				continue
			}
			for _, timing := range timings {
				pairs = append(pairs, pair{first: first, second: second, timing: timing})
			}
		}
	}

	return pairs
}

// samplePairs run even if TRAINJOB_LONG is not set.
var samplePairs = []pair{
	{first: raised, second: evicted143, timing: firstClockAhead},
	{first: evicted143, second: raised, timing: secondClockBehind},
	{first: oomKilled, second: deleted, timing: firstReportedLate},
	{first: deleted, second: oomKilled, timing: inOrder},
	{first: crashed, second: evicted143, timing: firstReportedLate},
	{first: gpuFailed, second: peerFailed, timing: secondClockBehind},
	{first: raised, second: shutdown0, timing: inOrder},
	{first: nodeLost, second: raised, timing: secondClockBehind},
	{first: peerFailed, second: nodeLost, timing: inOrder},
}

// secondPodIsStopping reports whether the first event leads to the deletion of the other pod before the second event.
func (p pair) secondPodIsStopping() bool {
	return p.first != nodeLost && p.timing != firstReportedLate
}

// rootCauses returns the event that the controller must blame, or both if the documented rules do not rank them.
func (p pair) rootCauses() []*event {
	both := []*event{p.first, p.second}
	first := both[:1]
	second := both[1:]

	switch {
	case p.second == deleted && p.secondPodIsStopping():
		return first // Deleting a pod again changes nothing.
	case p.first.isDisruption() && p.second.isDisruption():
		return both
	case p.first.isDisruption():
		return first
	case p.second.isNodeDown():
		return second // It explains every error, even an earlier one.
	case p.second.isDisruption() && p.first.isOwnError():
		return first
	case p.second == deleted:
		return both // If the Job fails within seconds, it may have deleted the pod because of the error.
	case p.second.isDisruption():
		return second
	case slices.Contains(both, peerFailed):
		return slices.DeleteFunc(both, func(e *event) bool { return e == peerFailed })
	case p.secondPodIsStopping() && p.firstErrorPrecedes():
		return first // The attempt had already failed.
	default:
		return both
	}
}

// firstErrorPrecedes reports whether the documented order of root causes puts the first of two errors first. Otherwise, the
// second can be the cause, because within clockError of its pod's deletion it may have happened first and been reported late.
func (p pair) firstErrorPrecedes() bool {
	priority := map[*event]int{gpuFailed: 2, oomKilled: 1}
	if priority[p.first] == priority[p.second] {
		return p.timing == inOrder
	}

	return priority[p.first] > priority[p.second]
}
