package informer

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"
	clocktesting "k8s.io/utils/clock/testing"
)

var noon = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)

func TestAssumeCache(t *testing.T) {
	job := child("a")
	key := cache.MetaObjectToName(job)
	created := child("c", ours("a"))
	earlier := created.DeepCopy()
	earlier.UID = "uid-of-an-earlier-c"
	type assumed = *AssumeCache[*corev1.ConfigMap]
	for name, tc := range map[string]struct {
		then func(assumed, *clocktesting.FakePassiveClock)
		want *corev1.ConfigMap
	}{
		"an object is there once it is put": {
			then: func(assumed, *clocktesting.FakePassiveClock) {}, want: created,
		},
		"it goes when the cache shows it": {
			then: func(n assumed, _ *clocktesting.FakePassiveClock) { n.Observe(key, created.DeepCopy()) },
		},
		"it goes when its deletion is seen": {
			then: func(n assumed, _ *clocktesting.FakePassiveClock) { n.Observe(key, tombstone("x/c", created)) },
		},
		"it goes when a tombstone does not say what was deleted": {
			then: func(n assumed, _ *clocktesting.FakePassiveClock) { n.Observe(key, tombstone("x/c", nil)) },
		},
		"it stays when an earlier object of the name goes": {
			then: func(n assumed, _ *clocktesting.FakePassiveClock) { n.Observe(key, earlier) }, want: created,
		},
		"it stays when something happens under another key": {
			then: func(n assumed, _ *clocktesting.FakePassiveClock) { n.Observe(cache.NewObjectName("x", "b"), created) }, want: created,
		},
		"it is believed for just under thirty seconds": {
			then: func(_ assumed, c *clocktesting.FakePassiveClock) { c.SetTime(noon.Add(AssumeTTL - 1)) }, want: created,
		},
		"it is not believed any longer than that": {
			then: func(_ assumed, c *clocktesting.FakePassiveClock) { c.SetTime(noon.Add(AssumeTTL)) },
		},
		"a later child takes its place and has its own time": {
			then: func(n assumed, c *clocktesting.FakePassiveClock) {
				c.SetTime(noon.Add(20 * time.Second))
				n.Put(job, earlier)
				c.SetTime(noon.Add(40 * time.Second))
			}, want: earlier,
		},
	} {
		t.Run(name, func(t *testing.T) {
			clock := clocktesting.NewFakePassiveClock(noon)
			n := NewAssumeCache[*corev1.ConfigMap](clock)
			n.Put(job, created)
			tc.then(n, clock)
			got, ok := n.Get(job)
			if ok != (tc.want != nil) {
				t.Errorf("found: %v, want %v", ok, tc.want != nil)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("the object assumed (-want +got):\n%s", diff)
			}
		})
	}
}

func TestAnAssumedChildRequeuesItsOwnerWhoDropsIt(t *testing.T) {
	clock := clocktesting.NewFakePassiveClock(noon)
	n := NewAssumeCache[*corev1.ConfigMap](clock)
	job := child("a")
	if got := n.Recheck(job, false); got != 0 {
		t.Errorf("without an assumed child it looks again after %v", got)
	}
	if got := n.Recheck(job, true); got != AssumeTTL {
		t.Errorf("after it has used an assumed child it looks again after %v", got)
	}
	n.Put(job, child("c"))
	if got := n.Recheck(job, false); got != AssumeTTL {
		t.Errorf("with an assumed child it looks again after %v", got)
	}
	clock.SetTime(noon.Add(AssumeTTL))
	n.Get(job)
	if left := len(n.assumed.entries); left != 0 {
		t.Errorf("%d children are kept that nobody confirmed", left)
	}
}

func TestAssumeCacheIsSafeForConcurrentUse(t *testing.T) {
	clock := clocktesting.NewFakePassiveClock(noon)
	n := NewAssumeCache[*corev1.ConfigMap](clock)
	var group sync.WaitGroup
	for worker := range 4 {
		group.Go(func() {
			for i := range 100 {
				job := child(fmt.Sprint(i % 7))
				n.Put(job, child("c"))
				n.Get(job)
				n.Observe(cache.MetaObjectToName(job), child("c"))
				clock.SetTime(noon.Add(time.Duration(worker*i) * time.Second))
			}
		})
	}
	group.Wait()
}

func TestThatAChildExistedIsKnownUntilItsOwnerGoes(t *testing.T) {
	job, created := child("a"), child("c", ours("a"))
	newer := job.DeepCopy()
	newer.UID = "uid-of-a-newer-a"
	c := NewAssumeCache[*corev1.ConfigMap](clocktesting.NewFakePassiveClock(noon))
	c.Put(job, created)
	c.Observe(cache.MetaObjectToName(job), tombstone("x/c", created))
	if !c.Existed(job) || c.Existed(newer) {
		t.Errorf("existed for its owner: %t, for a newer one of the name: %t", c.Existed(job), c.Existed(newer))
	}
	if c.Drop(cache.MetaObjectToName(job)); c.Existed(job) {
		t.Error("it is remembered after its owner has gone")
	}
}
