package checks

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/trainjob/controller/pkg/preflight/report"
)

// searchPairs returns the faulty pods and the number of rounds, given a function that reports
// whether a pair fails.
func searchPairs(size int, fails func(a, b int) bool) (faulty []int, rounds int) {
	search := newPairSearch(size)
	for partners := search.nextRound(); partners != nil && rounds < maxPairRounds; partners = search.nextRound() {
		var failed []int
		for index, partner := range partners {
			if partner > index && fails(index, partner) {
				failed = append(failed, index)
			}
		}
		search.record(partners, failed, nil)
		rounds++
	}
	return search.faultyIndexes(), rounds
}

func TestPairSearch(t *testing.T) {
	for size := 3; size <= 9; size++ {
		for x := range size {
			if got, rounds := searchPairs(size, func(a, b int) bool { return a == x || b == x }); !slices.Equal(got, []int{x}) {
				t.Errorf("pod %d of %d is faulty: got %v after %d rounds", x, size, got, rounds)
			}
			for y := range x {
				if got, _ := searchPairs(size, func(a, b int) bool { return a == y && b == x }); got != nil {
					t.Errorf("the link between pods %d and %d of %d is faulty: got %v, want none", y, x, size, got)
				}
				isFaulty := func(index int) bool { return index == x || index == y }
				got, _ := searchPairs(size, func(a, b int) bool { return isFaulty(a) || isFaulty(b) })
				if slices.ContainsFunc(got, func(index int) bool { return !isFaulty(index) }) {
					t.Errorf("pods %d and %d of %d are faulty: got %v", y, x, size, got)
				}
			}
		}
		if got, _ := searchPairs(size, func(int, int) bool { return true }); got != nil {
			t.Errorf("all %d pods fail: got %v, want none", size, got)
		}
	}
}

func TestFaultyPod(t *testing.T) {
	t.Parallel()
	const (
		// reset fails an all-reduce of four pods with the error that the peers of a faulty pod get.
		reset = `case "$*" in *"--pods 4"*) echo 'RuntimeError: Connection reset by peer' >&2; exit 1 ;; esac`
		ecc   = "echo 'RuntimeError: CUDA error: uncorrectable ECC error encountered' >&2; exit 1"
		// cutOff fails every all-reduce with another pod.
		cutOff = `case "$*" in *"--pods 1"*) ;; *) echo 'RuntimeError: Connection reset by peer' >&2; exit 1 ;; esac`
		slow   = `while [ "$1" != --result ]; do shift; done; echo '{"processes": 2, "seconds": 100}' >"$2"; exit`
	)
	for name, tc := range map[string]struct {
		commands []string
		// nodes holds the node of each pod, if some pods share one.
		nodes  []string
		reason string
		faulty []int
	}{
		"pod 0 fails":                {commands: []string{crash, reset, reset, reset}, reason: "AllReduceFailed", faulty: []int{0}},
		"the last of three is slow":  {commands: []string{"", "", slow}, reason: "AllReduceSlow", faulty: []int{2}},
		"a hardware error":           {commands: []string{hang, ecc}, reason: "GPUHardwareError", faulty: []int{1}},
		"one of two fails":           {commands: []string{hang, crash}, reason: "AllReduceFailed"},
		"all pods have the error":    {commands: []string{crash, crash, crash, crash}, reason: "AllReduceFailed"},
		"only the whole group fails": {commands: []string{reset, reset, reset, reset}, reason: "AllReduceFailed"},
		"the partners share a node, which may be the one that is cut off": {
			commands: []string{"", "", cutOff}, nodes: []string{"a", "a", "b"}, reason: "AllReduceFailed",
		},
		"the partners share a node, and the pod also fails alone": {
			commands: []string{"", "", crash}, nodes: []string{"a", "a", "b"}, reason: "AllReduceFailed", faulty: []int{2},
		},
		"the partners are on different nodes": {
			commands: []string{"", "", cutOff}, nodes: []string{"a", "b", "c"}, reason: "AllReduceFailed", faulty: []int{2},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			port := freePorts(t)
			var pods []func() report.Report
			for index, commands := range tc.commands {
				config := newPodConfig(t, jobEnv(port, fmt.Sprint(len(tc.commands)), index), commands)
				config.MinBusBandwidth = 0.1
				if tc.nodes != nil {
					config.Node = tc.nodes[index]
				}
				pods = append(pods, startChecks(t.Context(), t, config))
			}
			for index, wait := range pods {
				scope, attempts := report.ScopePeer, 1
				if slices.Contains(tc.faulty, index) {
					scope = report.ScopeNode
				} else if tc.faulty == nil {
					scope, attempts = report.ScopeGroup, 2
				}
				r := wait()
				got := getCheck(r, "nccl")
				expectResult(t, got, report.Reschedule, scope, tc.reason)
				if !slices.Equal(r.FaultyIndexes, tc.faulty) || got.Runs != attempts {
					t.Errorf("pod %d: got faulty pods %v after %d attempts, want %v after %d", index, r.FaultyIndexes, got.Runs, tc.faulty, attempts)
				}
			}
		})
	}
}

// hangUntilTimeout is like hang, but also triggers expireOnHang. Each all-reduce has its own TMPDIR.
const hangUntilTimeout = `touch "$TMPDIR/hanging"; ` + hang

// expireOnHang makes the timeouts of an all-reduce expire when it reaches hangUntilTimeout, and never before.
func expireOnHang(t *testing.T, config *Config) {
	dir := t.TempDir()
	config.Environ = append(config.Environ, "TMPDIR="+dir)
	config.after = func(time.Duration) <-chan time.Time {
		expired := make(chan time.Time, 1)
		go func() {
			for ctx := t.Context(); ctx.Err() == nil; sleep(ctx, 50*time.Millisecond) {
				if found, _ := filepath.Glob(dir + "/*/hanging"); len(found) > 0 {
					expired <- time.Now()
					return
				}
			}
		}()
		return expired
	}
}

func TestAllReduceTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := newChecker(newConfig(t, nil))
		if err != nil {
			t.Fatal(err)
		}
		startedFile := filepath.Join(c.Root, "started")
		expectTimeout := func(want error, after time.Duration) {
			t.Helper()
			start := time.Now()
			err := c.waitForTimeout(t.Context(), startedFile)
			if took := time.Since(start); !errors.Is(err, want) || took != after {
				t.Errorf("got error %v after %v, want %v after %v", err, took, want, after)
			}
		}

		expectTimeout(errNotStarted, c.Timeout)

		// An all-reduce that starts at the last moment still has the whole timeout.
		time.AfterFunc(c.Timeout-time.Millisecond, func() { writeFile(t, startedFile, "") })
		expectTimeout(context.DeadlineExceeded, 2*c.Timeout)
	})
}

func TestSlowStart(t *testing.T) {
	t.Parallel()
	const started = `for arg; do case $arg in */result.json) touch "$arg.started" ;; esac; done; `
	for name, tc := range map[string]struct {
		// inGroup and inPair run on pod 2, in the check with all pods and in the pairs.
		inGroup, inPair string
		faulty          []int
	}{
		"a hang in the all-reduce is evidence": {inGroup: started + hangUntilTimeout, inPair: started + hangUntilTimeout, faulty: []int{2}},
		"a slow start does not prevent a search after the retry": {
			inGroup: `[ -e "$0.ran" ] || { touch "$0.ran"; ` + hangUntilTimeout + `; }; ` + crash, inPair: crash, faulty: []int{2},
		},
		"a slow start is no evidence": {inGroup: crash, inPair: hangUntilTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			port := freePorts(t)
			var pods []func() report.Report
			for index, commands := range []string{"", "", `case "$*" in *"--pods 2"*) ` + tc.inPair + ` ;; esac; ` + tc.inGroup} {
				config := newPodConfig(t, jobEnv(port, "3", index), commands)
				expireOnHang(t, &config)
				pods = append(pods, startChecks(t.Context(), t, config))
			}
			if r := pods[0](); r.ExitCode != report.ExitReschedule || !slices.Equal(r.FaultyIndexes, tc.faulty) {
				t.Errorf("got faulty pods %v, want a reschedule and %v:\n%s", r.FaultyIndexes, tc.faulty, r.Text())
			}
			pods[1]()
			pods[2]()
		})
	}
}

// With hostNetwork, the names of two pods can resolve to the same node, on which only one of them can listen.
func TestProbeOfSharedAddress(t *testing.T) {
	t.Parallel()
	var lookups atomic.Int32
	config := newConfig(t, nil, append(jobEnv(freePorts(t), "3", 1), "PET_MASTER_ADDR=bert-node-0-0.bert")...)
	config.Resolver = newResolver(func(string) dnsmessage.RCode {
		lookups.Add(1)
		return dnsmessage.RCodeSuccess
	})
	c, err := newChecker(config)
	if err != nil {
		t.Fatal(err)
	}
	c.serveProbes(t.Context())
	response, err := c.probe(t.Context(), "127.0.0.1", 2)
	if err != nil || response.Unreachable || lookups.Load() > 3 {
		t.Errorf("got response %+v and error %v after %d lookups, want a reachable pod without a loop", response, err, lookups.Load())
	}
}

func TestHostname(t *testing.T) {
	for index, want := range map[string]string{"1": "a-0-0-node-0-5.a-0-0", "0*2+1": "a-0-0-node-2-1.a-0-0"} {
		config := Config{Environ: []string{"PET_NNODES=6", "PET_NODE_RANK=" + index, "PET_MASTER_ADDR=a-0-0-node-0-0.a-0-0"}}
		if job, err := config.topology(); err != nil || job.hostname(5) != want {
			t.Errorf("%s: got hostname %q and error %v, want %q", index, job.hostname(5), err, want)
		}
	}
}
