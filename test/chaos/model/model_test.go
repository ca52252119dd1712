//go:debug randseednop=0

package model

import (
	legacyrand "math/rand"
	"os"
	goruntime "runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/klog/v2"
)

func TestMain(m *testing.M) {
	klog.SetLogger(klog.Logger{}) // nothing
	// Goroutines that wake at the same moment run in the order in which they woke.
	goruntime.GOMAXPROCS(1)
	debug.SetGCPercent(800)
	// One of them limits its rate by a time that it keeps from world to world.
	utilruntime.ErrorHandlers = utilruntime.ErrorHandlers[:1]
	os.Exit(m.Run())
}

// number reads one from the environment.
func number(t *testing.T, name string, otherwise uint64) uint64 {
	t.Helper()
	given := os.Getenv(name)
	if given == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(given, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// check lives the world of a seed, and fails with its trace if a promise was broken.
func check(t *testing.T, seed uint64) (w *world) {
	t.Helper()
	legacyrand.Seed(int64(seed)) //nolint:staticcheck // client-go draws its jitter from this source
	synctest.Test(t, func(t *testing.T) { w = run(t.Context(), seed) })
	if len(w.broken) > 0 {
		t.Errorf("TRAINJOB_CHAOS_SEED=%d: %s\nwhat happened:\n%s", seed, strings.Join(w.broken, "\n"), strings.Join(w.acts, "\n"))
	}
	return w
}

// Every seed is a world in which the promises hold.
func TestThePromisesHoldInEveryWorld(t *testing.T) {
	first, worlds := uint64(1), uint64(24)
	if os.Getenv("TRAINJOB_CHAOS") == "long" {
		first, worlds = uint64(time.Now().UnixMilli()), 20_000
	}
	first, worlds = number(t, "TRAINJOB_CHAOS_SEED", first), number(t, "TRAINJOB_CHAOS_WORLDS", worlds)
	t.Logf("%d worlds from seed %d on", worlds, first)
	faults, deaths, writes, steps := map[string]int{}, 0, 0, int64(0)
	for seed := first; seed < first+worlds; seed++ {
		if end, limited := t.Deadline(); limited && time.Until(end) < 2*time.Second {
			t.Errorf("-timeout leaves time for %d worlds only", seed-first)
			break
		}
		w := check(t, seed)
		if t.Failed() {
			return
		}
		for kind, n := range w.faults {
			faults[kind] += n
		}
		for _, n := range w.writes {
			writes += n
		}
		deaths, steps = deaths+w.deaths, steps+w.server.version
	}
	t.Logf("%d writes, %d of them the controller's, %d crashes, faults: %v", steps, writes, deaths, faults)
	if worlds > 10 && (writes == 0 || deaths == 0 || len(faults) < len(failures)) {
		t.Error("too little has happened to say anything")
	}
}

// A seed is of use only if its world is the same again. The order of goroutines within one
// moment is Go's, so not every one is.
func TestASeedRepeatsItsWorld(t *testing.T) {
	if os.Getenv("TRAINJOB_CHAOS") != "long" {
		t.Skip("part of make chaos: the race detector shuffles goroutines")
	}
	const worlds = 100
	same := 0
	for seed := range uint64(worlds) {
		if slices.Equal(check(t, seed).acts, check(t, seed).acts) {
			same++
		}
	}
	if t.Logf("%d of %d worlds were the same twice, to the millisecond", same, worlds); same < worlds*3/4 {
		t.Fail()
	}
}
