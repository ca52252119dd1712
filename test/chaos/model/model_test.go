package model

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/klog/v2"
)

func TestMain(m *testing.M) {
	if os.Getenv("TRAINJOB_CHAOS_LOG") == "" {
		klog.SetLogger(klog.Logger{}) // nothing
	}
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

// Every seed is a world in which the promises hold.
func TestThePromisesHoldInEveryWorld(t *testing.T) {
	first, worlds := uint64(time.Now().UnixNano()), number(t, "TRAINJOB_CHAOS_WORLDS", 40)
	if given := number(t, "TRAINJOB_CHAOS_SEED", 0); given != 0 {
		first, worlds = given, 1
	}
	faults, deaths, writes, jobs := map[string]int{}, 0, 0, 0
	for seed := first; seed < first+worlds && !t.Failed(); seed++ {
		synctest.Test(t, func(t *testing.T) {
			w := run(t.Context(), seed)
			for kind, n := range w.faults {
				faults[kind] += n
			}
			deaths += w.deaths
			jobs += len(w.writes)
			for _, n := range w.writes {
				writes += n
			}
			if len(w.broken) > 0 {
				t.Errorf("TRAINJOB_CHAOS_SEED=%d:\n%s\nwhat happened:\n%s", seed, strings.Join(w.broken, "\n"), strings.Join(w.acts, "\n"))
			}
		})
	}
	t.Log(fmt.Sprintf("%d worlds, %d jobs, %d writes of the controller, %d deaths, faults: %v", worlds, jobs, writes, deaths, faults))
	if jobs == 0 || writes == 0 || (worlds > 10 && (deaths == 0 || len(faults) < 5)) {
		t.Error("too little has happened to say anything")
	}
}
