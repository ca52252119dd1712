package informer

import (
	"fmt"
	"sync"
	"testing"

	"k8s.io/client-go/tools/cache"
)

func TestMemory(t *testing.T) {
	first := child("a")
	second := first.DeepCopy()
	second.UID = "uid-of-a-later-a"
	type memory = *Memory[string]
	for name, tc := range map[string]struct {
		then          func(memory)
		first, second string
	}{
		"what is put is there":                                               {func(memory) {}, "one", ""},
		"what is put later takes its place":                                  {func(m memory) { m.Put(first, "two") }, "two", ""},
		"it is gone when it is dropped":                                      {func(m memory) { m.Drop(cache.MetaObjectToName(first)) }, "", ""},
		"it stays when another name is dropped":                              {func(m memory) { m.Drop(cache.NewObjectName("x", "other")) }, "one", ""},
		"another object of the name has its own, and ends that of the first": {func(m memory) { m.Put(second, "two") }, "", "two"},
	} {
		t.Run(name, func(t *testing.T) {
			var m Memory[string]
			m.Put(first, "one")
			tc.then(&m)
			if got, ok := m.Get(first); got != tc.first || ok != (tc.first != "") {
				t.Errorf("of the first object %q, %t is held, want %q", got, ok, tc.first)
			}
			if got, ok := m.Get(second); got != tc.second || ok != (tc.second != "") {
				t.Errorf("of the second object %q, %t is held, want %q", got, ok, tc.second)
			}
			m.Drop(cache.MetaObjectToName(first))
			if len(m.entries) != 0 {
				t.Errorf("%d entries are left when the name is dropped", len(m.entries))
			}
		})
	}
}

func TestMemoryIsSafeForConcurrentUse(t *testing.T) {
	var m Memory[int]
	var group sync.WaitGroup
	for worker := range 4 {
		group.Go(func() {
			for i := range 100 {
				object := child(fmt.Sprint(i % 7))
				m.Put(object, worker)
				m.Get(object)
				m.Drop(cache.MetaObjectToName(object))
			}
		})
	}
	group.Wait()
}
