//go:build linux

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/e2e/testbed"
)

const (
	// maxDowntime is the maximum time from a fault until training continues.
	maxDowntime = 4 * time.Minute
	// worldSize is the number of processes in these scenarios: two on each of two training pods.
	worldSize = 4
)

// TestDefaults injects faults into real PyTorch with the settings that users have: the policies of the default runtimes,
// the default grace period and node timeouts, and several processes per node. The subtests run serially, because they
// disrupt nodes and measure time.
func TestDefaults(t *testing.T) {
	skipIfRecoveryTestsDisabled(t)
	t.Run("Torch", testTorchSurvivesDisruptions)
	t.Run("MPI", testMPIEvictionAndCrash)
	t.Run("LauncherOnLostNode", testLauncherOnLostNode)
	t.Run("ElasticEvictions", testElasticEvictions)
	t.Run("ElasticLostWorker", func(t *testing.T) { testElasticLostNode(t, 1, 0) })
	t.Run("ElasticLostRendezvous", func(t *testing.T) { testElasticLostNode(t, 0, 1) })
	t.Run("ElasticMisspelledScript", testElasticMisspelledScript)
}

func testTorchSurvivesDisruptions(t *testing.T) {
	r := newDefaultRecovery(t, "torch-distributed")
	r.start()
	evictFiveTimes := func() {
		for i := range 5 {
			time.Sleep(time.Minute) // Disruptions of shorter attempts lengthen the backoff.
			pod := r.pod(i % 2)
			r.survive("eviction of pod "+pod.Name, func() { r.evict(*pod) })
			r.checkDisruption(pod, trainer.FailureEvicted)
		}
	}
	evictFiveTimes()

	pod := r.pod(1)
	node := pod.Spec.NodeName
	restoreOnCleanup(t, func(ctx context.Context) error { return testCluster.StartNode(ctx, node) })
	r.survive("graceful shutdown of node "+node, func() {
		if err := testCluster.ShutDownNode(node); err != nil {
			t.Fatal(err)
		}
	})
	r.checkDisruption(pod, trainer.FailureNodeShutdown)
	if err := errors.Join(testCluster.StartNode(t.Context(), node), spreadReplicas(t.Context())); err != nil {
		t.Fatal(err)
	}
	evictFiveTimes()

	r.finishInNextRun()
	pod = r.pod(0)
	r.survive("loss of node "+pod.Spec.NodeName+", which hosts rank 0", func() { r.disconnectNode(pod) })
	r.checkDisruption(pod, trainer.FailureNodeLost)
	r.checkLostPodIsNotInDNS(pod)

	r.expectComplete(worldSize)
	r.checkResumed()
	r.checkRestarts(12)
	r.checkCountedFailures(0)
}

func testMPIEvictionAndCrash(t *testing.T) {
	r := newDefaultRecovery(t, "deepspeed-distributed")
	r.shareWithAllUsers()
	r.trainer.Env = append(r.trainer.Env,
		corev1.EnvVar{Name: "MASTER_ADDR", Value: "job-launcher-0-0.job"},
		corev1.EnvVar{Name: "MASTER_PORT", Value: "29500"},
	)
	r.replaceInScript("exec torchrun /tmp/train.py", `cp /tmp/train.py /shared
exec mpirun sh -c 'RANK=$OMPI_COMM_WORLD_RANK WORLD_SIZE=$OMPI_COMM_WORLD_SIZE exec python -u /shared/train.py'`)
	r.start()

	worker := r.mpiWorker()
	r.survive("eviction of worker "+worker.Name, func() { r.evict(*worker) })
	r.checkDisruption(worker, trainer.FailureEvicted)
	r.checkCountedFailures(0)

	r.finishInNextRun()
	worker = r.mpiWorker()
	r.survive("crash of a rank in worker "+worker.Name, func() {
		if err := testbed.SignalWorker(worker, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
	})

	r.expectComplete(worldSize)
	r.checkResumed()
	r.checkRestarts(2)
	r.checkCountedFailures(1)
	expectNoRunningPods(r.scenario)
}

func testElasticEvictions(t *testing.T) {
	r := newDefaultRecovery(t, "torch-elastic")
	r.start()

	rendezvous, worker := r.pod(0), r.pod(1)
	r.survive("eviction of index 1", func() { r.evict(*worker) })
	r.checkDisruption(worker, trainer.FailureEvicted)
	r.checkRestarts(0)

	r.finishInNextRun()
	r.survive("eviction of index 0", func() { r.evict(*rendezvous) })
	r.checkDisruption(rendezvous, trainer.FailureEvicted)

	r.expectComplete(worldSize)
	r.checkResumed()
	r.checkRestarts(1)
	r.checkCountedFailures(0)
}

// testElasticLostNode disconnects the node of the pod with the given index. The TrainJob must complete while that pod is
// still terminating.
func testElasticLostNode(t *testing.T, index int, wantRestarts int32) {
	r := newDefaultRecovery(t, "torch-elastic")
	r.start()

	r.finishInNextRun()
	pod := r.pod(index)
	r.survive(fmt.Sprintf("loss of node %s, which hosts index %d", pod.Spec.NodeName, index), func() { r.disconnectNode(pod) })
	r.checkDisruption(pod, trainer.FailureNodeLost)

	r.expectComplete(worldSize)
	r.checkResumed()
	r.checkRestarts(wantRestarts)
	r.checkCountedFailures(0)
}

func testElasticMisspelledScript(t *testing.T) {
	const limit = 5 * time.Minute
	r := newDefaultRecovery(t, "torch-elastic")
	r.replaceInScript("exec torchrun /tmp/train.py", "exec torchrun /tmp/trian.py")
	r.create()
	begin := time.Now()
	stop := r.logStatusChanges(r.getJob(), begin)
	r.waitForState(trainer.TrainJobFailed, trainingTimeout)
	took := time.Since(begin).Round(time.Second)
	stop()

	t.Logf("misspelled script: failed after %s (load average %s)", took, loadAverage())
	if took > limit {
		t.Errorf("the TrainJob failed after %s, want at most %s", took, limit)
	}
	if message := r.waitForFailure(trainer.ReasonBackoffLimitExceeded).Status.Message; !strings.Contains(message, "trian.py") {
		t.Errorf("got message %q, want it to name the missing script", message)
	}
}

// newDefaultRecovery is like newRecovery, but does not shorten any timeout, and runs two processes per node. The script
// trains until finishInNextRun is called.
func newDefaultRecovery(t *testing.T, runtimeName string, changes ...func(*trainer.TrainingRuntimeSpec)) *recovery {
	t.Helper()
	return newEndlessTraining(t, runtimeName, worldSize, `os.path.exists("/shared/finish")`, changes...)
}

// finishInNextRun makes the script finish ten epochs after it next starts.
func (r *recovery) finishInNextRun() {
	r.t.Helper()
	if err := os.WriteFile(filepath.Join(r.dir(), "finish"), nil, 0o644); err != nil {
		r.t.Fatal(err)
	}
}

// survive injects a fault and waits until all processes are training again. It logs each status that a user would see,
// and the time until the first epoch after the fault finished.
func (r *recovery) survive(fault string, inject func()) {
	r.t.Helper()
	r.t.Log("fault:", fault)
	begin := time.Now()
	stop := r.logStatusChanges(r.getJob(), begin)
	defer stop()
	inject()
	r.waitForRun(r.processes, begin)

	runs := r.runs()
	next := runs[slices.IndexFunc(runs, func(run run) bool { return run.start.After(begin) })]
	downtime := next.epochs[0].end.Sub(begin).Round(time.Second)
	r.t.Logf("%s: training continued after %s with %d processes (load average %s)", fault, downtime, next.processes, loadAverage())
	if downtime > maxDowntime {
		r.t.Errorf("%s: training continued after %s, want at most %s", fault, downtime, maxDowntime)
	}
}

// loadAverage returns the host's load average over the last minute.
func loadAverage() string {
	data, _ := os.ReadFile("/proc/loadavg") // The value is only logged.
	load, _, _ := strings.Cut(string(data), " ")
	return load
}

// disconnectNode disconnects a pod's node for the rest of the test. This simulates a power failure. Killing the node's
// processes is not equivalent, because it closes their connections.
func (r *recovery) disconnectNode(pod *corev1.Pod) {
	r.t.Helper()
	expectPodsOnBothNodes(r.scenario)
	node := pod.Spec.NodeName
	restoreOnCleanup(r.t, func(ctx context.Context) error {
		return errors.Join(testCluster.Reconnect(node), testCluster.WaitForNode(ctx, node))
	})
	if err := testCluster.Disconnect(node); err != nil {
		r.t.Fatal(err)
	}
}

// checkLostPodIsNotInDNS checks that a lost pod still exists and drops packets, and that its host name resolves only to
// its replacement. A stale record delays training only if it comes first in the response, which is random.
func (r *recovery) checkLostPodIsNotInDNS(lost *corev1.Pod) {
	r.t.Helper()
	if !slices.Contains(r.uids(), string(lost.UID)) {
		r.t.Errorf("expected the lost pod %s to remain until its node returns", lost.Name)
	}
	if _, err := net.DialTimeout("tcp", net.JoinHostPort(lost.Status.PodIP, "29500"), 4*time.Second); !os.IsTimeout(err) {
		r.t.Errorf("got error %v from a connection to the lost pod, want a timeout", err)
	}

	resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(testCluster.Gateway(), "53"))
	}}
	host := fmt.Sprintf("%s.%s.%s.svc.cluster.local.", lost.Spec.Hostname, lost.Spec.Subdomain, lost.Namespace)
	addresses, _ := resolver.LookupHost(r.t.Context(), host) // The name no longer resolves if the TrainJob has completed.
	if slices.Contains(addresses, lost.Status.PodIP) {
		r.t.Errorf("%s resolves to %v, which includes the address of the lost pod", host, addresses)
	}
}
