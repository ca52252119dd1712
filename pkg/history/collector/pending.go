package collector

import (
	"maps"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/resourceversion"

	"github.com/trainjob/controller/pkg/history"
)

// pendingChange buffers the pending changes for one TrainJob. It holds the latest version of each object.
type pendingChange struct {
	history.Change
	key       types.UID // in Collector.pending
	namespace string
	since     time.Time // when the first change was added
	jobs      map[types.UID]*batchv1.Job
	pods      map[types.UID]*corev1.Pod
	events    map[types.UID]*corev1.Event
}

// add merges c into p.
func (p *pendingChange) add(c *history.Change) {
	// The snapshot is immutable once the TrainJob starts.
	snapshotIsFinal := p.Snapshot != "" && !p.Summary.Started.IsZero()
	if c.Snapshot != "" && !snapshotIsFinal {
		p.Snapshot = c.Snapshot
		p.Digest = c.Digest
	}

	jobIsStale := c.TrainJob != nil && p.TrainJob != nil && isOlder(c.TrainJob, p.TrainJob)
	keepsPlaceholder := p.FromEvents && p.TrainJob != nil // It has the time of the earliest event.
	if c.TrainJob != nil && !jobIsStale && !keepsPlaceholder {
		p.TrainJob = c.TrainJob
		p.Summary = c.Summary
	}

	jobSetIsStale := c.JobSet != nil && p.JobSet != nil && isOlder(c.JobSet, p.JobSet)
	if c.JobSet != nil && !jobSetIsStale {
		p.JobSet = c.JobSet
	}

	p.addTransitions(c.Transitions)
	p.Logs = append(p.Logs, c.Logs...)
	for _, point := range c.ProgressHistory {
		p.ProgressHistory = history.AddPoint(p.ProgressHistory, point)
	}

	putIfNewer(&p.jobs, c.Jobs)
	putIfNewer(&p.pods, c.Pods)
	putIfNewer(&p.events, c.Events)
}

// addTransitions adds state changes, or updates those that p already has.
func (p *pendingChange) addTransitions(transitions []history.Transition) {
	for _, t := range transitions {
		same := func(o history.Transition) bool {
			return o.Time.Equal(t.Time) && o.Attempt == t.Attempt && o.State == t.State && o.Reason == t.Reason
		}
		if i := slices.IndexFunc(p.Transitions, same); i >= 0 {
			p.Transitions[i] = t // the message may have changed
		} else {
			p.Transitions = append(p.Transitions, t)
		}
	}
}

// size returns the approximate number of objects in p.
func (p *pendingChange) size() int {
	return 1 + len(p.jobs) + len(p.pods) + len(p.events) + len(p.Transitions) + len(p.Logs) + len(p.ProgressHistory)
}

// putIfNewer adds objects to a map keyed by UID, unless the map has a newer version.
func putIfNewer[T any, O interface {
	*T
	metav1.Object
}](dst *map[types.UID]O, objects []T) {
	if *dst == nil && len(objects) > 0 {
		*dst = map[types.UID]O{}
	}

	for i := range objects {
		o := O(&objects[i])
		if existing, found := (*dst)[o.GetUID()]; !found || !isOlder(o, existing) {
			(*dst)[o.GetUID()] = o
		}
	}
}

// isOlder reports whether a has an older resourceVersion than b. It returns false if they are not comparable.
func isOlder(a, b metav1.Object) bool {
	order, err := resourceversion.CompareResourceVersion(a.GetResourceVersion(), b.GetResourceVersion())
	return err == nil && order < 0
}

// toChange returns the accumulated updates as a single history.Change.
func (p *pendingChange) toChange() history.Change {
	c := p.Change
	c.Jobs = sortedValues(p.jobs)
	c.Pods = sortedValues(p.pods)
	c.Events = sortedValues(p.events)
	return c
}

func sortedValues[T any](objects map[types.UID]*T) []T {
	var all []T
	for _, uid := range slices.Sorted(maps.Keys(objects)) {
		all = append(all, *objects[uid])
	}
	return all
}
