package app

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/trainjob/controller/pkg/preflight/report"
)

var dropPackets = flag.Bool("drop-packets", false, "run the tests that drop packets between network namespaces")

// numPods is the number of pods in a podNetwork.
const numPods = 4

// podNetwork runs the preflight binary for each pod in its own network namespace. A bridge connects
// the namespaces.
type podNetwork struct {
	t   *testing.T
	dir string
	// pids holds a process in the namespace of each pod.
	pids [numPods]int
	// env holds additional environment variables for each pod.
	env  [numPods][]string
	logs [numPods]bytes.Buffer
}

func newPodNetwork(t *testing.T) *podNetwork {
	t.Helper()
	for _, command := range []string{"ip", "nft", "nsenter"} {
		if _, err := exec.LookPath(command); err != nil {
			t.Skip(err)
		}
	}
	newNamespace := func() int {
		cmd := exec.CommandContext(t.Context(), "sleep", "3600")
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		if err := cmd.Start(); err != nil {
			t.Skipf("cannot create a network namespace (requires root): %v", err)
		}
		t.Cleanup(func() { _ = cmd.Wait() }) // The process is killed.
		return cmd.Process.Pid
	}

	n := &podNetwork{t: t, dir: t.TempDir()}
	bridge := newNamespace()
	n.shell(bridge, "ip link add pods up type bridge")
	hosts := "127.0.0.1 localhost\n"
	for index := range numPods {
		n.pids[index] = newNamespace()
		n.shell(bridge, fmt.Sprintf("ip link add pod%d up master pods type veth peer name eth0 netns %d", index, n.pids[index]))
		n.shell(n.pids[index], "ip link set lo up; ip link set eth0 up; ip addr add "+podIP(index)+"/24 dev eth0")
		hosts += fmt.Sprintf("%s job-node-0-%d.job\n", podIP(index), index)
	}
	n.writeFile("hosts", hosts)
	return n
}

func podIP(index int) string { return fmt.Sprintf("10.9.0.%d", index+1) }

func (n *podNetwork) shell(pid int, script string) {
	n.t.Helper()
	if out, err := exec.CommandContext(n.t.Context(), "nsenter", "-t", strconv.Itoa(pid), "-n", "sh", "-ec", script).CombinedOutput(); err != nil {
		n.t.Fatalf("%s: %v: %s", script, err, out)
	}
}

func (n *podNetwork) writeFile(name, content string) {
	n.t.Helper()
	if err := os.WriteFile(filepath.Join(n.dir, name), []byte(content), 0o644); err != nil {
		n.t.Fatal(err)
	}
}

// drop discards the packets from other pods to a pod that match an nftables expression.
func (n *podNetwork) drop(index int, match string) {
	n.t.Helper()
	n.shell(n.pids[index], `nft 'add table ip t; add chain ip t in { type filter hook input priority 0; }; add rule ip t in iif eth0 `+match+` drop'`)
}

// run runs preflight on all pods and returns their reports. Like a Job, it terminates all pods when
// one fails.
func (n *podNetwork) run(path string, timeout time.Duration) []report.Report {
	n.t.Helper()
	ctx, terminate := context.WithCancel(n.t.Context())
	defer terminate()
	var files [numPods]string
	var wg sync.WaitGroup
	for index := range numPods {
		files[index] = createTerminationLog(n.t)
		cmd := exec.CommandContext(ctx, "nsenter", "-t", strconv.Itoa(n.pids[index]), "-n", "/bin/sh", "-ec",
			`mount --bind "$1" /etc/hosts; export PATH=$2; shift 2; exec "$@"`, "sh", filepath.Join(n.dir, "hosts"), path,
			os.Args[0], "run", "--gpu-count=0", "--timeout="+timeout.String(), "--termination-log="+files[index])
		cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
		cmd.Env = append(slices.Clone(n.env[index]), runAsBinaryEnv+"=1", "GLOO_SOCKET_IFNAME=eth0",
			"PET_MASTER_ADDR=job-node-0-0.job", fmt.Sprint("PET_NNODES=", numPods), fmt.Sprint("PET_NODE_RANK=", index))
		cmd.Stderr = &n.logs[index]
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
		wg.Go(func() {
			if cmd.Run() != nil {
				terminate()
			}
		})
	}
	wg.Wait()
	var reports []report.Report
	for _, file := range files {
		reports = append(reports, readReport(n.t, file))
	}
	return reports
}

func (n *podNetwork) printLogs() {
	for index := range numPods {
		n.t.Logf("log of pod %d:\n%s", index, &n.logs[index])
	}
}

// namedPods returns the pods whose nodes the reports name as faulty, and the message of a failed pod.
func namedPods(reports []report.Report) (named []int, message string) {
	for index, r := range reports {
		named = append(named, r.FaultyIndexes...)
		if r.Scope == report.ScopeNode {
			named = append(named, index)
		}
		if r.ExitCode == report.ExitReschedule {
			message = r.Reason + ": " + r.Message
		}
	}
	slices.Sort(named)
	return slices.Compact(named), message
}

func TestUnreachablePod(t *testing.T) {
	if !*dropPackets {
		t.Skip("waits for real network timeouts: pass -drop-packets, as make test SUITE=integration does")
	}
	t.Parallel()
	// isolate drops all packets between the given pods and the others.
	isolate := func(group ...int) func(*podNetwork) {
		var ips []string
		for _, index := range group {
			ips = append(ips, podIP(index))
		}
		return func(n *podNetwork) {
			for _, index := range group {
				n.drop(index, "ip saddr != { "+strings.Join(ips, ", ")+" }")
			}
		}
	}
	// The cases only wait for timeouts, so they all run at once, which t.Parallel would not allow
	// on a small machine.
	var cases sync.WaitGroup
	defer cases.Wait()
	for name, tc := range map[string]struct {
		fault func(*podNetwork)
		want  []int
	}{
		"pod 0 is cut off":             {fault: isolate(0), want: []int{0}},
		"pod 2 is cut off":             {fault: isolate(2), want: []int{2}},
		"the network is split in half": {fault: isolate(2, 3)},
		"one link is down":             {fault: func(n *podNetwork) { n.drop(0, "ip saddr "+podIP(3)) }},
		"a node with three pods is cut off": {fault: func(n *podNetwork) {
			isolate(0, 1, 2)(n)
			for index := range 3 {
				n.env[index] = []string{"PREFLIGHT_NODE=a"}
			}
		}},
		"a policy blocks all traffic": {fault: func(n *podNetwork) {
			for index := range numPods {
				n.drop(index, "")
			}
		}},
	} {
		test := func(t *testing.T) {
			n := newPodNetwork(t)
			tc.fault(n)
			named, message := namedPods(n.run(n.dir, 16*time.Second))
			if !slices.Equal(named, tc.want) || !strings.HasPrefix(message, "PeerUnreachable") {
				t.Errorf("got faulty pods %v and message %q, want %v and the reason PeerUnreachable", named, message, tc.want)
				n.printLogs()
			}
		}
		cases.Go(func() { t.Run(name, test) })
	}
}

// hangInAllReduce is a sitecustomize module that makes the all-reduce of PyTorch block forever.
const hangInAllReduce = `import sys, time
if sys.argv[0].endswith("allreduce.py"):
    import torch.distributed
    torch.distributed.all_reduce = lambda *args, **kwargs: time.sleep(3600)
`

// TestFaultyPodWithRealPyTorch puts a faulty pod at each position five times. Run it with "make
// test-long SUITE=pytorch".
func TestFaultyPodWithRealPyTorch(t *testing.T) {
	frameworks := os.Getenv("TRAINJOB_E2E_FRAMEWORKS")
	if frameworks == "" {
		t.Skip("PyTorch is not available: run make test-long SUITE=pytorch")
	}
	// The timeout must allow all pods to import PyTorch on a loaded machine.
	const timeout = time.Minute
	// A check can fail without naming a pod: see docs/reference/preflight.md#distributed-checks.
	const minIdentified = 18
	hang := func(n *podNetwork, index int) {
		n.writeFile("sitecustomize.py", hangInAllReduce)
		n.env[index] = []string{"PYTHONPATH=" + n.dir}
	}
	faults := []struct {
		name   string
		inject func(n *podNetwork, index int)
	}{
		{name: "drops all packets", inject: func(n *podNetwork, index int) { n.drop(index, "") }},
		{name: "hangs", inject: hang},
		{name: "drops large packets", inject: func(n *podNetwork, index int) { n.drop(index, "meta length gt 1000") }},
		{name: "hangs again", inject: hang},
		{name: "drops all packets again", inject: func(n *podNetwork, index int) { n.drop(index, "") }},
	}

	var mu sync.Mutex
	var missed []string
	t.Cleanup(func() {
		if len(missed) > len(faults)*numPods-minIdentified {
			t.Errorf("the faulty pod was not identified in %d runs: %q", len(missed), missed)
		}
	})
	for index := range numPods {
		for _, fault := range faults {
			t.Run(fmt.Sprintf("pod %d %s", index, fault.name), func(t *testing.T) {
				t.Parallel()
				n := newPodNetwork(t)
				fault.inject(n, index)
				start := time.Now()
				named, message := namedPods(n.run(filepath.Join(frameworks, "torch", "bin"), timeout))
				t.Logf("faulty pod %d, named %v after %.0fs: %s", index, named, time.Since(start).Seconds(), message)
				if !slices.Equal(named, []int{index}) {
					n.printLogs()
				}
				switch {
				case message == "":
					t.Error("no check failed")
				case len(named) == 0:
					mu.Lock()
					defer mu.Unlock()
					missed = append(missed, t.Name())
				case !slices.Equal(named, []int{index}):
					t.Errorf("got faulty pods %v, want only pod %d", named, index)
				}
			})
		}
	}
}
