package collect

import (
	"maps"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/resourceversion"

	"github.com/trainjob/controller/pkg/history"
)

// pending is what has been learned of one job and not been written: of each thing the latest.
type pending struct {
	history.Change
	jobs   map[types.UID]*batchv1.Job
	pods   map[types.UID]*corev1.Pod
	events map[types.UID]*corev1.Event
}

// add lays a change over what waits already.
func (p *pending) add(c *history.Change) {
	if c.Job != nil && !(p.Job != nil && older(c.Job, p.Job)) {
		p.Job, p.Summary = c.Job, c.Summary
	}
	if c.JobSet != nil && !(p.JobSet != nil && older(c.JobSet, p.JobSet)) {
		p.JobSet = c.JobSet
	}
	if c.Digest != "" {
		p.Digest = c.Digest
	}
	if c.Snapshot != "" {
		p.Snapshot = c.Snapshot
	}
	for _, t := range c.Transitions {
		same := func(o history.Transition) bool {
			return o.Time.Equal(t.Time) && o.State == t.State && o.Reason == t.Reason
		}
		if i := slices.IndexFunc(p.Transitions, same); i >= 0 {
			p.Transitions[i] = t // perhaps in other words
		} else {
			p.Transitions = append(p.Transitions, t)
		}
	}
	p.Logs = append(p.Logs, c.Logs...)
	for _, point := range c.Curve {
		if n := len(p.Curve); n == 0 || !p.Curve[n-1].Time.Equal(point.Time) {
			p.Curve = append(p.Curve, point)
		}
	}
	put(&p.jobs, c.Jobs)
	put(&p.pods, c.Pods)
	put(&p.events, c.Events)
}

// put holds objects by their UIDs, of each the youngest version.
func put[T any, O interface {
	*T
	metav1.Object
}](into *map[types.UID]O, objects []T) {
	if *into == nil && len(objects) > 0 {
		*into = map[types.UID]O{}
	}
	for i := range objects {
		o := O(&objects[i])
		if held, found := (*into)[o.GetUID()]; !found || !older(o, held) {
			(*into)[o.GetUID()] = o
		}
	}
}

// older compares versions of one object. Those that cannot be compared count as young.
func older(a, b metav1.Object) bool {
	order, err := resourceversion.CompareResourceVersion(a.GetResourceVersion(), b.GetResourceVersion())
	return err == nil && order < 0
}

// change is all of it, to be written.
func (p *pending) change() history.Change {
	c := p.Change
	c.Jobs, c.Pods, c.Events = values(p.jobs), values(p.pods), values(p.events)
	return c
}

func values[T any](objects map[types.UID]*T) []T {
	var all []T
	for _, uid := range slices.Sorted(maps.Keys(objects)) {
		all = append(all, *objects[uid])
	}
	return all
}
