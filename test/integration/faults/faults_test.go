package faults

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// baseline is the result of running a scenario without faults.
type baseline struct {
	// objects is the normalized dump of the remaining objects.
	objects string
	// For each API call, calls holds the maximum number of requests in any baseline run, and minSuccesses holds the
	// minimum number of successful requests.
	calls, minSuccesses map[call]int
	// writes counts the successful writes by verb and resource.
	writes map[string]int
}

// cachedBaselines caches the result of getBaselines.
var cachedBaselines map[string]baseline

// getBaselines runs each scenario twice without faults and returns the results by scenario name. Both runs
// must produce the same result, so that the baseline is stable enough to compare against.
func getBaselines(t *testing.T) map[string]baseline {
	t.Helper()
	if cachedBaselines != nil {
		return cachedBaselines
	}
	since := env.AuditPosition(t)
	var cases []testCase
	for _, scenario := range scenarioNames {
		cases = append(cases, testCase{scenario: scenario, namespace: env.CreateNamespace(t)},
			testCase{scenario: scenario, namespace: env.CreateNamespace(t)})
	}
	harness.RunParallel(t, cases, len(cases), func(t *testing.T, tc testCase) { runSteps(t, scenarios[tc.scenario], tc.namespace) })
	writes, all := successfulWrites(t, since), map[string]baseline{}
	for pair := range slices.Chunk(cases, 2) {
		a, b := pair[0].namespace, pair[1].namespace
		objects, err := dumpObjects(t.Context(), a)
		harness.Must(t, err)
		waitForObjects(t, b, objects)
		checkWrites(t, pair[0].scenario, writes[a], writes[b])
		calls, minSuccesses := auditedCalls(t, since, a)
		otherCalls, otherSuccesses := auditedCalls(t, since, b)
		for c, n := range otherCalls {
			calls[c] = max(calls[c], n)
		}
		for c, n := range minSuccesses {
			minSuccesses[c] = min(n, otherSuccesses[c])
		}
		t.Logf("API calls in scenario %q: %v", pair[0].scenario, calls)
		all[pair[0].scenario] = baseline{objects, calls, minSuccesses, writes[a]}
		env.MustClearNamespace(t, a)
		env.MustClearNamespace(t, b)
	}
	cachedBaselines = all
	return cachedBaselines
}

// auditedCalls returns the total and successful counts of the controller's calls in a namespace, from the audit log.
func auditedCalls(t *testing.T, since cluster.AuditPosition, namespace string) (all, succeeded map[call]int) {
	t.Helper()
	all, succeeded = map[call]int{}, map[call]int{}
	for _, event := range env.Audit(t, since, cluster.AuditFilter{User: harness.ControllerUser, Namespace: namespace}) {
		c := call{verb: event.Verb, resource: strings.TrimSuffix(event.Resource+"/"+event.Subresource, "/")}
		all[c]++
		if event.Code < 300 {
			succeeded[c]++
		}
	}
	return all, succeeded
}

// successfulWrites counts the controller's successful writes by namespace, excluding Events.
func successfulWrites(t *testing.T, since cluster.AuditPosition) map[string]map[string]int {
	t.Helper()
	byNamespace := map[string][]cluster.AuditEvent{}
	for _, event := range env.Writes(t, since, "") {
		if event.Code == 0 || event.Code < 300 {
			byNamespace[event.Namespace] = append(byNamespace[event.Namespace], event)
		}
	}
	counts := map[string]map[string]int{}
	for namespace, events := range byNamespace {
		counts[namespace] = harness.CountRequests(events)
	}
	return counts
}

// filterCreatesAndDeletes returns only the counts of creates and deletes.
func filterCreatesAndDeletes(writes map[string]int) map[string]int {
	kept := map[string]int{}
	for what, n := range writes {
		if strings.HasPrefix(what, "create ") || strings.HasPrefix(what, "delete ") {
			kept[what] = n
		}
	}
	return kept
}

func sumCounts(writes map[string]int) int {
	n := 0
	for _, times := range writes {
		n += times
	}
	return n
}

// testCase is one run of a scenario with one injected fault.
type testCase struct {
	scenario  string
	plan      faultPlan
	namespace string
}

func (tc testCase) String() string {
	if tc.plan.nth == 0 {
		return tc.scenario
	}
	return tc.scenario + ", " + tc.plan.String()
}

// generateTestCases returns every combination of scenario, call and fault. Test cases that target Event requests come last,
// because one delayed Event blocks the Events of all other test cases.
func generateTestCases(base map[string]baseline, kinds []fault) []testCase {
	var events, others []testCase
	for _, kind := range kinds {
		for _, scenario := range scenarioNames {
			calls := slices.SortedFunc(maps.Keys(base[scenario].calls), func(a, b call) int { return strings.Compare(a.String(), b.String()) })
			for _, c := range calls {
				list := &others
				if c.resource == "events" {
					list = &events
				}
				for nth := 1; nth <= base[scenario].calls[c] && (c.isWrite() || kind.appliesToReads); nth++ {
					*list = append(*list, testCase{scenario: scenario, plan: faultPlan{c, nth, kind}})
				}
			}
		}
	}
	return append(others, events...)
}

// isDeterministic reports whether the targeted API call is always made, regardless of timing. The number of reads, status
// updates and delivered Events varies between runs.
func (tc testCase) isDeterministic(base map[string]baseline) bool {
	c, minSuccesses := tc.plan.call, base[tc.scenario].minSuccesses[tc.plan.call]
	if strings.HasSuffix(c.resource, "/status") {
		minSuccesses = 2 // the first and the terminal status update
	}
	return c.isWrite() && c.resource != "events" && tc.plan.nth <= minSuccesses
}

// regressions lists the regression test cases. Short runs always include them.
var regressions = []string{
	"elastic gang-scheduled TrainJob fails after scaling, patch jobsets #4: 500", // scaling was delayed by five minutes
}

// selectTestCases returns all test cases in a long run. In a short run, it returns the regressions and perFault
// deterministic test cases for each fault.
func selectTestCases(rng *rand.Rand, base map[string]baseline, kinds []fault, perFault int) []testCase {
	all := generateTestCases(base, kinds)
	if harness.IsLong() {
		return all
	}
	all = slices.DeleteFunc(all, func(tc testCase) bool { return !tc.isDeterministic(base) })
	rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	taken := map[string]int{}
	return slices.DeleteFunc(all, func(tc testCase) bool {
		if slices.Contains(regressions, tc.String()) {
			return false
		}
		taken[tc.plan.fault.name]++
		return taken[tc.plan.fault.name] > perFault
	})
}

// maxExtraWrites is the maximum number of additional writes allowed in a test case compared with its baseline.
const maxExtraWrites = 6

// runTestCases runs the test cases for the given faults in parallel. If the targeted API call was never made, the
// test case is retried once with lower parallelism.
func runTestCases(t *testing.T, kinds []fault, perFault, parallelism int) {
	t.Helper()
	s, base := startProxiedController(t), getBaselines(t)
	all, injected := selectTestCases(harness.NewRand(t), base, kinds, perFault), map[string]int{}
	missed := all
	for _, parallelism := range []int{parallelism, parallelism / 3} {
		todo := missed
		missed = nil
		for batch := range slices.Chunk(todo, 4*parallelism) {
			if harness.IsNearTestDeadline(t) {
				break
			}
			missed = append(missed, runBatch(t, s, batch, parallelism, injected)...)
		}
	}
	for _, tc := range missed {
		if t.Logf("fault was not injected because the call was not made: %v", tc); tc.isDeterministic(base) {
			t.Fail()
		}
	}
	t.Logf("%d of %d planned faults were injected (%d controller restarts): %v", sumCounts(injected), len(all), s.kills.Load(), injected)
	if sumCounts(injected) < len(all)*7/10 {
		t.Error("fewer than 70% of the planned faults were injected")
	}
}

// runBatch runs each test case once and compares its objects and writes with the baseline. It counts the
// injected faults and returns the test cases whose fault was not injected.
func runBatch(t *testing.T, s *proxiedController, all []testCase, parallelism int, injected map[string]int) (missed []testCase) {
	t.Helper()
	base, since := getBaselines(t), env.AuditPosition(t)
	for i := range all {
		all[i].namespace = env.CreateNamespace(t)
		s.scheduleFault(all[i].namespace, all[i].plan)
	}
	harness.RunParallel(t, all, parallelism, func(t *testing.T, tc testCase) {
		runSteps(t, scenarios[tc.scenario], tc.namespace)
		waitForObjects(t, tc.namespace, base[tc.scenario].objects)
		env.MustClearNamespace(t, tc.namespace)
	})
	for s.hasPendingEventFault() {
		time.Sleep(100 * time.Millisecond)
	}
	writes := successfulWrites(t, since)
	for _, tc := range all {
		checkWrites(t, tc.String(), base[tc.scenario].writes, writes[tc.namespace])
		if s.cancelFault(tc.namespace) {
			injected[tc.plan.fault.name]++
		} else {
			missed = append(missed, tc)
		}
	}
	return missed
}

// checkWrites checks that a test case made the same creates and deletes as its baseline, and at most
// maxExtraWrites more writes in total.
func checkWrites(t *testing.T, scenario string, want, got map[string]int) {
	t.Helper()
	if diff := cmp.Diff(filterCreatesAndDeletes(want), filterCreatesAndDeletes(got)); diff != "" {
		t.Errorf("%s: unexpected creates and deletes (-want +got):\n%s", scenario, diff)
	}
	if n := sumCounts(got); n > sumCounts(want)+maxExtraWrites {
		t.Errorf("%s: got %d writes, want at most %d", scenario, n, sumCounts(want)+maxExtraWrites)
	}
}

// waitForObjects waits until the normalized objects in a namespace equal want.
func waitForObjects(t *testing.T, namespace, want string) {
	t.Helper()
	harness.Eventually(t, waitTimeout, func() string {
		got, err := dumpObjects(t.Context(), namespace)
		if err != nil {
			return err.Error()
		}
		return cmp.Diff(want, got)
	})
}

func TestAPICallFaults(t *testing.T) { runTestCases(t, faults, 1, 18) }

// The test cases share one controller, so a crash in one test case also affects the others.
func TestCrashOnEachWrite(t *testing.T) { runTestCases(t, crashFaults, 5, 5) }

// crashLooper repeatedly kills the controller. It unblocks one scenario step per restart, so that the controller
// always has work in progress.
type crashLooper struct {
	// Each value sent on steps unblocks one scenario step. The channel is closed after the last restart.
	steps chan struct{}
	// idle is the number of scenarios waiting for a step.
	idle atomic.Int64
}

func (k *crashLooper) run(t *testing.T, s *proxiedController, rng *rand.Rand, jobs, kills int) {
	defer close(k.steps)
	for n := 0; n < kills && !t.Failed() && !harness.IsNearTestDeadline(t); n++ {
		// The controller is killed too often to drain its work queue, so pause periodically to let it catch up.
		for n%40 == 0 && k.idle.Load() < int64(jobs) && !t.Failed() {
			time.Sleep(50 * time.Millisecond)
		}
		if len(k.steps) == 0 {
			k.steps <- struct{}{}
		}
		if rng.IntN(3) > 0 { // otherwise kill it during startup
			if err := s.current().WaitForReady(t.Context()); err != nil {
				t.Error(err)
			}
		}
		time.Sleep(time.Duration(rng.IntN(250)) * time.Millisecond)
		s.restart()
	}
}

// waitForNextStep blocks until the next scenario step can run, and reports whether more restarts will follow.
func (k *crashLooper) waitForNextStep() bool {
	k.idle.Add(1)
	defer k.idle.Add(-1)
	_, more := <-k.steps
	return more
}

// TestRandomCrashes runs many scenarios while the controller is killed at random times. When a scenario
// finishes, a new one is started.
func TestRandomCrashes(t *testing.T) {
	harness.SkipUnlessLong(t)
	rng, s, base := harness.NewRand(t), startProxiedController(t), getBaselines(t)
	jobs, since, k := 200, env.AuditPosition(t), &crashLooper{steps: make(chan struct{}, 1)}
	var killing sync.WaitGroup
	defer killing.Wait()
	killing.Go(func() { k.run(t, s, rng, jobs, 500) })
	var scenarioByNamespace sync.Map
	harness.RunParallel(t, intRange(jobs), jobs, func(t *testing.T, i int) {
		for n, more := i, true; more; n++ {
			namespace, scenario := env.CreateNamespace(t), scenarioNames[n%len(scenarioNames)]
			scenarioByNamespace.Store(namespace, scenario)
			// Stagger the scenarios so that the first few restarts cover every step.
			ahead := 1 + i/len(scenarioNames)%(len(scenarios[scenario])-1)
			runSteps(t, scenarios[scenario][:ahead], namespace)
			for _, step := range scenarios[scenario][ahead:] {
				more = k.waitForNextStep()
				step.act(t, namespace)
				step.waitFor(t, namespace)
			}
			waitForObjects(t, namespace, base[scenario].objects)
			env.MustClearNamespace(t, namespace)
		}
	})
	writes, count := successfulWrites(t, since), 0
	for namespace, scenario := range scenarioByNamespace.Range {
		checkWrites(t, scenario.(string), base[scenario.(string)].writes, writes[namespace.(string)])
		count++
	}
	t.Logf("ran %d TrainJobs, %d at a time, with %d controller restarts", count, jobs, s.kills.Load())
}
