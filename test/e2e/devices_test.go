//go:build linux

package e2e

import (
	"context"
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/nodes"
)

// TestRecoveryWithDevicePlugin uses all GPUs of the cluster, so each attempt needs those of the previous one.
func TestRecoveryWithDevicePlugin(t *testing.T) {
	skipIfShort(t)

	// Reboot the node that is not running the leader. Other tests cover leader failover.
	rejecting, rebooting := nodes.Names[0], nodes.Names[1]
	if getLeaderPod(t).Spec.NodeName == rebooting {
		rejecting, rebooting = rebooting, rejecting
	}
	restoreOnCleanup(t, func(ctx context.Context) error { return testCluster.StartNode(ctx, rebooting) })

	startPlugin := func(node string) *nodes.DevicePlugin {
		plugin, err := testCluster.StartDevicePlugin(t.Context(), node)
		harness.Must(t, err)
		return plugin
	}
	startPlugin(rejecting).FailOnce.Store(true)
	startPlugin(rebooting)

	spec := torchRuntime()
	firstPod(&spec).Containers[0].Resources.Limits = corev1.ResourceList{nodes.GPU: resource.MustParse("1")}

	given(t, "a TrainJob that needs a GPU whose first allocation fails", spec, withTwoProcs("-steps=1000000")).
		then("it restarts after a node fault", expectNodeFault(rejecting, "UnexpectedAdmissionError")).
		then("it runs", expectRunning).
		when("it has written a checkpoint", waitForCheckpoint).
		when("the other node reboots, and its plugin is not up yet", func(*scenario) {
			harness.Must(t, testCluster.Disconnect(rebooting)) // A node that loses power does not close its connections.
			harness.Must(t, testCluster.KillNode(rebooting))
			harness.Must(t, testCluster.StartNode(t.Context(), rebooting))
		}).
		then("it restarts after a reboot", expectNodeFault(rebooting, trainer.FailureNodeRebooted)).
		when("the plugin starts", func(*scenario) { startPlugin(rebooting) }).
		then("it runs again", expectRunning).
		then("it has used no retry", func(s *scenario) { s.checkCountedFailures(0) })
}

// expectNodeFault waits until the next attempt avoids a node for the given reason.
func expectNodeFault(node, reason string) func(*scenario) {
	return func(s *scenario) {
		s.t.Helper()
		harness.Eventually(s.t, defaultTimeout, func() string {
			avoided := s.recoveryStatus().Nodes
			for _, got := range avoided {
				if got.Name == node && got.Reason == reason && !got.Excluded {
					return ""
				}
			}
			return fmt.Sprintf("got the avoided nodes %+v, want %s with reason %s", avoided, node, reason)
		})
	}
}
