package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/cluster"
	"github.com/trainjob/controller/test/harness"
)

var env harness.Env

// patience is how long anything may take while things go wrong.
const patience = 3 * time.Minute

func TestMain(m *testing.M) {
	tests := filepath.Join(harness.SourceDir(), "test")
	options := cluster.WithoutJobSetController()
	options.CRDDirs = []string{filepath.Join(tests, "slurm", "crds"), filepath.Join(tests, "integration", "snapshot", "testdata", "coscheduling.yaml")}
	os.Exit(harness.MainWithoutController(m, options, &env, harness.Start))
}

// long says whether everything is tried, or a sample.
func long() bool { return os.Getenv("TRAINJOB_CHAOS") == "long" }

// size is a number of the short run, or that of the long one.
func size(ofShort, ofLong int) int {
	if long() {
		return ofLong
	}
	return ofShort
}

// random is the source of what a test leaves to chance. Short runs all have the same seed,
// so that they fail for a change and not for a lucky find.
func random(t *testing.T) *rand.Rand {
	t.Helper()
	seed := uint64(size(1, int(time.Now().Unix())))
	if given := os.Getenv("TRAINJOB_CHAOS_SEED"); given != "" {
		var err error
		if seed, err = strconv.ParseUint(given, 10, 64); err != nil {
			t.Fatalf("TRAINJOB_CHAOS_SEED: %v", err)
		}
	}
	t.Logf("TRAINJOB_CHAOS_SEED=%d", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

// timeIsShort says whether a long run has to wind up, so that it checks and reports what it
// has done before -timeout ends it.
func timeIsShort(t *testing.T) bool {
	end, limited := t.Deadline()
	if !long() || !limited || time.Until(end) > time.Minute {
		return false
	}
	t.Cleanup(func() { t.Error("-timeout has cut the run short") })
	return true
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually waits until check returns "". It polls with a backoff: hundreds of jobs are
// waited for at once, on the processors that the controller needs.
func eventually(t *testing.T, check func() string) {
	t.Helper()
	end := time.Now().Add(patience)
	for pause := 30 * time.Millisecond; ; pause = min(pause*3/2, time.Second) {
		time.Sleep(pause)
		missing := check()
		if missing == "" {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("after %v: %s", patience, missing)
		}
	}
}

// each runs a subtest for every item, in their order and so many at a time. It ends the
// test if one fails.
func each[T any](t *testing.T, items []T, width int, test func(*testing.T, T)) {
	t.Helper()
	slots := make(chan struct{}, width)
	var running sync.WaitGroup
	for _, item := range items {
		if slots <- struct{}{}; t.Failed() {
			break
		}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(fmt.Sprint(item), func(t *testing.T) { test(t, item) })
		})
	}
	if running.Wait(); t.Failed() {
		t.FailNow()
	}
}

// numbers from 0 to n-1.
func numbers(n int) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = i
	}
	return all
}

// newNamespace makes one that stays: deleting it takes more calls than a job's whole life.
func newNamespace(t *testing.T) string {
	t.Helper()
	created, err := env.Core.CoreV1().Namespaces().Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "test-"}}, metav1.CreateOptions{})
	must(t, err)
	return created.Name
}

// empty leaves nothing in a namespace for a later controller to load.
func empty(t *testing.T, namespace string) {
	t.Helper()
	must(t, env.Empty(t.Context(), namespace))
}

var (
	trainJobs     = trainer.SchemeGroupVersion.WithResource("trainjobs")
	runtimes      = trainer.SchemeGroupVersion.WithResource("trainingruntimes")
	jobSets       = jobset.SchemeGroupVersion.WithResource("jobsets")
	podGroups     = schema.GroupVersionResource{Group: "scheduling.x-k8s.io", Version: "v1alpha1", Resource: "podgroups"}
	slurmRuntimes = schema.GroupVersionResource{Group: "slurm.example.com", Version: "v1", Resource: "slurmruntimes"}
)

// startController starts one that talks to the API server directly, until the test ends. It
// takes SlurmRuntimes as opaque runtimes, and may read those of all namespaces.
func startController(t *testing.T, flags ...string) {
	t.Helper()
	must(t, env.Cluster.Apply(t.Context(), filepath.Join(harness.SourceDir(), "test", "integration", "snapshot", "testdata", "readers.yaml")))
	must(t, env.StartController(t.Context(), append(flags, "--opaque-runtime-kinds=SlurmRuntime."+slurmRuntimes.Group)...))
	t.Cleanup(func() {
		defer noCrash(t)
		must(t, env.StopController())
	})
}

// subject is the controller behind an injector. It can be killed, and is then started again.
type subject struct {
	*injector
	proxy      *harness.APIProxy
	kubeconfig string
	kills      atomic.Int64

	process sync.Mutex
	running *harness.Controller
	err     error
}

// startSubject starts one, until the test ends.
func startSubject(t *testing.T) *subject {
	t.Helper()
	s := &subject{}
	s.injector = newInjector(s.restart)
	s.proxy = harness.NewAPIProxy(t, env.Config, s.wrap)
	s.kubeconfig = s.proxy.Kubeconfig(t, env.ControllerKubeconfig())
	must(t, s.launch())
	t.Cleanup(func() {
		s.process.Lock()
		defer s.process.Unlock()
		defer noCrash(t)
		last := s.running
		s.running = nil
		must(t, errors.Join(s.err, last.AwaitReady(context.Background()), last.Stop()))
	})
	must(t, s.current().AwaitReady(t.Context()))
	return s
}

func (s *subject) launch() error {
	c, err := harness.LaunchController(env.Binary, s.kubeconfig, env.LogFile(), "--leader-elect=false", "--webhook=false", "--profiling")
	if err == nil {
		s.running = c
	}
	return err
}

// current is the process that was started last.
func (s *subject) current() *harness.Controller {
	s.process.Lock()
	defer s.process.Unlock()
	return s.running
}

// restart kills the controller at whatever it is doing, and starts another.
func (s *subject) restart() {
	s.process.Lock()
	defer s.process.Unlock()
	if s.running != nil {
		s.err = errors.Join(s.err, s.running.Kill(), s.launch())
		s.kills.Add(1)
	}
}

// noCrash checks that no controller so far has panicked or had a race.
func noCrash(t *testing.T) {
	t.Helper()
	if crashes, err := harness.Crashes(env.LogFile()); err != nil || len(crashes) > 0 {
		t.Errorf("the controller's log: %v %v", err, crashes)
	}
}
