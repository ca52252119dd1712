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
	// With firstReportedLate, the kubelet reports the first error only after the second event.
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
	{first: evicted143, second: gpuFailed, timing: inOrder},
	{first: raised, second: shutdown0, timing: inOrder},
	{first: nodeLost, second: raised, timing: secondClockBehind},
	{first: peerFailed, second: nodeLost, timing: inOrder},
}

// secondPodIsStopping reports whether the first event leads to the deletion of the other pod before the second event.
func (p pair) secondPodIsStopping() bool {
	return p.first != nodeLost && p.timing != firstReportedLate
}

// secondFollowsRestart reports whether the attempt has ended before the second event. An exit with code 0 does not fail the Job,
// so it is the restart that deletes the other pod. A node fault is then not recorded, as
// docs/reference/recovery.md#pods-return-to-a-faulty-node describes.
func (p pair) secondFollowsRestart() bool { return p.first == shutdown0 }

// rootCauses returns the event that the status must show, or both if they are of the same kind.
func (p pair) rootCauses() []*event {
	if p.second == deleted && p.secondPodIsStopping() {
		return []*event{p.first} // Deleting a pod again changes nothing.
	}

	kinds := [][]*event{{shutdown0, nodeLost}, {evicted143}, {deleted}, {gpuFailed}, {oomKilled}, {raised, crashed}}
	for _, kind := range kinds {
		if causes := slices.DeleteFunc(kind, func(e *event) bool { return e != p.first && e != p.second }); len(causes) > 0 {
			return causes
		}
	}

	return nil
}
