// Package controller tests the TrainJob lifecycle: states, deadlines and TTLs, runtime snapshots, external runtimes, and the
// JobSet and its supporting objects. It runs a real etcd, kube-apiserver and kube-controller-manager. The JobSet controller
// does not run: the tests write the JobSet status themselves, to control the timing.
//
// A parallel test has its own namespace and controller process (see setUpEnv), which it can stop or pause. A test that counts
// all requests or changes cluster-scoped objects is not parallel, and its controller watches every namespace (see
// setUpClusterWide).
//
// In the tests of external runtimes, the controller for SlurmRuntime is artifacts/examples/slurm.
// The other kinds have no controller.
package controller

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

var env harness.Env

func TestMain(m *testing.M) {
	harness.SetParallelism(12)
	options := cluster.WithoutJobSetController()
	options.CRDDirs = []string{harness.ArtifactPath("examples", "slurm", "crds")}
	os.Exit(harness.MainWithSetup(m, options, &env, func(ctx context.Context) error {
		return env.Cluster.Apply(ctx, filepath.Join("testdata", "readers.yaml"))
	}))
}
