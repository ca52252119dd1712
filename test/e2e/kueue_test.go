//go:build linux

package e2e

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
	"github.com/trainjob/controller/test/harness"
	"github.com/trainjob/controller/test/nodes"
)

// withKueue has the cluster run Kueue for the time of a test, which must not run beside
// others: Kueue's admission is asked about every job.
func withKueue(t *testing.T) {
	t.Helper()
	t.Cleanup(func() { // in which the test's own context has ended
		ctx := context.WithoutCancel(t.Context())
		if err := errors.Join(nothingOfKueue(ctx), lab.RemoveKueue(ctx)); err != nil {
			t.Errorf("Kueue is not all gone: %v", err)
		}
	})
	if err := lab.AddKueue(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// nothingOfKueue waits until Kueue has let go of all that the test has deleted.
func nothingOfKueue(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, soon)
	defer cancel()
	var left string
	err := wait.PollUntilContextCancel(ctx, 100*time.Millisecond, true, func(ctx context.Context) (bool, error) {
		left = ""
		for _, plural := range []string{"workloads", "localqueues", "clusterqueues", "resourceflavors"} {
			list, err := env.Dynamic.Resource(harness.KueueResource(plural)).List(ctx, metav1.ListOptions{})
			if err != nil {
				return false, err
			}
			if n := len(list.Items); n > 0 {
				left += fmt.Sprintf(" %d %s", n, plural)
			}
		}
		return left == "", nil
	})
	if err != nil {
		return fmt.Errorf("%w; left are:%s", err, left)
	}
	return nil
}

// Names of what Kueue goes by, all of the cluster.
const (
	clusterQueue = "all"
	low, high    = "low", "high"
)

// roomForOne makes a ClusterQueue whose flavors are the two nodes. It has room for one job of
// torch on the first, and for none on the other.
func roomForOne(t *testing.T) {
	t.Helper()
	for i, class := range []string{low, high} {
		env.CreateKueue(t, "workloadpriorityclasses", "", fmt.Sprintf(`{kind: WorkloadPriorityClass, metadata: {name: %s}, value: %d}`, class, i))
	}
	for _, node := range nodes.Names {
		env.CreateKueue(t, "resourceflavors", "", fmt.Sprintf(`{kind: ResourceFlavor, metadata: {name: %[1]s}, spec: {nodeLabels: {kubernetes.io/hostname: %[1]s}}}`, node))
	}
	const flavor = `{name: %s, resources: [{name: cpu, nominalQuota: %s}, {name: memory, nominalQuota: 1Gi}]}`
	env.CreateKueue(t, "clusterqueues", "", fmt.Sprintf(`{kind: ClusterQueue, metadata: {name: `+clusterQueue+`}, spec: {
		namespaceSelector: {}, preemption: {withinClusterQueue: LowerPriority},
		resourceGroups: [{coveredResources: [cpu, memory], flavors: [`+flavor+`, `+flavor+`]}]}}`, nodes.Names[0], "20m", nodes.Names[1], "0"))
}

// roomForAnother gives the queue as much on the second node.
func roomForAnother(s *story) {
	s.t.Helper()
	env.Kubectl(s.t, "patch", "clusterqueue", clusterQueue, "--type=json", "-p",
		`[{"op": "replace", "path": "/spec/resourceGroups/0/flavors/1/resources/0/nominalQuota", "value": "20m"}]`)
}

// inQueue is given, for a job of torch in that queue.
func inQueue(t *testing.T, sentence, priority string, opts ...builders.JobOption) *story {
	t.Helper()
	s := prepared(t, sentence, torch())
	env.CreateKueue(t, "localqueues", s.namespace, `{kind: LocalQueue, metadata: {name: `+harness.KueueQueue+`}, spec: {clusterQueue: `+clusterQueue+`}}`)
	env.SubmitQueued(t, s.namespace, s.job, append(opts, harness.KueuePriority(priority))...)
	return s
}

func TestAPreemptedJobGoesOnFromItsCheckpointOnAnotherNode(t *testing.T) {
	withKueue(t)
	roomForOne(t)
	// It hangs once, so that it has not ended when it is preempted.
	first := inQueue(t, "a job of low priority, in a queue with room for one job", low, twoEach("-steps=40", "-fault=hang:0:22:once")).
		when("it runs", running).
		then("it is where its flavor says", on(nodes.Names[0])).
		when("it has written a checkpoint", checkpoints).
		when("it hangs", faulted)
	second := inQueue(t, "and a job of high priority", high, twoEach("-steps=1000000")).
		then("that runs", running).
		then("in the place of the first", on(nodes.Names[0]))
	first.then("the first is suspended", func(s *story) { s.reaches(trainer.TrainJobSuspended, soon) }).
		then("its pods are gone", noPods).
		when("the queue gets room for another job, on the other node", roomForAnother).
		then("the first completes", complete).
		then("there", on(nodes.Names[1])).
		then("it went on from its checkpoint", wentOn(2, 4, 40))
	second.then("the other has gone on all the time", inItsRun)
}
