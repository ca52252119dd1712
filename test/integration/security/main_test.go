// Package security tests that one tenant cannot harm another tenant or the controller. Every malformed TrainJob must be rejected
// or get the expected status. A tenant must not be able to starve another or to access its objects. Admission requests and snapshots
// must not exhaust the memory of the controller or the history server.
//
// The tests use a sample of the cases, except in a long run. The JobSet controller does not run.
package security

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/runtime/schema"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

var env harness.Env

const (
	// waitTimeout is how long to wait for any condition while the controller is under attack.
	waitTimeout = 3 * time.Minute
	// name is the name of the TrainJob in tests that have only one.
	name = "a"
)

var (
	trainJobs     = trainer.SchemeGroupVersion.WithResource("trainjobs")
	runtimes      = trainer.SchemeGroupVersion.WithResource("trainingruntimes")
	jobSets       = jobset.SchemeGroupVersion.WithResource("jobsets")
	slurmRuntimes = schema.GroupVersionResource{Group: "slurm.example.com", Version: "v1", Resource: "slurmruntimes"}
)

func TestMain(m *testing.M) {
	options := cluster.WithoutJobSetController()
	options.CRDDirs = []string{
		harness.ArtifactPath("examples", "slurm", "crds"),
		filepath.Join("..", "controller", "testdata", "coscheduling.yaml"),
	}
	// The API server's watch cache retains the large objects of TestWorstCases for a while after they are deleted.
	options.Environment = []string{"GOMEMLIMIT=6GiB"}
	os.Exit(harness.MainWithoutController(m, options, &env, harness.Start))
}

// startController runs a controller until the test ends. The controller treats SlurmRuntime as an
// external runtime and can read SlurmRuntimes in all namespaces.
func startController(t *testing.T, flags ...string) {
	t.Helper()
	harness.Must(t, env.Cluster.Apply(t.Context(), filepath.Join("..", "controller", "testdata", "readers.yaml")))
	harness.Must(t, env.StartController(t.Context(), append(flags, "--external-runtime-kinds=SlurmRuntime."+slurmRuntimes.Group)...))
	t.Cleanup(func() {
		defer harness.ExpectNoCrashes(t, env.LogFile())
		harness.Must(t, env.StopController())
	})
}
