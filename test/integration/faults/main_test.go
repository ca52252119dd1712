package faults

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/runtime/schema"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

var env harness.Env

// waitTimeout is how long to wait for any condition while faults are injected.
const waitTimeout = 3 * time.Minute

func TestMain(m *testing.M) {
	harness.SetParallelism(32) // The rows of TestTroubledCluster mostly wait.
	options := cluster.WithoutJobSetController()
	options.CRDDirs = []string{filepath.Join("..", "controller", "testdata", "coscheduling.yaml")}
	os.Exit(harness.MainScoped(m, options, &env))
}

// intRange returns the integers from 0 to n-1.
func intRange(n int) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = i
	}
	return all
}

var (
	trainJobs = trainer.SchemeGroupVersion.WithResource("trainjobs")
	jobSets   = jobset.SchemeGroupVersion.WithResource("jobsets")
	podGroups = schema.GroupVersionResource{Group: "scheduling.x-k8s.io", Version: "v1alpha1", Resource: "podgroups"}
)

// proxiedController is a controller that connects through a fault-injecting proxy and restarts automatically when killed.
type proxiedController struct {
	*injector
	proxy      *harness.APIProxy
	kubeconfig string
	kills      atomic.Int64

	process sync.Mutex
	running *harness.Controller
	err     error
}

// startProxiedController runs a proxiedController until the test ends.
func startProxiedController(t *testing.T) *proxiedController {
	t.Helper()
	s := newProxiedController(t)
	s.start(t)
	harness.Must(t, s.current().WaitForReady(t.Context()))
	return s
}

func newProxiedController(t *testing.T) *proxiedController {
	t.Helper()
	s := &proxiedController{}
	s.injector = newInjector(s.restart)
	s.proxy = harness.NewAPIProxy(t, env.Config, s.wrap)
	s.kubeconfig = s.proxy.Kubeconfig(t, env.ControllerKubeconfig())
	return s
}

// start launches the controller without waiting for it to be ready, and stops it when the test ends.
func (s *proxiedController) start(t *testing.T) {
	t.Helper()
	s.process.Lock()
	defer s.process.Unlock()
	harness.Must(t, s.launch())
	t.Cleanup(func() {
		s.process.Lock()
		defer s.process.Unlock()
		last := s.running
		s.running = nil
		harness.Must(t, errors.Join(s.err, last.WaitForReady(context.Background()), last.Stop()))
	})
}

func (s *proxiedController) launch() error {
	c, err := harness.LaunchController(env.Binary, s.kubeconfig, env.LogFile(),
		"--leader-elect=false", harness.LeaseNamespaceFlag, "--webhook=false", "--profiling")
	if err == nil {
		s.running = c
	}
	return err
}

// current returns the most recently started process.
func (s *proxiedController) current() *harness.Controller {
	s.process.Lock()
	defer s.process.Unlock()
	return s.running
}

// restart kills the controller with SIGKILL and starts a new process.
func (s *proxiedController) restart() {
	s.process.Lock()
	defer s.process.Unlock()
	if s.running != nil {
		s.err = errors.Join(s.err, s.running.Kill(), s.launch())
		s.kills.Add(1)
	}
}
