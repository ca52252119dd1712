package gang

import (
	"context"
	"errors"
	"strings"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// An administrator enables the feature gates while a TrainJob is waiting for them. The test is not parallel
// because it restarts the API server.
func TestEnableFeatureGatesWhilePending(t *testing.T) {
	skipWithoutGangScheduling(t)
	ns := createNamespaceWithNodes(t, emptyNodeLabels(3)...)
	env.NewRuntime(t, ns, gangRuntime(t, ns, builders.TorchSpec(), 3, `{schedulingConstraints: {topology: [{key: `+dedicatedLabel+`}]}}`))
	gates := cluster.WithGangScheduling()
	on := false
	enableGates := func(ctx context.Context) {
		t.Helper()
		if err := env.Cluster.SetFeatureGates(ctx, gates.FeatureGates, gates.RuntimeConfig); err != nil {
			t.Fatal(err)
		}
		on = true
	}
	t.Cleanup(func() {
		if !on { // the other tests need the feature gates enabled
			enableGates(context.Background())
		}
		// After several API server restarts, some informers back off for up to a minute. Restart the controller so that
		// later tests do not run with stale caches.
		if err := errors.Join(env.StopController(), env.StartController(context.Background())); err != nil {
			t.Error(err)
		}
	})
	if err := env.Cluster.SetFeatureGates(t.Context(), nil, nil); err != nil {
		t.Fatal(err)
	}
	job := env.NewTrainJob(t, ns, "a")
	waiting := env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonCreationFailed, timeout)
	for _, part := range []string{"Kubernetes 1.37", "--feature-gates=GenericWorkload=true", "--runtime-config=scheduling.k8s.io/v1beta1=true"} {
		if !strings.Contains(waiting.Status.Message, part) {
			t.Errorf("expected the status message to contain %q, got %q", part, waiting.Status.Message)
		}
	}

	// If only the topology feature gate is disabled, the API server accepts the PodGroup and drops the constraint.
	if err := env.Cluster.SetFeatureGates(t.Context(), map[string]bool{"GenericWorkload": true}, gates.RuntimeConfig); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, timeout, func() string {
		if message := env.TrainJob(t, ns, "a").Status.Message; !strings.Contains(message, "TopologyAwareWorkloadScheduling") {
			return "expected the message to mention the topology feature gate, got: " + message
		}
		return ""
	})
	if summary := harness.CountRequests(env.Writes(t, 0, ns)); summary["delete podgroups"] > 0 {
		t.Errorf("expected no PodGroup deletions, got writes %v", summary)
	}

	enableGates(t.Context())
	waitForRunningPods(t, ns, "a", 3)
	if workload, group := getGangObjects(t, job); workload == nil || group == nil {
		t.Errorf("expected a Workload and a PodGroup, got Workload=%v, PodGroup=%v", workload != nil, group != nil)
	}
	env.ReleasePods(t, ns, "a", "node")
	env.WaitForState(t, ns, "a", trainer.TrainJobComplete, "", timeout)
}
