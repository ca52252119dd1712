package samples

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"
)

// Worker is the result of sampling one process, as the worker hook prints it. It is untrusted.
type Worker struct {
	Rank int `json:"rank"`
	// Node is set by the caller.
	Node string `json:"-"`
	// Problem describes why the process did not respond.
	Problem string `json:"problem"`
	// Hang is the hook's current diagnosis, if any.
	Hang    string   `json:"hang"`
	Samples []Sample `json:"samples"`
}

// Sample is a stack and the number of times that it was seen.
type Sample struct {
	Position
	Count uint32 `json:"count"`
}

// Position describes where a main thread is.
type Position struct {
	// Location is the innermost line of the user's code.
	Location string `json:"location"`
	// Activity is the PyTorch call in which the line can wait for other ranks, such as "waiting in
	// all_reduce".
	Activity string `json:"activity,omitempty"`
	// Stack lists the frames, outermost first.
	Stack []string `json:"stack"`
}

// Report describes all workers of a TrainJob.
type Report struct {
	// Hang is the worker hook's diagnosis of a hang, if any.
	Hang string `json:"hang,omitempty"`
	// Groups lists the workers that did not respond, and then the others, with the smallest group first.
	Groups []Group `json:"groups"`
	// PodErrors lists the pods that could not be sampled.
	PodErrors []PodError `json:"podErrors,omitempty"`
}

// Group is a set of workers that behave alike.
type Group struct {
	Ranks []int    `json:"ranks"`
	Nodes []string `json:"nodes"`
	// Problem describes why the workers did not respond.
	Problem string `json:"problem,omitempty"`
	// Lines lists where the workers spend their time, with the most frequent line first.
	Lines []Line `json:"lines,omitempty"`
}

// Line is a line of code with its most frequent stack.
type Line struct {
	Position
	// Percent is the mean share of the samples in the group.
	Percent int `json:"percent"`
}

// PodError describes a pod that could not be sampled.
type PodError struct {
	Pod     string `json:"pod"`
	Node    string `json:"node,omitempty"`
	Message string `json:"message"`
}

// maxDistance is the largest difference in the share of one line between workers that behave alike.
// If one rank is 30% slower, the others wait for 23% of their time. The sampling error is about 3%.
const maxDistance = 0.14

// profile is the share of each location in a worker's samples. A straggler usually has the same top
// line as the other ranks, so only the whole distribution identifies it.
type profile struct {
	worker Worker
	shares map[string]float64
}

func newProfile(worker Worker) profile {
	var total float64
	for _, sample := range worker.Samples {
		total += float64(sample.Count)
	}

	shares := map[string]float64{}
	for _, sample := range worker.Samples {
		shares[sample.Location] += float64(sample.Count) / max(total, 1)
	}

	return profile{worker: worker, shares: shares}
}

// distance returns the largest difference in the share of one location.
func distance(a, b map[string]float64) float64 {
	var largest float64
	for location, share := range a {
		largest = max(largest, share-b[location])
	}
	for location, share := range b {
		largest = max(largest, share-a[location])
	}

	return largest
}

func meanShares(profiles []profile) map[string]float64 {
	mean := map[string]float64{}
	for _, p := range profiles {
		for location, share := range p.shares {
			mean[location] += share / float64(len(profiles))
		}
	}

	return mean
}

// NewReport groups workers.
func NewReport(workers []Worker) *Report {
	report := &Report{}
	silent := map[string][]profile{}

	var remaining []profile
	for _, worker := range workers {
		report.Hang = cmp.Or(report.Hang, worker.Hang)
		if worker.Problem != "" {
			silent[worker.Problem] = append(silent[worker.Problem], profile{worker: worker})
		} else {
			remaining = append(remaining, newProfile(worker))
		}
	}

	for _, problem := range slices.Sorted(maps.Keys(silent)) {
		report.Groups = append(report.Groups, newGroup(silent[problem]))
	}

	var groups []Group
	for len(remaining) > 0 {
		var alike []profile
		alike, remaining = splitTypical(remaining)
		groups = append(groups, newGroup(alike))
	}

	slices.SortStableFunc(groups, func(a, b Group) int {
		if len(a.Ranks) != len(b.Ranks) {
			return cmp.Compare(len(a.Ranks), len(b.Ranks))
		}

		return cmp.Compare(a.waitingPercent(), b.waitingPercent())
	})
	report.Groups = append(report.Groups, groups...)

	return report
}

// splitTypical separates the most typical profile and those that resemble it from the others.
func splitTypical(profiles []profile) (alike, others []profile) {
	mean := meanShares(profiles)
	typical := slices.MinFunc(profiles, func(a, b profile) int { return cmp.Compare(distance(a.shares, mean), distance(b.shares, mean)) })

	for _, p := range profiles {
		if distance(p.shares, typical.shares) <= maxDistance {
			alike = append(alike, p)
		} else {
			others = append(others, p)
		}
	}

	return alike, others
}

func newGroup(profiles []profile) Group {
	ranks := sets.New[int]()
	nodes := sets.New[string]()
	mostFrequent := map[string]Sample{}
	for _, p := range profiles {
		ranks.Insert(p.worker.Rank)
		nodes.Insert(p.worker.Node)
		for _, sample := range p.worker.Samples {
			if sample.Count > mostFrequent[sample.Location].Count {
				mostFrequent[sample.Location] = sample
			}
		}
	}

	group := Group{Ranks: sets.List(ranks), Nodes: sets.List(nodes), Problem: profiles[0].worker.Problem}
	shares := meanShares(profiles)
	for _, location := range slices.Sorted(maps.Keys(shares)) {
		group.Lines = append(group.Lines, Line{Position: mostFrequent[location].Position, Percent: int(math.Round(100 * shares[location]))})
	}

	slices.SortStableFunc(group.Lines, func(a, b Line) int { return cmp.Compare(b.Percent, a.Percent) })

	return group
}

// waitingPercent returns the share of the lines that can wait for other ranks.
func (g Group) waitingPercent() int {
	var percent int
	for _, line := range g.Lines {
		if line.Activity != "" {
			percent += line.Percent
		}
	}

	return percent
}

// Label returns the ranks as ranges, as in "0-4,6-15", followed by their node if they have only one.
func (g Group) Label() string {
	var ranges []string
	for first := 0; first < len(g.Ranks); {
		last := first
		for last+1 < len(g.Ranks) && g.Ranks[last+1] == g.Ranks[last]+1 {
			last++
		}

		text := strconv.Itoa(g.Ranks[first])
		if last > first {
			text += "-" + strconv.Itoa(g.Ranks[last])
		}

		ranges = append(ranges, text)
		first = last + 1
	}

	label := strings.Join(ranges, ",")
	if len(g.Nodes) == 1 {
		return fmt.Sprintf("%s (%s)", label, g.Nodes[0])
	}

	return label
}
