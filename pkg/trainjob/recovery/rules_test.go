package recovery_test

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/recovery"
	"github.com/trainjob/controller/test/util/builders"
)

// ruleCases has at least one attempt for each rule in counting.go.
var ruleCases = map[string]struct {
	now  int
	opts []option
	rule string
	// avoided lists the nodes that the next attempt avoids.
	avoided []string
}{
	"an exception after elastic training has survived an eviction": {
		now:  221,
		opts: with(elastic, pod("p1", evicted(100), exited(143, 130)), recorded(130), removed("p1"), pod("p0", raised(221, 221))),
		rule: "ElasticError",
	},
	"a drain": {
		now:  105,
		opts: with(pod("p1", evicted(99), exited(143, 100)), failedAt(101)),
		rule: "Disrupted",
	},
	"a deleted pod": {
		now:  105,
		opts: with(pod("p1", deleted(99)), pod("p1", exited(143, 100)), failedAt(101)),
		rule: "Deleted",
	},
	"a hardware error": {
		now:     105,
		opts:    with(pod("p0", exited(1, 99)), pod("p1", failedWith(eccError, 100)), failedAt(101)),
		rule:    "NodeFault",
		avoided: []string{"node-p1"},
	},
	"a pod does not start again": {
		now:     905,
		opts:    with(secondAttempt, pod("p1", builders.Phase(corev1.PodPending)), pod("p0", timedOut), recorded(900), failedAt(901)),
		rule:    "PodNotStarted",
		avoided: []string{"node-p1"},
	},
	"a pod does not stop after another has failed": {
		now:     161,
		opts:    with(pod("p0", exited(1, 100)), jobFailing(101), pod("p1", deleted(101))),
		rule:    "SuspectedDisruption",
		avoided: []string{"node-p1"},
	},
	"a preflight check asks for other nodes": {
		now:     9,
		opts:    with(neverReady, pod("p1", preflightExit(21, "Unknown")), failedAt(6)),
		rule:    "PreflightRescheduled",
		avoided: []string{"node-p1"},
	},
	"a preflight check is fatal": {
		now:     9,
		opts:    with(neverReady, pod("p1", preflightExit(30, "Job")), failedAt(6)),
		rule:    "PreflightStopped",
		avoided: []string{"node-p1"},
	},
	"a crash": {
		now:     105,
		opts:    with(pod("p0", lostPeer(99)), pod("p1", exited(1, 100)), failedAt(101)),
		rule:    "Failed",
		avoided: []string{"node-p1"},
	},
	"an eviction under node pressure": {
		now:     105,
		opts:    with(pod("p1", exited(137, 100), nodePressure(100)), failedAt(101)),
		rule:    "Failed",
		avoided: []string{"node-p1"},
	},
	"a step waits only for a lost pod": {
		now: 160,
		opts: with(beforeTraining, withStep("download"), podOf("download", "lost", unreachable, evicted(110)), recorded(110),
			stepSucceeded("download"), jobCondition("download", batchv1.JobSuccessCriteriaMet, 150)),
		rule: "StepFinished",
	},
	"the pods do not fit without an excluded node": {
		now: 600,
		opts: with(neverReady, pod("p1", unscheduled),
			withRecoveryStatus(trainer.RecoveryStatus{Nodes: []trainer.AvoidedNode{{Name: "faulty", Faulty: true, Excluded: true}}})),
		rule:    "Unschedulable",
		avoided: []string{"faulty"},
	},
}

// TestRules verifies each rule's count and node, and compares them with the table in the reference.
func TestRules(t *testing.T) {
	documented := readRuleTable(t)
	tested := map[string]bool{}
	for name, tc := range ruleCases {
		tested[tc.rule] = true
		t.Run(name, func(t *testing.T) {
			w := newWorld(tc.opts...)
			d := w.decide(tc.now)
			if string(d.Rule) != tc.rule {
				t.Fatalf("Got rule %q, want %q", d.Rule, tc.rule)
			}
			expect(t, "avoided nodes", tc.avoided, trainjob.AvoidedNodes(d.Recovery))

			row := documented[tc.rule]
			expect(t, "result, compared with the reference", row.result, describeResult(w, tc.now))
			if (row.node == "None") != (len(tc.avoided) == 0) {
				t.Errorf("The next attempt avoids %q, but the reference has %q", tc.avoided, row.node)
			}
		})
	}

	declared := declaredRules(t)
	expect(t, "rules in ruleCases", declared, slices.Sorted(maps.Keys(tested)))
	expect(t, "rules in docs/reference/recovery.md", declared, slices.Sorted(maps.Keys(documented)))
}

// describeResult returns the effect of an attempt on the retries, in the words of the reference.
// It modifies w.
func describeResult(w *world, now int) string {
	if w.decide(now).Action == recovery.ActionFail {
		return "Fails the TrainJob"
	}

	if w.job.Status.Recovery == nil {
		w.job.Status.Recovery = &trainer.RecoveryStatus{}
	}
	isCounted := func() bool { return w.decide(now).Recovery.CountedFailures > 0 }
	if isCounted() {
		return "Counted"
	}

	w.job.Status.Recovery.ToleratedFailures = 16
	if !isCounted() {
		return "Not counted"
	}

	// A long attempt ends a row of failures.
	w.job.Status.Training = &trainer.TrainingStatus{Attempt: w.job.Status.Restarts + 1, ReadyTime: timeAt(now - 3600)}
	if !isCounted() {
		return "Not counted, up to 16 times in a row"
	}

	return "Not counted, up to 16 times"
}

type ruleRow struct {
	result string
	node   string
}

// readRuleTable returns the rows of the reference's table by the name of their rule.
func readRuleTable(t *testing.T) map[string]ruleRow {
	_, table, _ := strings.Cut(readFile(t, "../../../docs/reference/recovery.md"), "\n| Rule |")
	table, _, _ = strings.Cut(table, "\n\n")

	rows := map[string]ruleRow{}
	for _, cells := range regexp.MustCompile("(?m)^\\| `(\\w+)` \\|.*\\| (.*) \\| (.*) \\|$").FindAllStringSubmatch(table, -1) {
		rows[cells[1]] = ruleRow{result: cells[2], node: cells[3]}
	}

	return rows
}

// declaredRules returns the sorted values of the AttemptRule constants.
func declaredRules(t *testing.T) []string {
	source := readFile(t, "../../../apis/trainer/v1alpha1/recovery_types.go")

	var names []string
	for _, match := range regexp.MustCompile(`AttemptRule = "(\w+)"`).FindAllStringSubmatch(source, -1) {
		names = append(names, match[1])
	}
	slices.Sort(names)

	return names
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	return string(data)
}
