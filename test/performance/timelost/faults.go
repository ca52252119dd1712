//go:build linux

package main

import (
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/trainjob/controller/test/util/nodes"
)

const (
	progressDeadlineSeconds = 30
	// longGracePeriodSeconds is the grace period that the checkpoint guide recommends.
	longGracePeriodSeconds int64 = 300
	// nodeTarget, like the other targets, includes two seconds for saving the log of the failed pod.
	nodeTarget = 152 * time.Second
	// initializerSeconds is how long the initializer takes, if a TrainJob has one.
	initializerSeconds = 40
)

// These results stand for a TrainJob that did not train again. They sort after every measured time.
const (
	timedOut time.Duration = math.MaxInt64/2 + iota
	failed
)

// fault is a row of the table.
type fault struct {
	name string
	// node runs the pod with index 1, which the fault affects.
	node string
	// breakNode is set for a node fault.
	breakNode          func(*nodes.Cluster, string) error
	gracePeriodSeconds *int64
	// target is the most time that the bundled runtime may lose. If relative is true, it adds to the other runtime's time.
	target   time.Duration
	relative bool
	// untilReady applies the target to the time until the new pods are ready, which excludes the startup of PyTorch.
	untilReady bool
	// withoutInitializer is set if the TrainJob has an initializer. The target adds to the bundled runtime's time for that fault.
	withoutInitializer *fault
}

var (
	exception = &fault{name: "Exception", node: secondNode, target: 8 * time.Second, relative: true}
	eviction  = &fault{name: "Eviction", node: secondNode, target: 2 * time.Second, relative: true}
	hang      = &fault{name: "Hang", node: secondNode, target: (progressDeadlineSeconds + 15) * time.Second, untilReady: true}

	exceptionWithInitializer = &fault{
		name:               fmt.Sprintf("Exception, with a %d s initializer", initializerSeconds),
		node:               secondNode,
		target:             5 * time.Second,
		withoutInitializer: exception,
	}
)

// selected returns the faults that the -faults flag selects.
func selected(faults ...*fault) []*fault {
	return slices.DeleteFunc(slices.Clone(faults), func(f *fault) bool { return !faultsRegexp.MatchString(f.name) })
}

// nodeFaults each have their own node, so that the minutes of waiting for them overlap with all other measurements.
var nodeFaults = []*fault{
	deadNode("n3"),
	withLongGracePeriod(deadNode("n4")),
	disconnectedNode("n5"),
	withLongGracePeriod(disconnectedNode("n6")),
}

func deadNode(node string) *fault {
	return &fault{name: "Dead node", node: node, breakNode: (*nodes.Cluster).KillNode, target: nodeTarget}
}

func disconnectedNode(node string) *fault {
	return &fault{name: "Disconnected node", node: node, breakNode: (*nodes.Cluster).Disconnect, target: nodeTarget}
}

func withLongGracePeriod(f *fault) *fault {
	f.name += fmt.Sprintf(", %d s grace period", longGracePeriodSeconds)
	f.gracePeriodSeconds = new(longGracePeriodSeconds)
	return f
}

// report prints the results, and returns an error if a target was missed.
func report(out io.Writer, trials []*trial) error {
	fmt.Fprintf(out, "| Fault | %s | Until its new pods are ready | %s | Target |\n|---|---|---|---|---|\n", bundled, likeTrainer)

	var missed []string
	for _, f := range selected(append([]*fault{exception, exceptionWithInitializer, eviction, hang}, nodeFaults...)...) {
		ours := resultsOf(trials, f, bundled, timeLost)
		ready := resultsOf(trials, f, bundled, timeUntilReady)
		theirs := resultsOf(trials, f, likeTrainer, timeLost)

		target := f.target
		if f.relative {
			target += min(theirs.median(), *limit)
		}
		if f.withoutInitializer != nil {
			target += min(resultsOf(trials, f.withoutInitializer, bundled, timeLost).median(), *limit)
		}

		measured := ours
		description := formatResult(target)
		if f.untilReady {
			measured = ready
			description += " until ready"
		}
		outcome := "met"
		if measured.median() > target {
			outcome = "**missed**"
			missed = append(missed, f.name)
		}

		fmt.Fprintf(out, "| %s | %s | %s | %s | %s, %s |\n", f.name, ours, ready, theirs, description, outcome)
	}

	if len(missed) > 0 {
		return fmt.Errorf("missed the targets for %q", missed)
	}
	return nil
}

// results lists the times lost to one fault, in ascending order.
type results []time.Duration

func timeLost(t *trial) time.Duration       { return t.lost }
func timeUntilReady(t *trial) time.Duration { return t.untilReady }

func resultsOf(trials []*trial, f *fault, runtime runtimeKind, metric func(*trial) time.Duration) results {
	var r results
	for _, t := range trials {
		if t.fault == f && t.runtime == runtime {
			r = append(r, metric(t))
		}
	}
	slices.Sort(r)
	return r
}

func (r results) median() time.Duration { return r[len(r)/2] }

// String returns the median and the range.
func (r results) String() string {
	if len(r) == 1 {
		return formatResult(r[0])
	}
	return fmt.Sprintf("%s (%s to %s)", formatResult(r.median()), formatResult(r[0]), formatResult(r[len(r)-1]))
}

func formatResult(lost time.Duration) string {
	switch lost {
	case timedOut:
		return fmt.Sprintf("Not within %.0f s", limit.Seconds())
	case failed:
		return "Failed"
	default:
		return fmt.Sprintf("%.1f s", lost.Seconds())
	}
}
