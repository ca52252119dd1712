package chaos

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/trainjob/controller/test/cluster"
	"github.com/trainjob/controller/test/harness"
)

var env harness.Env

// patience is how long anything may take while things go wrong.
var patience = 90 * time.Second

// parallel is how many lives with faults go on at the same time, most of which is waiting.
// crowd is how many jobs live while the controller is killed at any moment.
const parallel, crowd = 24, 200

func TestMain(m *testing.M) {
	flag.Parse()
	if long() {
		patience = 5 * time.Minute
	}
	if err := flag.Set("test.parallel", strconv.Itoa(crowd)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(harness.MainWithoutController(m, cluster.WithoutJobSetController(), &env, harness.Start))
}

// long says whether everything is tried, or a sample.
func long() bool { return os.Getenv("TRAINJOB_CHAOS") == "long" }

// random is the source of what a test leaves to chance.
func random(t *testing.T) *rand.Rand {
	t.Helper()
	seed := uint64(time.Now().UnixNano())
	if given := os.Getenv("TRAINJOB_CHAOS_SEED"); given != "" {
		var err error
		if seed, err = strconv.ParseUint(given, 10, 64); err != nil {
			t.Fatalf("TRAINJOB_CHAOS_SEED: %v", err)
		}
	}
	t.Logf("TRAINJOB_CHAOS_SEED=%d", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

// subject is the controller behind an injector. It can be killed, and is then started again.
type subject struct {
	proxy      *harness.APIProxy
	kubeconfig string
	stopped    chan struct{}
	runs       sync.WaitGroup

	mu      sync.Mutex
	running *harness.Controller
	kills   int
	err     error
}

// startBehind starts the controller behind an injector until the test ends.
func startBehind(t *testing.T, inject *injector) *subject {
	t.Helper()
	s := &subject{stopped: make(chan struct{})}
	inject.kill = s.kill
	s.proxy = inject.proxy(t)
	s.kubeconfig = s.proxy.Kubeconfig(t, env.ControllerKubeconfig())
	s.start()
	t.Cleanup(func() {
		close(s.stopped)
		s.runs.Wait()
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.running != nil {
			s.err = s.running.Stop()
		}
		if s.err != nil {
			t.Error(s.err)
		}
		noCrash(t)
	})
	return s
}

// killed says how often.
func (s *subject) killed() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kills
}

// start lets the controller run until it is killed, and then again.
func (s *subject) start() {
	launched := make(chan struct{})
	s.runs.Go(func() {
		defer close(launched)
		s.launch()
	})
	<-launched
}

func (s *subject) launch() {
	c, err := harness.StartController(context.Background(), env.Binary, s.kubeconfig, env.LogFile())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running, s.err = c, err
}

// awaitRun returns when no start is under way.
func (s *subject) awaitRun() {
	for {
		s.mu.Lock()
		starting := s.running == nil && s.err == nil
		s.mu.Unlock()
		if !starting {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// kill ends the controller at whatever it is doing, and has it started again.
func (s *subject) kill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running == nil {
		return // it is being started
	}
	if s.err = s.running.Kill(); s.err != nil {
		return
	}
	s.running = nil
	s.kills++
	select {
	case <-s.stopped:
	default:
		s.runs.Go(s.launch)
	}
}

// noCrash checks that no controller so far has panicked or had a race.
func noCrash(t *testing.T) {
	t.Helper()
	if crashes, err := harness.Crashes(env.LogFile()); err != nil || len(crashes) > 0 {
		t.Errorf("the controller's log: %v %v", err, crashes)
	}
}
