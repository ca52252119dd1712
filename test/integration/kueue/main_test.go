// Package kueue tests TrainJobs with a real Kueue controller on simulated CPU nodes and tainted GPU nodes. It checks that
// Kueue's admission decisions are applied to the pods and that TrainJobs still behave correctly after Kueue updates them.
package kueue

import (
	"context"
	"fmt"
	"os"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

var env harness.Env

func TestMain(m *testing.M) {
	harness.SetParallelism(8)
	options := cluster.Cloud()
	options.JobSetFeatureGates = map[string]bool{"ElasticJobSet": true}
	os.Exit(harness.MainWithSetup(m, options, &env, setUp))
}

// pools maps each node to its pool. Each pool has a ResourceFlavor, which has no tolerations.
var pools = map[string]string{
	cluster.CPUNodes[0]: "spot",
	cluster.CPUNodes[1]: "reserved",
	cluster.GPUNodes[0]: "gpu",
	cluster.GPUNodes[1]: "gpu",
}

const poolLabel = "example.com/pool"

// setUp labels the nodes, applies the user roles, the admission policies and the bundled runtimes, and starts the controller
// with its webhooks, which Kueue needs to start torchtune and Flux TrainJobs.
func setUp(ctx context.Context) error {
	for node, pool := range pools {
		patch := fmt.Appendf(nil, `{"metadata":{"labels":{%q:%q}}}`, poolLabel, pool)
		if _, err := env.Core.CoreV1().Nodes().Patch(ctx, node, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
			return err
		}
	}
	if out, err := env.TryKubectl(ctx, "apply", "-k", harness.ArtifactPath("rbac/users")); err != nil {
		return fmt.Errorf("failed to apply the user roles: %w\n%s", err, out)
	}
	if err := env.Cluster.Apply(ctx, harness.ArtifactPath("admission-policy")); err != nil {
		return fmt.Errorf("failed to apply the admission policies: %w", err)
	}
	return env.StartWithWebhooks(ctx)
}
