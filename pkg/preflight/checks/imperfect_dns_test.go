package checks

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/trainjob/controller/pkg/preflight/report"
)

// withDefaultTimeouts returns the configuration of pod 1 with the timeouts that users have. It
// must be called in virtual time.
func withDefaultTimeouts(t *testing.T, respond func(host string) dnsmessage.RCode) Config {
	t.Cleanup(func() { time.Sleep(time.Hour) }) // A canceled lookup continues in the background.

	config := newDNSConfig(t, newResolver(respond))
	config.Timeout = 2 * time.Minute
	config.PeerTimeout = time.Hour
	return config
}

// loseQueries returns a DNS server that has every name, but loses a share of the queries.
func loseQueries(share float64, seed uint64) func(string) dnsmessage.RCode {
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(seed, 0))

	return func(string) dnsmessage.RCode {
		mu.Lock()
		defer mu.Unlock()
		if random.Float64() < share {
			return lost
		}
		return dnsmessage.RCodeSuccess
	}
}

// loseFirstQueries returns a DNS server that responds only when the resolver repeats a query, as
// if the first of two name servers were silent.
func loseFirstQueries() func(string) dnsmessage.RCode {
	var queries atomic.Int64

	return func(string) dnsmessage.RCode {
		if queries.Add(1)%2 == 1 {
			return lost
		}
		return dnsmessage.RCodeSuccess
	}
}

func TestLostDNSQueries(t *testing.T) {
	t.Parallel()
	initResolver(t)

	runInVirtualTime(t, "16 pods pass if 2% are lost", func(t *testing.T) {
		for pod := range uint64(16) {
			expectResult(t, runCheck(t, "dns", withDefaultTimeouts(t, loseQueries(0.02, pod))), report.Pass, "", "Passed")
		}
	})
	runInVirtualTime(t, "a pod fails if 40% are lost", func(t *testing.T) {
		expectResult(t, runCheck(t, "dns", withDefaultTimeouts(t, loseQueries(0.4, 0))), report.Fatal, report.ScopeCluster, "DNSIntermittent")
	})
	runInVirtualTime(t, "reports the slowest lookup if the first server is silent", func(t *testing.T) {
		config := withDefaultTimeouts(t, loseFirstQueries())
		start := time.Now()
		if _, err := config.Resolver.LookupHost(t.Context(), "bert-node-0-0.bert."); err != nil {
			t.Fatal(err)
		}
		want := fmt.Sprintf("the slowest lookup took %.3fs", time.Since(start).Seconds())

		got := runCheck(t, "dns", config)
		expectResult(t, got, report.Pass, "", "Passed")
		expectMessage(t, got, want)
	})
}

// TestNoUpstreamDNS covers a cluster whose DNS service resolves its own names, but has no working
// upstream server for the names that it lacks.
func TestNoUpstreamDNS(t *testing.T) {
	t.Parallel()
	initResolver(t)
	const delay = 150 * time.Second

	for upstream, missing := range map[string]dnsmessage.RCode{
		"down":     dnsmessage.RCodeServerFailure,
		"silent":   lost,
		"refusing": dnsmessage.RCodeRefused,
	} {
		// withRecords returns the configuration of pod 1. exists reports whether a pod has a record.
		withRecords := func(t *testing.T, exists func(pod string, elapsed time.Duration) bool) Config {
			start := time.Now()
			return withDefaultTimeouts(t, func(host string) dnsmessage.RCode {
				if exists(host, time.Since(start)) {
					return dnsmessage.RCodeSuccess
				}
				return missing
			})
		}
		firstPodIsLate := func(pod string, elapsed time.Duration) bool {
			return pod == "bert-node-0-1" || pod == "bert-node-0-0" && elapsed > delay
		}

		runInVirtualTime(t, upstream+"/waits for pod 0", func(t *testing.T) {
			expectResult(t, runCheck(t, "dns", withRecords(t, firstPodIsLate)), report.Pass, "", "Passed")
		})

		runInVirtualTime(t, upstream+"/tolerates the propagation of a new record", func(t *testing.T) {
			var queries atomic.Int64
			config := withRecords(t, func(pod string, _ time.Duration) bool {
				n := queries.Add(1)
				return pod != "missing-bert-node-0-0" && (n < 3 || n > 10)
			})
			expectResult(t, runCheck(t, "dns", config), report.Pass, "", "Passed")
		})

		t.Run(upstream+"/waits for pod 0 without the dns check", func(t *testing.T) {
			port := freePorts(t)
			waitForFirstPod := startFirstPod(t, port)
			runInVirtualTime(t, "pod 1", func(t *testing.T) {
				config := withRecords(t, firstPodIsLate)
				config.Environ = append(config.Environ, fmt.Sprintf("PET_MASTER_PORT=%d", port))
				got := runCheck(t, "nccl", config)
				expectResult(t, got, report.Skipped, "", "NoPyTorch")
				if got.Runs != 1 {
					t.Errorf("the check ran %d times, want the wait to use no retry", got.Runs)
				}
			})
			if !t.Failed() {
				expectResult(t, getCheck(waitForFirstPod(), "nccl"), report.Skipped, "", "NoPyTorch")
			}
		})

		for check, wantExitCode := range map[string]int{"dns": report.ExitStop, "nccl": report.ExitReschedule} {
			runInVirtualTime(t, upstream+"/"+check+" reports an outage that starts during the wait", func(t *testing.T) {
				config := withRecords(t, func(pod string, elapsed time.Duration) bool { return pod == "bert-node-0-1" && elapsed < delay })
				start := time.Now()
				got := startChecks(t.Context(), t, withChecks(config, check))()

				if took := time.Since(start); took < delay || took > delay+6*time.Minute {
					t.Errorf("finished %s after the outage started, want a few minutes", took-delay)
				}
				if got.ExitCode != wantExitCode || !strings.Contains(got.Hint, "cluster DNS") {
					t.Errorf("got exit code %d and hint %q, want %d and a hint about DNS", got.ExitCode, got.Hint, wantExitCode)
				}
			})
		}
	}
}

// startFirstPod starts pod 0 of two in real time, because a listener would stop virtual time. It
// returns once the pod listens, with a function that waits for its report.
func startFirstPod(t *testing.T, port int) func() report.Report {
	wait := startChecks(t.Context(), t, withChecks(newConfig(t, nil, jobEnv(port, "2", 0)...), "nccl"))
	waitFor(t, "pod 0 listens", func() bool {
		conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port+groupPortOffset))
		if err == nil {
			conn.Close()
		}
		return err == nil
	})

	return wait
}
