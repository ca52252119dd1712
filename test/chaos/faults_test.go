package chaos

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

	"github.com/trainjob/controller/test/cluster"
	"github.com/trainjob/controller/test/harness"
)

// reference is a life without faults: what it leaves, which calls it takes, and what those
// have done.
type reference struct {
	left string
	// calls is how often each was made at most, sure how often it succeeded at least.
	calls, sure map[call]int
	done        map[string]int
}

// known are the references, once they have been lived.
var known map[string]reference

// references lives each life twice without faults. Both have to leave the same, or nothing
// could be compared with them.
func references(t *testing.T) map[string]reference {
	t.Helper()
	if known != nil {
		return known
	}
	since := env.AuditNow(t)
	var twice []trial
	for _, life := range lifeNames {
		twice = append(twice, trial{life: life, namespace: newNamespace(t)}, trial{life: life, namespace: newNamespace(t)})
	}
	each(t, twice, len(twice), func(t *testing.T, tr trial) { live(t, lives[tr.life], tr.namespace) })
	done, all := carriedOut(t, since), map[string]reference{}
	for pair := range slices.Chunk(twice, 2) {
		a, b := pair[0].namespace, pair[1].namespace
		objects, err := left(t.Context(), a)
		must(t, err)
		wantLeft(t, b, objects)
		wantMade(t, pair[0].life, done[a], done[b])
		calls, sure := audited(t, since, a)
		otherCalls, otherSure := audited(t, since, b)
		for c, n := range otherCalls {
			calls[c] = max(calls[c], n)
		}
		for c, n := range sure {
			sure[c] = min(n, otherSure[c])
		}
		t.Logf("%s: %v", pair[0].life, calls)
		all[pair[0].life] = reference{objects, calls, sure, done[a]}
		empty(t, a)
		empty(t, b)
	}
	known = all
	return known
}

// audited counts the controller's calls in a namespace by the audit log, and those of them
// that succeeded.
func audited(t *testing.T, since cluster.AuditPosition, namespace string) (all, succeeded map[call]int) {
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

func (tr trial) String() string {
	if tr.plan.nth == 0 {
		return tr.life
	}
	return tr.life + ", " + tr.plan.String()
}

// trials are all faults of all calls of all lives. Those of Events come last: while one is
// held up, those of all other lives pile up behind it.
func trials(of map[string]reference, kinds []fault) []trial {
	var events, others []trial
	for _, kind := range kinds {
		for _, life := range lifeNames {
			calls := slices.SortedFunc(maps.Keys(of[life].calls), func(a, b call) int { return strings.Compare(a.String(), b.String()) })
			for _, c := range calls {
				list := &others
				if c.resource == "events" {
					list = &events
				}
				for nth := 1; nth <= of[life].calls[c] && (c.writes() || kind.ofReads); nth++ {
					*list = append(*list, trial{life: life, plan: plan{c, nth, kind}})
				}
			}
		}
	}
	return append(others, events...)
}

// certain says whether the call of a trial is made whatever the timing. How often a job is
// read, in how many steps its status is written, and which Events get out, varies.
func (tr trial) certain(of map[string]reference) bool {
	c, sure := tr.plan.call, of[tr.life].sure[tr.plan.call]
	if strings.HasSuffix(c.resource, "/status") {
		sure = 2 // its start and its end
	}
	return c.writes() && c.resource != "events" && tr.plan.nth <= sure
}

// regressions are the trials that have found a defect. Every short run has them.
var regressions = []string{
	"a gang that is moved, grows and fails, patch jobsets, the 4. time: 500", // scaling waited for five minutes
}

// chosen are all trials in a long run, and in a short one a certain one of each fault.
func chosen(chance *rand.Rand, of map[string]reference, kinds []fault) []trial {
	all := trials(of, kinds)
	if long() {
		return all
	}
	all = slices.DeleteFunc(all, func(tr trial) bool { return !tr.certain(of) })
	chance.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	taken := map[string]int{}
	return slices.DeleteFunc(all, func(tr trial) bool {
		if slices.Contains(regressions, tr.String()) {
			return false
		}
		taken[tr.plan.fault.name]++
		return taken[tr.plan.fault.name] > 1
	})
}

// moreWrites is how many writes more than without a fault a life with one may take.
const moreWrites = 6

// try goes through the trials of some faults, so many at a time. Those whose call was not made
// get a second round, with fewer neighbours.
func try(t *testing.T, kinds []fault, width int) {
	t.Helper()
	s, of := startSubject(t), references(t)
	all, injected := chosen(random(t), of, kinds), map[string]int{}
	missed := all
	for _, width := range []int{width, width / 3} {
		todo := missed
		missed = nil
		for batch := range slices.Chunk(todo, 4*width) {
			if timeIsShort(t) {
				break
			}
			missed = append(missed, round(t, s, batch, width, injected)...)
		}
	}
	for _, tr := range missed {
		if t.Logf("the call was not made: %v", tr); tr.certain(of) {
			t.Fail()
		}
	}
	t.Logf("%d of %d planned faults were injected, with %d kills: %v", total(injected), len(all), s.kills.Load(), injected)
	if total(injected) < len(all)*7/10 {
		t.Error("too few of the planned faults have happened")
	}
}

// round lives each trial once, and compares what is left and what was done with the
// references. It counts the faults that happened, and returns the other trials.
func round(t *testing.T, s *subject, all []trial, width int, injected map[string]int) (missed []trial) {
	t.Helper()
	of, since := references(t), env.AuditNow(t)
	for i := range all {
		all[i].namespace = newNamespace(t)
		s.plan(all[i].namespace, all[i].plan)
	}
	each(t, all, width, func(t *testing.T, tr trial) {
		live(t, lives[tr.life], tr.namespace)
		wantLeft(t, tr.namespace, of[tr.life].left)
		empty(t, tr.namespace)
	})
	for s.awaitsEvent() {
		time.Sleep(100 * time.Millisecond)
	}
	done := carriedOut(t, since)
	for _, tr := range all {
		wantMade(t, tr.String(), of[tr.life].done, done[tr.namespace])
		if s.cancel(tr.namespace) {
			injected[tr.plan.fault.name]++
		} else {
			missed = append(missed, tr)
		}
	}
	return missed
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
	eventually(t, func() string {
		got, err := left(t.Context(), namespace)
		if err != nil {
			return err.Error()
		}
		return cmp.Diff(want, got)
	})
}

func TestEveryCallMayFailInEveryWay(t *testing.T) { try(t, faults, 18) }

// Each life is struck by the deaths of its neighbours, too.
func TestTheControllerMayDieAtEveryWrite(t *testing.T) { try(t, deaths, 5) }

// killer kills the controller again and again, and permits one step of a life at a time,
// so that each kill finds work under way.
type killer struct {
	// steps is closed after the last kill.
	steps chan struct{}
	// idle is how many jobs wait for a step.
	idle atomic.Int64
}

func (k *killer) run(t *testing.T, s *subject, chance *rand.Rand, jobs, kills int) {
	defer close(k.steps)
	for n := 0; n < kills && !t.Failed() && !timeIsShort(t); n++ {
		// A process that lives for moments never gets to the end of its queue: let one catch up.
		for n%40 == 0 && k.idle.Load() < int64(jobs) && !t.Failed() {
			time.Sleep(50 * time.Millisecond)
		}
		if len(k.steps) == 0 {
			k.steps <- struct{}{}
		}
		if chance.IntN(3) > 0 { // else while it starts
			if err := s.current().AwaitReady(t.Context()); err != nil {
				t.Error(err)
			}
		}
		time.Sleep(time.Duration(chance.IntN(250)) * time.Millisecond)
		s.restart()
	}
}

// awaitNextKill says whether the killing goes on.
func (k *killer) awaitNextKill() bool {
	k.idle.Add(1)
	defer k.idle.Add(-1)
	_, more := <-k.steps
	return more
}

// Many jobs live on while the controller is killed at any moment. A job that has ended is
// followed by another.
func TestTheControllerMayDieAtAnyMoment(t *testing.T) {
	chance, s, of := random(t), startSubject(t), references(t)
	jobs, since, k := size(4, 200), env.AuditNow(t), &killer{steps: make(chan struct{}, 1)}
	var killing sync.WaitGroup
	defer killing.Wait()
	killing.Go(func() { k.run(t, s, chance, jobs, size(3, 500)) })
	var lived sync.Map // by namespace
	each(t, numbers(jobs), jobs, func(t *testing.T, i int) {
		for n, more := i, true; more; n++ {
			namespace, life := newNamespace(t), lifeNames[n%len(lifeNames)]
			lived.Store(namespace, life)
			// The kills begin with jobs at every step.
			ahead := 1 + i/len(lifeNames)%(len(lives[life])-1)
			live(t, lives[life][:ahead], namespace)
			for _, step := range lives[life][ahead:] {
				more = k.awaitNextKill()
				step.act(t, namespace)
				step.await(t, namespace)
			}
			wantLeft(t, namespace, of[life].left)
			empty(t, namespace)
		}
	})
	done, count := carriedOut(t, since), 0
	for namespace, life := range lived.Range {
		wantMade(t, life.(string), of[life.(string)].done, done[namespace.(string)])
		count++
	}
	t.Logf("%d jobs, %d at a time, killed %d times", count, jobs, s.kills.Load())
}
