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
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/nodes"
)

// setUpKueue installs Kueue for the duration of a test. The test must not be parallel, because
// Kueue's webhooks intercept every TrainJob.
func setUpKueue(t *testing.T) {
	t.Helper()
	t.Cleanup(func() {
		ctx := context.WithoutCancel(t.Context())
		if err := errors.Join(waitForKueueObjectsDeleted(ctx), testCluster.RemoveKueue(ctx)); err != nil {
			t.Errorf("failed to remove Kueue: %v", err)
		}
	})
	if err := testCluster.AddKueue(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// waitForKueueObjectsDeleted waits until Kueue has finalized all objects that the test deleted.
func waitForKueueObjectsDeleted(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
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
		return fmt.Errorf("%w; remaining objects:%s", err, left)
	}
	return nil
}

// Names of the cluster-scoped Kueue objects.
const (
	clusterQueue = "all"
	low, high    = "low", "high"
)

// createClusterQueue creates a ClusterQueue with one flavor per node. The first flavor has quota
// for one TrainJob that uses the torch runtime, and the second flavor has no quota.
func createClusterQueue(t *testing.T) {
	t.Helper()
	for i, class := range []string{low, high} {
		env.CreateKueueObject(t, "workloadpriorityclasses", "", fmt.Sprintf(`{kind: WorkloadPriorityClass, metadata: {name: %s}, value: %d}`, class, i))
	}
	for _, node := range nodes.Names {
		env.CreateKueueObject(t, "resourceflavors", "",
			fmt.Sprintf(`{kind: ResourceFlavor, metadata: {name: %[1]s}, spec: {nodeLabels: {kubernetes.io/hostname: %[1]s}}}`, node))
	}
	const flavor = `{name: %s, resources: [{name: cpu, nominalQuota: %s}, {name: memory, nominalQuota: 1Gi}]}`
	env.CreateKueueObject(t, "clusterqueues", "", fmt.Sprintf(`{kind: ClusterQueue, metadata: {name: `+clusterQueue+`}, spec: {
		namespaceSelector: {}, preemption: {withinClusterQueue: LowerPriority},
		resourceGroups: [{coveredResources: [cpu, memory], flavors: [`+flavor+`, `+flavor+`]}]}}`, nodes.Names[0], "20m", nodes.Names[1], "0"))
}

// addSecondNodeQuota gives the second node's flavor the same quota as the first flavor.
func addSecondNodeQuota(s *scenario) {
	s.t.Helper()
	env.Kubectl(s.t, "patch", "clusterqueue", clusterQueue, "--type=json", "-p",
		`[{"op": "replace", "path": "/spec/resourceGroups/0/flavors/1/resources/0/nominalQuota", "value": "20m"}]`)
}

// givenQueuedTrainJob is like given, but submits a TrainJob that uses the torch runtime to the ClusterQueue.
func givenQueuedTrainJob(t *testing.T, description, priority string, opts ...builders.TrainJobOption) *scenario {
	t.Helper()
	s := newScenario(t, description, torchRuntime())
	env.CreateKueueObject(t, "localqueues", s.namespace,
		`{kind: LocalQueue, metadata: {name: `+harness.KueueQueue+`}, spec: {clusterQueue: `+clusterQueue+`}}`)
	env.CreateQueuedTrainJob(t, s.namespace, s.job, append(opts, harness.KueuePriority(priority))...)
	return s
}

func TestKueuePreemption(t *testing.T) {
	skipIfShort(t)
	setUpKueue(t)
	createClusterQueue(t)
	// The TrainJob hangs on its first run, so that it cannot finish before it is preempted.
	first := givenQueuedTrainJob(t, "a low-priority TrainJob in a queue with quota for one TrainJob", low,
		withTwoProcs("-steps=40", "-fault=hang:0:22:once")).
		when("it is running", expectRunning).
		then("its pods are on the node selected by its ResourceFlavor", expectPodsOnNode(nodes.Names[0])).
		when("it has written a checkpoint", waitForCheckpoint).
		when("it hangs", waitForFault)
	second := givenQueuedTrainJob(t, "a high-priority TrainJob", high, withTwoProcs("-steps=1000000")).
		then("it is running", expectRunning).
		then("its pods are on the first node", expectPodsOnNode(nodes.Names[0]))
	first.then("the first TrainJob is suspended", func(s *scenario) { s.waitForState(trainer.TrainJobSuspended, defaultTimeout) }).
		then("its pods are deleted", expectNoPods).
		when("quota is added for the second node", addSecondNodeQuota).
		then("the first TrainJob completes", expectComplete).
		then("its pods are on the second node", expectPodsOnNode(nodes.Names[1])).
		then("training resumed from the checkpoint", expectTrainingRuns(2, 4, 40))
	second.then("the second TrainJob was never interrupted", expectUninterrupted)
}
