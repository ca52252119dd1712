package chaos

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/trainjob/controller/test/cluster"
	"github.com/trainjob/controller/test/harness"
)

// reference is a life without faults: what it leaves, which calls it takes, and what those
// have done.
type reference struct {
	left  string
	calls map[call]int
	done  map[string]int
}

// known are the references, once they have been lived.
var known map[string]reference

// references lives each life twice without faults. Both have to leave the same, or nothing
// could be compared with them.
func references(t *testing.T, inject *injector) map[string]reference {
	t.Helper()
	if known != nil {
		return known
	}
	since := env.AuditNow(t)
	namespaces := map[string][2]string{}
	for life := range lives {
		namespaces[life] = [2]string{env.Namespace(t), env.Namespace(t)}
	}
	results := make(chan [2]string, 2*len(lives))
	t.Run("without faults", func(t *testing.T) {
		for life, pair := range namespaces {
			for i, namespace := range pair {
				t.Run(fmt.Sprint(life, " ", i), func(t *testing.T) {
					t.Parallel()
					live(t, lives[life], namespace)
					results <- [2]string{namespace, settled(t, namespace)}
				})
			}
		}
	})
	if t.Failed() {
		t.FailNow()
	}
	close(results)
	lefts := map[string]string{}
	for result := range results {
		lefts[result[0]] = result[1]
	}
	done := carriedOut(t, since)
	all := map[string]reference{}
	for life, pair := range namespaces {
		if diff := cmp.Diff(lefts[pair[0]], lefts[pair[1]]); diff != "" {
			t.Fatalf("two lives without faults differ:\n%s", diff)
		}
		if diff := cmp.Diff(made(done[pair[0]]), made(done[pair[1]])); diff != "" {
			t.Fatalf("two lives without faults do not create and delete the same:\n%s", diff)
		}
		calls := inject.calls(pair[0])
		for c, n := range inject.calls(pair[1]) {
			calls[c] = max(calls[c], n)
		}
		t.Logf("%s: %v", life, calls)
		all[life] = reference{lefts[pair[0]], calls, done[pair[0]]}
	}
	known = all
	return known
}

// carriedOut counts by namespace what the controller has done since, but for Events.
func carriedOut(t *testing.T, since cluster.AuditPosition) map[string]map[string]int {
	t.Helper()
	byNamespace := map[string][]cluster.AuditEvent{}
	for _, event := range env.Writes(t, since, "") {
		if event.Code == 0 || event.Code < 300 {
			byNamespace[event.Namespace] = append(byNamespace[event.Namespace], event)
		}
	}
	counts := map[string]map[string]int{}
	for namespace, events := range byNamespace {
		counts[namespace] = harness.Summary(events)
	}
	return counts
}

// made leaves of what was done the creations and deletions.
func made(done map[string]int) map[string]int {
	kept := map[string]int{}
	for what, n := range done {
		if strings.HasPrefix(what, "create ") || strings.HasPrefix(what, "delete ") {
			kept[what] = n
		}
	}
	return kept
}

func total(done map[string]int) int {
	n := 0
	for _, times := range done {
		n += times
	}
	return n
}

// trial is a life with a fault.
type trial struct {
	life      string
	plan      plan
	namespace string
}

// trials are all faults of all calls of all lives; in a short run some, by chance.
func trials(chance *rand.Rand, of map[string]reference, kinds []fault, some int) []trial {
	var all []trial
	for _, life := range slices.Sorted(maps.Keys(of)) {
		calls := slices.SortedFunc(maps.Keys(of[life].calls), func(a, b call) int { return strings.Compare(a.String(), b.String()) })
		for _, c := range calls {
			for nth := 1; nth <= of[life].calls[c]; nth++ {
				for _, kind := range kinds {
					if c.writes() || kind.ofReads {
						all = append(all, trial{life: life, plan: plan{c, nth, kind}})
					}
				}
			}
		}
	}
	if !long() {
		chance.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		all = all[:min(some, len(all))]
	}
	return all
}

// moreWrites is how many writes more than without a fault a life with one may take.
const moreWrites = 6

// try goes through the trials, so many at a time, and compares what is left and what was
// done with the references.
func try(t *testing.T, inject *injector, of map[string]reference, all []trial, width int) {
	t.Helper()
	slots := make(chan struct{}, width)
	since := env.AuditNow(t)
	for i := range all {
		all[i].namespace = env.Namespace(t)
		inject.plan(all[i].namespace, all[i].plan)
	}
	t.Run("with faults", func(t *testing.T) {
		for _, trial := range all {
			t.Run(trial.life+", "+trial.plan.String(), func(t *testing.T) {
				t.Parallel()
				slots <- struct{}{}
				defer func() { <-slots }()
				live(t, lives[trial.life], trial.namespace)
				wantLeft(t, trial.namespace, of[trial.life].left)
			})
		}
	})
	reached := 0
	done := carriedOut(t, since)
	for _, trial := range all {
		wantMade(t, trial.life+", "+trial.plan.String(), of[trial.life].done, done[trial.namespace])
		if inject.happened(trial.namespace) {
			reached++
		} else {
			t.Logf("did not come about: %s, %s", trial.life, trial.plan)
		}
	}
	t.Logf("%d lives, %d faults", len(all), reached)
	// How many Events a life has, and in how many steps its status is written, is not always
	// the same.
	if reached < len(all)*7/10 {
		t.Errorf("only %d of %d planned faults have happened", reached, len(all))
	}
}

// wantMade checks that a life has created and deleted what it does without faults, and
// written little more.
func wantMade(t *testing.T, life string, want, got map[string]int) {
	t.Helper()
	if diff := cmp.Diff(made(want), made(got)); diff != "" {
		t.Errorf("%s: created and deleted (-without +with faults):\n%s", life, diff)
	}
	if n := total(got); n > total(want)+moreWrites {
		t.Errorf("%s: %d writes, without faults %d", life, n, total(want))
	}
}

// wantLeft waits until a life has left what another one did.
func wantLeft(t *testing.T, namespace, want string) {
	t.Helper()
	harness.Eventually(t, patience, func() string {
		got, err := left(t.Context(), namespace)
		if err != nil {
			return err.Error()
		}
		return cmp.Diff(want, got)
	})
}

func TestEveryCallMayFailInEveryWay(t *testing.T) {
	chance, inject := random(t), newInjector()
	startBehind(t, inject)
	of := references(t, inject)
	try(t, inject, of, trials(chance, of, faults, 24), parallel)
}

func TestTheControllerMayDieAtEveryWrite(t *testing.T) {
	chance, inject := random(t), newInjector()
	controller := startBehind(t, inject)
	of := references(t, inject)
	all := trials(chance, of, deaths, 8)
	// Each life is struck by the deaths of its neighbours, too. With more of them a job
	// might not come to its JobSet before its deadline.
	try(t, inject, of, all, 3)
	t.Logf("killed %d times", controller.killed())
}

// Many jobs live on while the controller is killed again and again, at any moment.
func TestTheControllerMayDieAtAnyMoment(t *testing.T) {
	chance, inject := random(t), newInjector()
	controller := startBehind(t, inject)
	of := references(t, inject)
	jobs, kills := 10, 5
	if long() {
		jobs, kills = crowd, 500
	}
	names := []string{"suspended and resumed", "deleted after its time to live"}
	since, stop := env.AuditNow(t), make(chan struct{})
	var killing sync.WaitGroup
	killing.Go(func() {
		for {
			select {
			case <-stop:
				return
			case <-time.After(time.Duration(chance.IntN(3000)) * time.Millisecond):
				controller.awaitRun()
				controller.kill()
			}
		}
	})
	lived := map[string]string{} // by namespace
	for round := 0; round == 0 || controller.killed() < kills; round++ {
		t.Run(fmt.Sprint("round ", round), func(t *testing.T) {
			for i := range jobs {
				namespace, life := env.Namespace(t), names[i%len(names)]
				lived[namespace] = life
				t.Run(fmt.Sprint(i), func(t *testing.T) {
					t.Parallel()
					live(t, lives[life], namespace)
					wantLeft(t, namespace, of[life].left)
				})
			}
		})
		if t.Failed() {
			break
		}
	}
	close(stop)
	killing.Wait()
	done := carriedOut(t, since)
	for namespace, life := range lived {
		if diff := cmp.Diff(made(of[life].done), made(done[namespace])); diff != "" {
			t.Errorf("%s: created and deleted (-without +with deaths):\n%s", life, diff)
		}
	}
	t.Logf("%d jobs, killed %d times", len(lived), controller.killed())
}
