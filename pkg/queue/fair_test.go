package queue

import (
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/client-go/tools/cache"
)

func key(path string) cache.ObjectName {
	namespace, name, _ := strings.Cut(path, "/")
	return cache.NewObjectName(namespace, name)
}

// pop serves a key with a worker that is free again at once.
func pop(r *fairQueue) cache.ObjectName {
	key := r.Pop()
	r.done(key)
	return key
}

func popAll(r *fairQueue) []cache.ObjectName {
	var keys []cache.ObjectName
	for r.Len() > 0 {
		keys = append(keys, pop(r))
	}
	return keys
}

func withWorkers(workers int) *fairQueue {
	r := newFairQueue(func(k cache.ObjectName) bool { return strings.HasPrefix(k.Name, "large") })
	r.setWorkers(workers)
	return r
}

func TestNamespacesAreServedRoundRobin(t *testing.T) {
	for name, tc := range map[string]struct{ push, want []string }{
		"one namespace keeps the order of arrival": {[]string{"a/1", "a/2", "a/3"}, []string{"a/1", "a/2", "a/3"}},
		"two namespaces alternate":                 {[]string{"a/1", "a/2", "a/3", "b/1", "b/2"}, []string{"a/1", "b/1", "a/2", "b/2", "a/3"}},
		"a third one comes in where it arrives":    {[]string{"a/1", "b/1", "a/2", "c/1", "b/2"}, []string{"a/1", "b/1", "c/1", "a/2", "b/2"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := withWorkers(1)
			for _, path := range tc.push {
				r.Push(key(path))
			}
			var got []string
			for _, k := range popAll(r) {
				got = append(got, k.String())
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("order (-want +got):\n%s", diff)
			}
		})
	}
}

// A namespace creates five thousand jobs at once, another one creates one.
func TestABurstOfOneNamespaceDelaysAnotherByOneJob(t *testing.T) {
	r := withWorkers(1)
	for i := range 5000 {
		r.Push(key(fmt.Sprint("burst/", i)))
	}
	for range 100 {
		pop(r)
	}
	r.Push(key("other/1"))
	next := []cache.ObjectName{pop(r), pop(r)}
	if !slices.Contains(next, key("other/1")) {
		t.Errorf("the next two are %v, want other/1 to be one of them", next)
	}
}

func TestNoNamespaceIsServedTwiceBeforeOneThatWaits(t *testing.T) {
	for seed := range 100 {
		random := rand.New(rand.NewSource(int64(seed)))
		r := withWorkers(1)
		waiting := map[string]int{} // keys of each namespace
		served := map[string]int{}  // how often others were served since a namespace was last, or came
		next := 0
		for range 2000 {
			if random.Intn(2) == 0 || r.Len() == 0 {
				namespace := fmt.Sprint("n", random.Intn(6))
				next++
				r.Push(cache.NewObjectName(namespace, fmt.Sprint(next)))
				if waiting[namespace]++; waiting[namespace] == 1 {
					served[namespace] = 0
				}
				continue
			}
			got := pop(r).Namespace
			waiting[got]--
			served[got] = 0
			for namespace, keys := range waiting {
				if namespace == got || keys == 0 {
					continue
				}
				if served[namespace]++; served[namespace] > 5 {
					t.Fatalf("seed %d: %s waits while others are served %d times", seed, namespace, served[namespace])
				}
			}
		}
	}
}

func TestNoKeyIsLostOrDoubled(t *testing.T) {
	for seed := range 200 {
		random := rand.New(rand.NewSource(int64(seed)))
		r := withWorkers(1)
		waiting := map[cache.ObjectName]bool{}
		for range 500 {
			key := cache.NewObjectName(fmt.Sprint("n", random.Intn(4)), fmt.Sprint(random.Intn(5)))
			switch {
			case random.Intn(3) == 0 && len(waiting) > 0:
				got := pop(r)
				if !waiting[got] {
					t.Fatalf("seed %d: %s came out and was not waiting", seed, got)
				}
				delete(waiting, got)
			case waiting[key]:
				r.Touch(key)
			default:
				r.Push(key)
				waiting[key] = true
			}
			if r.Len() != len(waiting) {
				t.Fatalf("seed %d: %d keys wait, want %d", seed, r.Len(), len(waiting))
			}
		}
		for _, key := range popAll(r) {
			delete(waiting, key)
		}
		if len(waiting) > 0 || len(r.waiting) > 0 || len(r.namespaces) > 0 {
			t.Fatalf("seed %d: %v were lost, or %v are left over", seed, waiting, r)
		}
	}
}

// Namespaces with more keys than there are workers, whose syncs do not end.
func TestNoNamespaceHoldsAllWorkers(t *testing.T) {
	for name, tc := range map[string]struct {
		workers int
		busy    []string
		want    map[string]int // workers held, when no more may be
	}{
		"one of ten workers' namespaces":  {10, []string{"a"}, map[string]int{"a": 8}},
		"two of them":                     {10, []string{"a", "b"}, map[string]int{"a": 5, "b": 4}},
		"more namespaces than workers":    {3, []string{"a", "b", "c", "d"}, map[string]int{"a": 1, "b": 1, "c": 1}},
		"two workers, whose syncs do end": {2, []string{"a"}, map[string]int{"a": 2}},
		"one worker":                      {1, []string{"a"}, map[string]int{"a": 1}},
	} {
		t.Run(name, func(t *testing.T) {
			r := withWorkers(tc.workers)
			for _, namespace := range tc.busy {
				for i := range 20 {
					r.Push(cache.NewObjectName(namespace, fmt.Sprint(i)))
				}
			}
			busy := map[string]int{}
			for idle := tc.workers; idle > 0 && r.Len() > 0; idle-- {
				busy[r.Pop().Namespace]++
			}
			if diff := cmp.Diff(tc.want, busy); diff != "" {
				t.Errorf("workers of each namespace (-want +got):\n%s", diff)
			}
			if waiting := 20*len(tc.busy) - sum(busy); r.all() != waiting {
				t.Errorf("%d keys wait, want %d", r.all(), waiting)
			}
		})
	}
}

func sum(counts map[string]int) (n int) {
	for _, count := range counts {
		n += count
	}
	return n
}

func TestANamespaceHasOneLargeKeySyncedAtATime(t *testing.T) {
	r := withWorkers(10)
	for _, path := range []string{"a/large-1", "a/small", "a/large-2", "b/large-1"} {
		r.Push(key(path))
	}
	wantStarted := func(want ...string) {
		t.Helper()
		var got []string
		for r.Len() > 0 {
			got = append(got, r.Pop().String())
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatalf("keys that got a worker (-want +got):\n%s", diff)
		}
	}
	wantStarted("a/large-1", "b/large-1", "a/small")
	r.done(key("a/small"))
	r.done(key("b/large-1"))
	wantStarted()
	r.done(key("a/large-1"))
	wantStarted("a/large-2")
}
