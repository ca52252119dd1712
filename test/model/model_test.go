//go:debug randseednop=0

package model

import (
	"flag"
	legacyrand "math/rand"
	"os"
	goruntime "runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/klog/v2"

	"github.com/trainjob/controller/test/util/harness"
)

var (
	numSeeds  = flag.Uint64("seeds", harness.ShortOrLong[uint64](16, 20_000), "number of consecutive seeds that TestInvariants runs")
	keepGoing = flag.Bool("keep-going", false, "continue with the next seed after a violation")
)

func TestMain(m *testing.M) {
	klog.SetLogger(klog.Logger{})
	// With one thread, goroutines that wake up at the same time run in a deterministic order.
	goruntime.GOMAXPROCS(1)
	debug.SetGCPercent(800)
	// Remove the second error handler. It is a rate limiter whose state would leak between runs.
	utilruntime.ErrorHandlers = utilruntime.ErrorHandlers[:1]
	os.Exit(m.Run())
}

// runSeed runs one simulation, and fails the test with its trace if it violates an invariant.
func runSeed(t *testing.T, seed uint64) (s *simulation) {
	t.Helper()
	legacyrand.Seed(int64(seed)) //nolint:staticcheck // client-go uses this source for jitter.
	synctest.Test(t, func(t *testing.T) { s = simulate(t.Context(), seed) })
	if violations := s.checker.violations; len(violations) > 0 {
		t.Errorf("%s=%d: %s\ntrace:\n%s", harness.SeedEnv, seed, strings.Join(violations, "\n"), strings.Join(s.trace, "\n"))
	}
	return s
}

// requiredCases lists the cases that a long run must cover, so that every invariant is exercised.
var requiredCases = []string{
	"watch delayed", "watch disconnected", "watch expired", "resumed", "scaled", "scaling denied", "PodGroup deleted", "TTL expired",
	"runPolicy deadline exceeded", "runtime, snapshot and JobSet deleted",
	"steady state: Pending", "steady state: Running",
	"succeeded pod is evicted", "node avoided", "failed by podFailurePolicy",
	"attempt recorded", "record dropped",
	"restarted without waiting for the grace period",
	"correct program not counted: Disruption", "correct program not counted: SuspectedDisruption", "correct program not counted: NodeFault",
	"broken program failed: slowPods=true workerHook=true", "broken program failed: slowPods=true workerHook=false",
	"stopped: " + podStoppedReporting, "stopped: " + podUnready, "restarted by JobSet", "progress deadline exceeded",
	"attempt ended: Disruption", "attempt ended: NodeFault", "attempt ended: Error", "attempt ended: Stall",
	"backoffLimit exceeded", "complete with backoffLimit", "restarted despite a lost pod", "node excluded", "Service updated",
	"kept running during outage: " + outageUnreachable, "kept running during outage: " + outageUnavailable,
	"kept running during outage: " + outageRejected,
	"complete without backoffLimit", "failed after an interruption", "sidecar outlasts training",
	"crash at a write", "held by the gate", "sidecar hides a failure", "restarted after a step that cannot complete",
	"skipped: " + datasetJob, "skipped: " + tokenizerJob, "skipped: " + trainerJob, "skipped despite a new snapshot: " + trainerJob,
	"repeated for a new snapshot: " + datasetJob, "repeated for a new claim: " + datasetJob, "repeated for a new claim: " + trainerJob,
	"recorded although a pod was removed: " + datasetJob, "recorded although a pod was removed: " + trainerJob,
	"handled fault ignored: " + datasetJob, "handled fault ignored: " + sideJob,
}

func TestInvariants(t *testing.T) {
	first, runs := harness.Seed(t), *numSeeds
	counts := map[string]int{}
	for seed := first; seed < first+runs; seed++ {
		if deadline, ok := t.Deadline(); ok && time.Until(deadline) < 2*time.Second {
			t.Fatalf("Timed out after %d seeds: increase -timeout", seed-first)
		}
		for what, n := range runSeed(t, seed).counts {
			counts[what] += n
		}
		if t.Failed() && !*keepGoing {
			return
		}
	}
	t.Logf("Covered cases: %s", toJSON(counts))

	var required []string
	if runs >= 10 {
		required = append(required, controllerWrite, "crash", "crowded run", "attempt ended: Disruption")
	}
	if runs >= 2000 {
		required = slices.Concat(required, requestFaults, crashes, nodeFaults, disruptions, suspectedDisruptions, requiredCases)
	}
	for _, what := range required {
		if counts[what] == 0 {
			t.Errorf("Case %q was not covered in %d seeds", what, runs)
		}
	}
}

// The Go scheduler orders goroutines that run at the same virtual time, so a few seeds do not replay exactly.
func TestSeedReplay(t *testing.T) {
	harness.SkipUnlessLong(t)
	if harness.RaceEnabled {
		t.Skip("the race detector randomizes scheduling")
	}
	const seeds = 100
	identical := 0
	for seed := range uint64(seeds) {
		if slices.Equal(runSeed(t, seed).trace, runSeed(t, seed).trace) {
			identical++
		}
	}
	t.Logf("%d of %d seeds produced the same trace twice", identical, seeds)
	if identical < seeds*3/4 {
		t.Fail()
	}
}
