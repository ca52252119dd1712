package recovery_test

import (
	"strings"
	"testing"

	"github.com/trainjob/controller/pkg/trainjob/recovery"
)

// step is a change at a time of the control plane, in seconds.
type step struct {
	at     int
	change option
}

// sequence is a series of events that ends an attempt. steps receives the offsets of the clocks of
// the two pods' nodes.
type sequence struct {
	setup []option
	steps func(skew0, skew1 int) []step
	// want is a prefix of the result of describe.
	want string
}

// cleanedUp removes a terminated pod as the kubelet does.
func cleanedUp(name string, second int) step {
	return step{second, func(w *world) {
		pod(name, deletionConfirmed(second))(w)
		removed(name)(w)
	}}
}

var sequences = map[string]sequence{
	"a crash": {want: "Restart Error/Error p0 counted", steps: func(s0, s1 int) []step {
		return []step{
			{100, pod("p0", exited(1, 100+s0))},
			{100, pod("p1", deleted(100))}, {100, jobFailing(100)},
			{101, pod("p1", lostPeer(101+s1))}, cleanedUp("p1", 102),
			{103, failedAt(100)},
		}
	}},
	"a crash, whose peer exits with code 0": {want: "Restart Error/Error p0 counted", steps: func(s0, s1 int) []step {
		return []step{
			{100, pod("p0", exited(1, 100+s0))},
			{101, pod("p1", deleted(101))}, {101, pod("p1", exited(0, 101+s1))}, {101, jobFailing(101)}, cleanedUp("p1", 102),
			{103, failedAt(101)},
		}
	}},
	"an exception, whose peer dies of SIGTERM": {want: "Restart Error/Error p0 counted", steps: func(s0, s1 int) []step {
		return []step{
			{100, pod("p0", raised(100+s0, 100+s0))},
			{101, pod("p1", deleted(101))}, {101, jobFailing(101)},
			{102, pod("p1", exited(143, 102+s1))}, cleanedUp("p1", 102),
			{103, failedAt(101)},
		}
	}},
	"an exception in a pod that exits last": {want: "Restart Error/Error p0 counted", steps: func(s0, s1 int) []step {
		return []step{
			{101, pod("p1", lostPeer(101+s1))},
			{102, pod("p0", deleted(102))}, {102, jobFailing(102)},
			{120, pod("p0", raised(100+s0, 120+s0))}, cleanedUp("p0", 121),
			{122, failedAt(102)},
		}
	}},
	"a logged exception that is reported late": {want: "Restart Error/Error p0 counted", steps: func(s0, s1 int) []step {
		return []step{
			{100, pod("p1", lostPeer(100+s1))},
			{100, pod("p0", deleted(100))}, {100, jobFailing(100)},
			{103, pod("p0", failedWith("ValueError: x", 100+s0))}, cleanedUp("p0", 103),
			{104, failedAt(100)},
		}
	}},
	"an exception, and then a drain of both nodes": {want: "Restart Disruption/Evicted p1", steps: func(s0, s1 int) []step {
		return []step{
			{100, pod("p0", raised(100+s0, 100+s0))},
			{100, pod("p1", deleted(100))}, {100, jobFailing(100)},
			{102, pod("p0", disruptionTarget("EvictionByEvictionAPI", "", 102))}, cleanedUp("p0", 102),
			{102, pod("p1", disruptionTarget("EvictionByEvictionAPI", "", 102))},
			{110, pod("p1", exited(143, 110+s1))}, cleanedUp("p1", 111),
			{112, failedAt(100)},
		}
	}},
	"an eviction, whose peer raises an exception": {want: "Restart Disruption/Evicted p1", steps: func(s0, s1 int) []step {
		return []step{
			{100, pod("p1", evicted(100))}, {100, pod("p1", exited(143, 100+s1))},
			{101, pod("p0", raised(100+s0, 101+s0))}, {101, jobFailing(101)}, cleanedUp("p1", 102),
			{103, failedAt(101)},
		}
	}},
	"a deletion, after which the Job deletes the peer": {want: "Restart Disruption/Deleted", steps: func(s0, s1 int) []step {
		return []step{
			{100, pod("p1", deleted(100))}, {100, pod("p0", deleted(100))}, {100, jobFailing(100)},
			{101, pod("p1", exited(143, 101+s1))}, cleanedUp("p1", 102),
			{102, pod("p0", raised(101+s0, 102+s0))}, cleanedUp("p0", 103),
			{104, failedAt(100)},
		}
	}},
	"a deletion, whose peer exits before the Job fails": {want: "Restart Disruption/Deleted p1", steps: func(s0, s1 int) []step {
		return []step{
			{100, pod("p1", deleted(100))}, {100, pod("p1", exited(143, 100+s1))},
			{101, pod("p0", lostPeer(101+s0))}, {101, jobFailing(101)}, cleanedUp("p1", 102),
			{103, failedAt(101)},
		}
	}},
	"an eviction with exit code 0": {want: "Restart Disruption/Evicted p1", steps: func(s0, s1 int) []step {
		return []step{
			{100, pod("p1", evicted(100))}, {100, pod("p1", exited(0, 100+s1))}, cleanedUp("p1", 100),
			{101, pod("p0", exited(0, 101+s0))},
			{102, succeededPods("node", 2)},
		}
	}},
	"a rendezvous timeout": {
		setup: with(secondAttempt, pod("p1", unscheduled)),
		want:  "Restart SuspectedDisruption/PodNotStarted p1",
		steps: func(s0, _ int) []step {
			return []step{
				{900, pod("p0", exited(1, 900+s0), ranSince(5+s0))},
				{900, pod("p1", deletionConfirmed(900))}, {900, removed("p1")}, {900, jobFailing(900)},
				{902, failedAt(900)},
			}
		},
	},
}

// TestSequences checks that the root cause depends neither on the nodes' clocks, nor on when the
// controller syncs, nor on the TrainJob's other parts.
func TestSequences(t *testing.T) {
	for name, s := range sequences {
		t.Run(name, func(t *testing.T) {
			for _, skew := range [][2]int{{0, 0}, {5, 0}, {-5, 0}, {0, 5}, {0, -5}} {
				steps := s.steps(skew[0], skew[1])
				for syncs := range 1 << (len(steps) - 1) {
					if got := replay(newWorld(append(with(withoutRetries), s.setup...)...), steps, syncs); !strings.HasPrefix(got, s.want) {
						t.Errorf("Got %q with clock offsets %v and syncs %b, want %q", got, skew, syncs, s.want)
						break
					}
				}
			}

			const everySync = -1
			for name, part := range parts {
				w := newWorld(append(with(beside(part), withoutRetries), s.setup...)...)
				if got := replay(w, s.steps(0, 0), everySync); !strings.HasPrefix(got, s.want) {
					t.Errorf("Got %q beside %s, want %q", got, name, s.want)
				}
			}
		})
	}
}

// replay applies the steps until the attempt ends, and describes the last decision. The controller
// sees every version of the pods, but syncs only after the last step and after those whose bit is
// set in syncs.
func replay(w *world, steps []step, syncs int) string {
	var d recovery.Decision
	for i, s := range steps {
		s.change(w)
		if syncs&(1<<i) == 0 && i < len(steps)-1 {
			continue
		}

		if d = w.decide(s.at); d.Action != recovery.ActionNone {
			break
		}
		recorded(s.at)(w)
	}

	return describe(w, d)
}
