package model

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	"github.com/trainjob/controller/cmd/trainjob-controller/app"
	"github.com/trainjob/controller/pkg/metrics"
)

// workers is the number of workers per work queue.
const workers = 2

// controllerWrite is the counter of the controller's writes.
const controllerWrite = "controller write"

// runProcesses runs controller processes sequentially. Processes crash only during faultPeriod, at any time or at a write.
func (s *simulation) runProcesses(ctx context.Context, random *rand.Rand) {
	for {
		processCtx, crash := context.WithCancel(ctx)
		if uptime := 200*time.Millisecond + randomDuration(random, 45*time.Second); s.elapsed()+uptime < faultPeriod {
			time.AfterFunc(uptime, crash)
		}
		if writes := 1 + random.IntN(20); oneIn(random, 4) {
			s.wg.Go(func() {
				if s.awaitWrites(processCtx, writes) && s.inFaultPeriod() {
					s.count("crash at a write")
					crash()
				}
			})
		}

		s.runProcess(processCtx, random)
		crash()
		if ctx.Err() != nil {
			return
		}

		s.recordCrash()
		sleep(ctx, randomDuration(random, pick(random, time.Second, 8*time.Second)))
	}
}

// awaitWrites returns when n more writes of the controller have taken effect, before it receives the last response. It returns
// false if ctx is done first.
func (s *simulation) awaitWrites(ctx context.Context, n int) bool {
	for want := s.getCount(controllerWrite) + n; ; {
		changed := s.server.nextChange("")
		if s.getCount(controllerWrite) >= want {
			return true
		}

		select {
		case <-ctx.Done():
			return false
		case <-changed:
		}
	}
}

func (s *simulation) recordCrash() {
	s.count("crash")
	s.tracef("%s crashes", actorController)
	s.checker.onCrash()
}

// runProcess runs the controller binary's clients, informers, controllers and progress server until ctx is done. It omits
// leader election and everything that needs a socket.
func (s *simulation) runProcess(ctx context.Context, random *rand.Rand) {
	n := &network{sim: s, seed: random.Uint64(), crashed: ctx.Done(), draws: map[string]uint64{}}
	o := app.NewOptions()
	o.SnapshotSyncs = workers
	o.JobSetSyncs = workers
	o.LifecycleSyncs = workers
	o.Progress.Interval = reportInterval
	// The network uses the user agent to distinguish concurrent requests.
	newConfig := func(userAgent string) *rest.Config {
		return &rest.Config{
			Host:      "http://model",
			Transport: n,
			UserAgent: userAgent,
			QPS:       o.KubeAPIQPS,
			Burst:     int(o.KubeAPIBurst),
		}
	}
	config, informers, err := app.NewControllerConfig(ctx, o, newConfig(actorController), newConfig("events"), metrics.New())
	must(err)

	var wg sync.WaitGroup
	defer wg.Wait()
	var endpoint *app.ProgressEndpoint
	if s.reporting {
		server, err := app.NewProgressServer(o, newConfig(actorProgress), informers, metrics.NewProgressServer())
		must(err)
		s.progressServer.Store(server)
		defer s.progressServer.Store(nil)
		wg.Go(func() { server.Run(ctx, workers) })
		endpoint = &app.ProgressEndpoint{URL: "https://progress", CA: staticCA{}, Transport: progressService{sim: s}}
	}
	runControllers, err := app.NewControllers(config, informers, o, endpoint)
	must(err)

	wg.Go(func() { informers.Run(ctx) })
	// Run the controllers even after a crash, so that their work queues shut down. They cannot send requests.
	cache.WaitForCacheSync(ctx.Done(), informers.HasSynced)
	s.tracef("%s starts its workers", actorController)
	runControllers(ctx)
}

// staticCA is a CA that has always existed and never changes.
type staticCA struct{}

func (staticCA) CABundle() string                 { return "bundle" }
func (staticCA) CABundleChanged() <-chan struct{} { return nil }
func (staticCA) CACreationTime() time.Time        { return time.Time{} }
