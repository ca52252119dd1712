package model

import (
	"context"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	batchclient "k8s.io/client-go/kubernetes/typed/batch/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"
	jobsetclientset "sigs.k8s.io/jobset/client-go/clientset/versioned"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerclientset "github.com/trainjob/controller/generated/clientset/versioned"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/controller/informers"
	"github.com/trainjob/controller/pkg/controller/jobset"
	"github.com/trainjob/controller/pkg/controller/lifecycle"
	"github.com/trainjob/controller/pkg/controller/snapshot"
	"github.com/trainjob/controller/pkg/metrics"
	"github.com/trainjob/controller/pkg/progress"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
)

// workers is the number of workers per work queue.
const workers = 2

// runProcesses runs controller processes sequentially. Processes crash only during faultPeriod.
func (s *simulation) runProcesses(ctx context.Context, random *rand.Rand) {
	for {
		processCtx, crash := context.WithCancel(ctx)
		if uptime := 200*time.Millisecond + randomDuration(random, 45*time.Second); s.elapsed()+uptime < faultPeriod {
			time.AfterFunc(uptime, crash)
		}
		runProcess(processCtx, &network{sim: s, seed: random.Uint64(), crashed: processCtx.Done(), draws: map[string]uint64{}})
		crash()
		if ctx.Err() != nil {
			return
		}
		s.count("crash")
		s.tracef("%s crashes", actorController)
		s.checker.onCrash()
		sleep(ctx, randomDuration(random, pick(random, time.Second, 8*time.Second)))
	}
}

// runProcess sets up the controllers in the same way as the controller binary, and runs them until ctx is done.
func runProcess(ctx context.Context, n *network) {
	shared := controller.Config{
		Recorder:      eventRecorder{checker: n.sim.checker},
		Clock:         clock.RealClock{},
		Metrics:       metrics.New(),
		SnapshotCache: runtimesnapshot.NewCache(),
	}
	clients := withClients(shared, n, "informers")
	var err error
	shared.Informers, err = informers.New(clients.KubeClient, clients.TrainerClient, clients.JobSetClient, "")
	must(err)

	snapshotErrors := &controller.SnapshotErrors{}
	snapshotController, err := snapshot.NewController(withClients(shared, n, "snapshot"), nil, snapshotErrors)
	must(err)
	jobSetController := jobset.NewController(withClients(shared, n, "jobset"), snapshotErrors, nil)
	var recovery lifecycle.RecoveryOptions
	monitor := &progress.Monitor{URL: "https://progress", Clock: shared.Clock, Transport: progressService{sim: n.sim}}
	if n.sim.reporting {
		recovery.ProgressServerState = func() lifecycle.ProgressServerState {
			return lifecycle.ProgressServerState{AvailableSince: monitor.AvailableSince(), MaxReportDelay: reportInterval + progress.MaxWriteDelay}
		}
	}
	lifecycleController := lifecycle.NewController(withClients(shared, n, "lifecycle"), recovery)

	var wg sync.WaitGroup
	wg.Go(func() { shared.Informers.Run(ctx) })
	// Run the controllers even after a crash, so that their work queues shut down. They cannot send requests.
	cache.WaitForCacheSync(ctx.Done(), shared.Informers.HasSynced)
	wg.Go(func() { snapshotController.Run(ctx, workers) })
	wg.Go(func() { jobSetController.Run(ctx, workers) })
	wg.Go(func() { lifecycleController.Run(ctx, workers) })
	if n.sim.reporting && ctx.Err() == nil {
		wg.Go(func() { runProgressServer(ctx, shared, n) })
		wg.Go(func() { monitor.Run(ctx) })
	}
	wg.Wait()
}

// runProgressServer runs a progress server until ctx is done.
func runProgressServer(ctx context.Context, shared controller.Config, n *network) {
	server, err := progress.New(progress.Config{
		TokenReviews: tokenReviewer{},
		Pods:         metadata.NewForConfigOrDie(newRESTConfig(n, actorProgress)),
		JobSets:      shared.Informers.JobSets.Lister(),
		Jobs:         shared.Informers.TrainJobs,
		Client:       trainerclientset.NewForConfigOrDie(newRESTConfig(n, actorProgress)).TrainerV1alpha1(),
		Clock:        shared.Clock,
		Interval:     reportInterval,
	})
	must(err)
	n.sim.progressServer.Store(server)
	defer n.sim.progressServer.Store(nil)
	server.Run(ctx, workers)
}

// newRESTConfig returns a client config with the given user agent, which the network uses to
// distinguish concurrent requests.
func newRESTConfig(n *network, userAgent string) *rest.Config {
	return &rest.Config{
		Host:          "http://model",
		Transport:     n,
		QPS:           -1,
		UserAgent:     userAgent,
		ContentConfig: rest.ContentConfig{ContentType: runtime.ContentTypeJSON, AcceptContentTypes: runtime.ContentTypeJSON},
	}
}

// withClients returns a copy of config with clients that use the given user agent.
func withClients(config controller.Config, n *network, userAgent string) controller.Config {
	restConfig := newRESTConfig(n, userAgent)
	config.KubeClient = kubeClient{
		core:      corev1client.NewForConfigOrDie(restConfig),
		batch:     batchclient.NewForConfigOrDie(restConfig),
		discovery: discovery.NewDiscoveryClientForConfigOrDie(restConfig),
	}
	config.TrainerClient = trainerclientset.NewForConfigOrDie(restConfig)
	config.JobSetClient = jobsetclientset.NewForConfigOrDie(restConfig)
	config.DynamicClient = dynamic.NewForConfigOrDie(restConfig)
	return config
}

// kubeClient implements only the API groups that the controllers use. A full clientset is slow to create.
type kubeClient struct {
	kubernetes.Interface
	core      corev1client.CoreV1Interface
	batch     batchclient.BatchV1Interface
	discovery *discovery.DiscoveryClient
}

func (c kubeClient) CoreV1() corev1client.CoreV1Interface     { return c.core }
func (c kubeClient) BatchV1() batchclient.BatchV1Interface    { return c.batch }
func (c kubeClient) Discovery() discovery.DiscoveryInterfaces { return c.discovery }

// eventRecorder reports each Event to the checker as a request, without sending it.
type eventRecorder struct {
	record.EventRecorder
	checker *checker
}

func (r eventRecorder) Event(job runtime.Object, _, _, _ string) {
	r.checker.onRequest(http.MethodPost, key{resource: events, name: job.(*trainer.TrainJob).Name})
}
