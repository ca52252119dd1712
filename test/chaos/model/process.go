package model

import (
	"context"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	batchclient "k8s.io/client-go/kubernetes/typed/batch/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"
	jobsetversioned "sigs.k8s.io/jobset/client-go/clientset/versioned"
	jobsetinformers "sigs.k8s.io/jobset/client-go/informers/externalversions"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/generated/clientset/versioned"
	trainerinformers "github.com/trainjob/controller/generated/informers/externalversions"
	"github.com/trainjob/controller/pkg/controller/jobset"
	"github.com/trainjob/controller/pkg/controller/lifecycle"
	"github.com/trainjob/controller/pkg/controller/snapshot"
	"github.com/trainjob/controller/pkg/informer"
	"github.com/trainjob/controller/pkg/metrics"
	"github.com/trainjob/controller/pkg/trainjob"
)

// silent takes Events that are recorded for people.
type silent struct{}

func (silent) Event(runtime.Object, string, string, string)                                      {}
func (silent) Eventf(runtime.Object, string, string, string, ...any)                             {}
func (silent) AnnotatedEventf(runtime.Object, map[string]string, string, string, string, ...any) {}

// keepController runs the controller, which dies now and then while there is trouble.
func (w *world) keepController(ctx context.Context) {
	chance := w.chance(3)
	for life := uint64(0); ctx.Err() == nil; life++ {
		l := &link{
			server: w.server, seed: w.seed*1000 + life, died: make(chan struct{}), times: map[string]int{}, again: map[string]time.Time{}, faults: map[string]int{},
			failing: func() int {
				if w.past() > troubled {
					return 0
				}
				return 12
			},
			delivered: w.promises.delivered,
		}
		lifetime := time.Duration(chance.IntN(45_000)+200) * time.Millisecond
		if w.past()+lifetime > troubled {
			lifetime = troubled + calm + time.Hour
		}
		alive, die := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() { runController(alive, l) })
		wait(alive, lifetime)
		l.dead.Store(true)
		close(l.died)
		die()
		running.Wait()
		w.mu.Lock()
		l.mu.Lock() // its watches may still be ending
		for kind, n := range l.faults {
			w.faults[kind] += n
		}
		l.mu.Unlock()
		if ctx.Err() == nil {
			w.deaths++
		}
		w.mu.Unlock()
		w.promises.restarted()
		wait(ctx, time.Duration(chance.IntN(3000))*time.Millisecond)
	}
}

// coreClients are the groups of Kubernetes that the controllers use. The others are not
// built, which would happen at every start.
type coreClients struct {
	kubernetes.Interface
	core  corev1client.CoreV1Interface
	batch batchclient.BatchV1Interface
}

func (c coreClients) CoreV1() corev1client.CoreV1Interface  { return c.core }
func (c coreClients) BatchV1() batchclient.BatchV1Interface { return c.batch }

// clients of one part of the program.
func (l *link) clients(agent string) (kubernetes.Interface, versioned.Interface, jobsetversioned.Interface, dynamic.Interface) {
	config := &rest.Config{
		Host: "http://model", Transport: l, QPS: -1, UserAgent: agent,
		ContentConfig: rest.ContentConfig{ContentType: runtime.ContentTypeJSON, AcceptContentTypes: runtime.ContentTypeJSON},
	}
	core := coreClients{core: corev1client.NewForConfigOrDie(config), batch: batchclient.NewForConfigOrDie(config)}
	return core, versioned.NewForConfigOrDie(config), jobsetversioned.NewForConfigOrDie(config), dynamic.NewForConfigOrDie(config)
}

// runController builds the controllers as the program does, and runs them until ctx ends.
func runController(ctx context.Context, l *link) {
	core, own, sets, _ := l.clients("informers")
	now := clock.RealClock{}
	api := trainerinformers.NewSharedInformerFactory(own, 0).Trainer().V1alpha1()
	jobSets := jobsetinformers.NewSharedInformerFactory(sets, 0).Jobset().V1alpha2().JobSets()
	snapshots, err := informer.ConfigMaps(core, now, "", trainer.LabelTrainJobName, trainjob.Kind)
	must(err)
	informers := []cache.SharedIndexInformer{api.TrainJobs().Informer(), api.TrainingRuntimes().Informer(), api.ClusterTrainingRuntimes().Informer()}
	for _, i := range informers {
		must(informer.Prepare(i, now, informer.Strip))
	}
	must(informer.Prepare(jobSets.Informer(), now, informer.Strip, informer.TrimJobSet(trainjob.Kind)))
	informers = append(informers, jobSets.Informer(), snapshots)

	m := metrics.New()
	core, own, _, gangs := l.clients("snapshot")
	taker, err := snapshot.New(snapshot.Config{
		TrainJobs: own.TrainerV1alpha1(), ConfigMaps: core.CoreV1(), Informers: api, Snapshots: snapshots, JobSets: jobSets.Lister(),
		OpaqueRuntimes: gangs, Recorder: silent{}, Clock: now, Metrics: m, DeadlineFrom: trainjob.FromCreation,
	})
	must(err)
	core, own, sets, gangs = l.clients("jobset")
	builder, err := jobset.New(jobset.Config{
		TrainJobs: own.TrainerV1alpha1(), JobSets: sets.JobsetV1alpha2(), Jobs: core.BatchV1(), ConfigMaps: core.CoreV1(), Secrets: core.CoreV1(), Gangs: gangs,
		Events: core.CoreV1(), Pods: core.CoreV1(), Services: core.CoreV1(), TrainJobInformer: api.TrainJobs(), JobSetInformer: jobSets, Snapshots: snapshots,
		Recorder: silent{}, Clock: now, Metrics: m, DeadlineFrom: trainjob.FromCreation,
	})
	must(err)
	_, own, sets, _ = l.clients("lifecycle")
	timers, err := lifecycle.New(lifecycle.Config{
		Client: own.TrainerV1alpha1(), Jobs: api.TrainJobs(), JobSets: sets.JobsetV1alpha2(), Recorder: silent{}, Clock: now, Metrics: m, DeadlineFrom: trainjob.FromCreation,
	})
	must(err)
	var running sync.WaitGroup
	defer running.Wait()
	var synced []cache.InformerSynced
	for _, i := range informers {
		running.Go(func() { i.RunWithContext(ctx) })
		synced = append(synced, i.HasSynced)
	}
	cache.WaitForCacheSync(ctx.Done(), synced...) // if it ends before, so do the controllers
	for _, c := range []interface{ Run(context.Context, int) }{taker, builder, timers} {
		running.Go(func() { c.Run(ctx, 4) })
	}
}

// must is for what cannot fail but by a mistake in the model.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
