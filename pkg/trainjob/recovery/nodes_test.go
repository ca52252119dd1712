package recovery_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
)

func TestAvoidedNodes(t *testing.T) {
	var state trainer.RecoveryStatus
	for _, step := range []struct {
		name     string
		node     string
		failure  builders.PodOption
		avoided  string
		excluded string
	}{
		{name: "an eviction", node: "a", failure: evicted(5)},
		{name: "a peer error", node: "a", failure: lostPeer(5)},
		{name: "a rejection", node: "a", failure: rejected, avoided: "a"},
		{name: "a start error", node: "b", failure: cannotStart, avoided: "ab"},
		{name: "a crash", node: "c", failure: exited(1, 5), avoided: "abc"},
		{name: "the first fault of an avoided node", node: "b", failure: failedWith(eccError, 5), avoided: "acb"},
		{name: "a preflight result", node: "d", failure: preflightExit(21, "Unknown"), avoided: "cbd"},
		{name: "a second fault", node: "b", failure: rejected, avoided: "acd", excluded: "b"},
		{name: "a second fault of a node that is no longer avoided", node: "a", failure: rejected, avoided: "cd", excluded: "ba"},
		{name: "a fault that preflight found", node: "e", failure: preflightExit(21, "Node"), avoided: "cd", excluded: "bae"},
		{name: "a lost pod", node: "f", failure: deleted(7), avoided: "cdf", excluded: "bae"},
		{name: "a preflight container that cannot start", node: "g", failure: preflightCannotStart, avoided: "dfg", excluded: "bae"},
	} {
		onNode := func(pod *corev1.Pod) { pod.Spec.NodeName = step.node }
		w := newWorld(withRecoveryStatus(state), pod("p0", lostPeer(6)), pod("p1", step.failure, onNode),
			jobFailing(6), jobSetFinished(jobset.JobSetFailed))
		state = *w.decide(100).Recovery

		avoided := strings.Join(trainjob.AvoidedNodes(&state), "")
		excluded := strings.Join(trainjob.ExcludedNodes(&state), "")
		expect(t, "avoided nodes after "+step.name, step.avoided, avoided)
		expect(t, "excluded nodes after "+step.name, step.excluded, excluded)
	}

	// Healthy nodes must not fill the list, and displace the excluded ones.
	expect(t, "number of nodes in the status", 6, len(state.Nodes))
}

// A device plugin has stopped, and the status of its node does not show that yet.
func TestDelayAfterRejection(t *testing.T) {
	oneRejected := with(neverReady, pod("p1", rejected))
	rejectedBefore := []trainer.AvoidedNode{{Name: "node-p1", Reason: "UnexpectedAdmissionError", Faulty: true}}

	for name, tc := range map[string]struct {
		opts     []option
		delay    time.Duration
		counted  bool
		excluded []string
	}{
		"one node rejects its pod": {opts: oneRejected, delay: 15 * time.Second},
		"the node rejects the next pod too": {
			opts:     append(oneRejected, withRecoveryStatus(trainer.RecoveryStatus{BackoffStep: 1, Nodes: rejectedBefore})),
			delay:    15 * time.Second,
			excluded: []string{"node-p1"},
		},
		"all nodes reject their pods": {opts: append(oneRejected, pod("p0", rejected)), delay: 15 * time.Second, counted: true},
		"the backoff is longer":       {opts: append(oneRejected, withRecoveryStatus(trainer.RecoveryStatus{BackoffStep: 2})), delay: 20 * time.Second},
		"a reboot needs no delay":     {opts: with(pod("p1", rejectedLater))},
		"nor does another fault":      {opts: with(pod("p1", failedWith(eccError, 100)))},
	} {
		t.Run(name, func(t *testing.T) {
			d := newWorld(append(tc.opts, failedAt(101))...).decide(105)
			expect(t, "delay", tc.delay, d.Recovery.NextAttemptTime.Sub(builders.Time(105)))
			expect(t, "counted", tc.counted, d.Counted)
			expect(t, "excluded nodes", tc.excluded, trainjob.ExcludedNodes(d.Recovery))
		})
	}
}

func TestExcludedNodes(t *testing.T) {
	excluded := func(name string) trainer.AvoidedNode {
		return trainer.AvoidedNode{Name: name, Reason: "CheckFailed", Faulty: true, Excluded: true}
	}
	var full []trainer.AvoidedNode
	for i := range 64 {
		full = append(full, excluded(fmt.Sprint("n", i)))
	}
	faults := with(status(func(s *trainer.TrainJobStatus) { s.Resources.NumNodes = new(int32(3)) }),
		pod("p1", preflightExit(21, "Node")), pod("p2", preflightExit(21, "Node")), failedAt(6))
	faulty := []trainer.AvoidedNode{excluded("node-p1"), excluded("node-p2")}
	expect(t, "nodes", faulty, newWorld(faults...).decide(9).Recovery.Nodes)

	w := newWorld(append(faults, withRecoveryStatus(trainer.RecoveryStatus{Nodes: full}))...)
	expect(t, "nodes when the list is full", append(full[2:], faulty...), w.decide(9).Recovery.Nodes)

	w = newWorld(status(func(s *trainer.TrainJobStatus) { s.Resources.NumNodes = new(int32(100)) }), failedAt(6))
	for i := range 65 {
		pod(fmt.Sprint("p", i), preflightExit(21, "Node"))(w)
	}
	expect(t, "first node if there are more faults than the list holds", excluded("node-p0"), w.decide(9).Recovery.Nodes[0])

	w = newWorld(neverReady, withRecoveryStatus(trainer.RecoveryStatus{Nodes: faulty}), pod("p1", builders.MarkUnschedulable("no nodes")))
	afterTimeout := w.decide(600).Recovery
	expect(t, "excluded nodes after a scheduling timeout", nil, trainjob.ExcludedNodes(afterTimeout))
	expect(t, "avoided nodes after a scheduling timeout", []string{"node-p1", "node-p2"}, trainjob.AvoidedNodes(afterTimeout))
	expect(t, "the next JobSet is a restart", true, afterTimeout.NextAttemptTime != nil)
}

// There is no spare node, and the pod that has a node gives up after five minutes, as with JAX.
func TestExclusionEndsWithRendezvousTimeout(t *testing.T) {
	excluded := withRecoveryStatus(trainer.RecoveryStatus{
		Nodes: []trainer.AvoidedNode{{Name: "n1", Reason: "CheckFailed", Faulty: true, Excluded: true}},
	})
	givesUp := pod("p0", exited(134, 305), ranSince(5))
	waits := pod("p1", unscheduled)
	startsOn := func(node string) option {
		return pod("p1", unscheduled, func(pod *corev1.Pod) { pod.Spec.NodeName = node })
	}

	for name, tc := range map[string]struct {
		opts       []option
		isExcluded bool
	}{
		"the TrainJob has trained before":   {opts: with(secondAttempt, excluded, waits, givesUp)},
		"the TrainJob has never trained":    {opts: with(neverReady, excluded, waits, givesUp)},
		"the pod gets the node of its peer": {opts: with(secondAttempt, excluded, givesUp, startsOn("node-p0"))},
		"the pod is slow on a spare node":   {opts: with(secondAttempt, excluded, startsOn("spare"), givesUp), isExcluded: true},
		"all pods have started":             {opts: with(secondAttempt, excluded, givesUp), isExcluded: true},
		"the pod has an error of its own":   {opts: with(secondAttempt, excluded, waits, pod("p0", raised(305, 305), ranSince(5))), isExcluded: true},
	} {
		t.Run(name, func(t *testing.T) {
			node := newWorld(append(tc.opts, recorded(305), failedAt(306))...).decide(307).Recovery.Nodes[0]
			// The node stays faulty, so that its next fault excludes it again.
			expect(t, "node", trainer.AvoidedNode{Name: "n1", Reason: "CheckFailed", Faulty: true, Excluded: tc.isExcluded}, node)
		})
	}
}
