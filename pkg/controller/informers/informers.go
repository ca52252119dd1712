// Package informers creates the shared informers that the controllers read, and defines the
// transforms that trim each cached object to the fields that are used.
package informers

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
	jobsetclientset "sigs.k8s.io/jobset/client-go/clientset/versioned"
	jobsetinformers "sigs.k8s.io/jobset/client-go/informers/externalversions/jobset/v1alpha2"
	jobsetlisters "sigs.k8s.io/jobset/client-go/listers/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerclientset "github.com/trainjob/controller/generated/clientset/versioned"
	trainerinformers "github.com/trainjob/controller/generated/informers/externalversions/trainer/v1alpha1"
	trainerlisters "github.com/trainjob/controller/generated/listers/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

// Informers holds the shared informers. Periodic resync is disabled.
type Informers struct {
	// Namespace is the watched namespace, or "" for all.
	Namespace string

	// TrainJobs caches all TrainJobs, trimmed by TrimTrainJob.
	TrainJobs               trainerinformers.TrainJobInformer
	TrainingRuntimes        trainerinformers.TrainingRuntimeInformer
	ClusterTrainingRuntimes trainerinformers.ClusterTrainingRuntimeInformer
	// JobSets caches all JobSets, trimmed by TrimJobSet.
	JobSets jobsetinformers.JobSetInformer
	// ConfigMaps caches only ConfigMaps labeled with trainer.LabelTrainJobName.
	ConfigMaps cache.SharedIndexInformer
	// Jobs and Pods cache only objects with the JobSet name label, as *podinfo.Job and *podinfo.Pod.
	Jobs cache.SharedIndexInformer
	Pods cache.SharedIndexInformer
	// Events holds one *podinfo.Event informer per involved object kind.
	Events map[string]cache.SharedIndexInformer

	byResource map[string]cache.SharedIndexInformer
}

// eventSelectors holds the Event field selector for each involved object kind. The selectors match failures that
// Kubernetes and JobSet report only as Events.
var eventSelectors = map[string]string{
	"JobSet": "involvedObject.kind=JobSet,type=Warning",
	"Job":    "involvedObject.kind=Job,reason=FailedCreate",
	// The excluded reasons are the most frequent warnings in a cluster, and repeat what the pod's status reports.
	"Pod": "involvedObject.kind=Pod,type=Warning,reason!=FailedScheduling,reason!=Failed,reason!=BackOff,reason!=Unhealthy",
}

// Index names. All index keys have the format "<namespace>/<value>".
const (
	byJobSet    = "jobSet"
	byObjectUID = "objectUID"
)

// New creates the informers for a namespace, or for all namespaces if it is empty.
func New(
	kube kubernetes.Interface,
	trainerClient trainerclientset.Interface,
	jobSetClient jobsetclientset.Interface,
	namespace string,
) (*Informers, error) {
	i := &Informers{Namespace: namespace, Events: map[string]cache.SharedIndexInformer{}, byResource: map[string]cache.SharedIndexInformer{}}
	core, batch, api, sets := kube.CoreV1(), kube.BatchV1(), trainerClient.TrainerV1alpha1(), jobSetClient.JobsetV1alpha2()

	i.TrainJobs = withLister(trainerlisters.NewTrainJobLister, add(i, api.TrainJobs(namespace), TrimTrainJob,
		Source{Group: api, Resource: "trainjobs", Namespace: namespace}))
	i.TrainingRuntimes = withLister(trainerlisters.NewTrainingRuntimeLister, add(i, api.TrainingRuntimes(namespace),
		Strip[*trainer.TrainingRuntime], Source{Group: api, Resource: "trainingruntimes", Namespace: namespace}))
	i.ClusterTrainingRuntimes = withLister(trainerlisters.NewClusterTrainingRuntimeLister,
		add(i, api.ClusterTrainingRuntimes(), Strip[*trainer.ClusterTrainingRuntime], Source{Group: api, Resource: "clustertrainingruntimes"}))
	i.JobSets = withLister(jobsetlisters.NewJobSetLister, add(i, sets.JobSets(namespace), TrimJobSet,
		Source{Group: sets, Resource: "jobsets", Namespace: namespace}))
	i.ConfigMaps = add(i, core.ConfigMaps(namespace), trimConfigMap,
		Source{Group: core, Resource: "configmaps", Namespace: namespace, LabelSelector: trainer.LabelTrainJobName})
	i.Jobs = add(i, batch.Jobs(namespace), podinfo.FromJob,
		Source{Group: batch, Resource: "jobs", Namespace: namespace, LabelSelector: jobset.JobSetNameKey})
	i.Pods = add(i, core.Pods(namespace), podinfo.FromPod,
		Source{Group: core, Resource: "pods", Namespace: namespace, LabelSelector: jobset.JobSetNameKey})
	errs := []error{
		i.Jobs.AddIndexers(newIndexers(byJobSet, func(job *podinfo.Job) string { return job.JobSetName })),
		i.Pods.AddIndexers(newIndexers(byJobSet, func(pod *podinfo.Pod) string { return pod.JobSetName })),
	}
	for kind, selector := range eventSelectors {
		events := NewInformer(core.Events(namespace), Source{
			Group: core, Resource: "events", Example: &corev1.Event{}, Namespace: namespace, FieldSelector: selector,
		}, Transform(podinfo.FromEvent))
		i.Events[kind], i.byResource[kind+" events"] = events, events
		errs = append(errs, events.AddIndexers(newIndexers(byObjectUID, func(event *podinfo.Event) string { return string(event.ObjectUID) })))
	}
	return i, errors.Join(errs...)
}

// add creates the informer for a resource of type T. It sets the source's Example.
func add[L runtime.Object, T, Out any](i *Informers, client TypedClient[L], transform func(*T) Out, source Source) cache.SharedIndexInformer {
	source.Example = any(new(T)).(runtime.Object)
	i.byResource[source.Resource] = NewInformer(client, source, Transform(transform))
	return i.byResource[source.Resource]
}

// typedInformer implements the generated interface, such as TrainJobInformer, that has the lister type L.
type typedInformer[L any] struct {
	informer cache.SharedIndexInformer
	lister   L
}

func withLister[L any](newLister func(cache.Indexer) L, informer cache.SharedIndexInformer) typedInformer[L] {
	return typedInformer[L]{informer: informer, lister: newLister(informer.GetIndexer())}
}

func (t typedInformer[L]) Informer() cache.SharedIndexInformer { return t.informer }
func (t typedInformer[L]) Lister() L                           { return t.lister }

// Run runs all informers until ctx is done.
func (i *Informers) Run(ctx context.Context) {
	var wg sync.WaitGroup
	for _, informer := range i.byResource {
		wg.Go(func() { informer.RunWithContext(ctx) })
	}
	wg.Wait()
}

// UnsyncedResources returns the sorted names of the resources whose informers have not synced.
func (i *Informers) UnsyncedResources() []string {
	var resources []string
	for resource, informer := range i.byResource {
		if !informer.HasSynced() {
			resources = append(resources, resource)
		}
	}
	slices.Sort(resources)
	return resources
}

// HasSynced reports whether all informers have synced.
func (i *Informers) HasSynced() bool { return len(i.UnsyncedResources()) == 0 }

// TrainJob returns the cached TrainJob, or nil if it does not exist or is managed by another
// controller.
func (i *Informers) TrainJob(key cache.ObjectName) *trainer.TrainJob {
	if job := Get[trainer.TrainJob](i.TrainJobs.Informer(), key); job != nil && trainjob.IsManaged(job) {
		return job
	}
	return nil
}

// JobSet returns the cached JobSet regardless of its owner, or nil if it is not found.
func (i *Informers) JobSet(key cache.ObjectName) *jobset.JobSet {
	return Get[jobset.JobSet](i.JobSets.Informer(), key)
}

// ConfigMap returns the cached ConfigMap regardless of its owner, or nil if it is not found.
func (i *Informers) ConfigMap(namespace, name string) *corev1.ConfigMap {
	return Get[corev1.ConfigMap](i.ConfigMaps, cache.NewObjectName(namespace, name))
}

// Snapshot returns the cached runtime snapshot that a TrainJob controls, or nil.
func (i *Informers) Snapshot(job *trainer.TrainJob) *corev1.ConfigMap {
	cm := i.ConfigMap(job.Namespace, runtimesnapshot.Name(job.Name))
	if cm == nil || trainjob.GetOwnership(job, cm) != trainjob.Owned {
		return nil
	}

	return cm
}

// TrainJobForPod returns the TrainJob that controls a pod's JobSet, or nil.
func (i *Informers) TrainJobForPod(pod *podinfo.Pod) *trainer.TrainJob {
	key := cache.NewObjectName(pod.Namespace, pod.JobSetName)
	job, js := i.TrainJob(key), i.JobSet(key)
	if job == nil || js == nil || js.UID != pod.JobSetUID || trainjob.GetOwnership(job, js) != trainjob.Owned {
		return nil
	}
	return job
}

// Children returns the Jobs, pods and Events of the TrainJob's JobSet. If js is nil, it returns
// only the remaining Jobs and pods of a deleted JobSet with the same name as the TrainJob.
func (i *Informers) Children(job *trainer.TrainJob, js *jobset.JobSet) podinfo.Children {
	children := podinfo.Children{Events: map[types.UID]*podinfo.Event{}}
	addEvent := func(kind string, uid types.UID) {
		if event := i.latestEvent(kind, job.Namespace, uid); event != nil {
			children.Events[uid] = event
		}
	}
	var foreignUID types.UID
	if other := i.JobSet(cache.MetaObjectToName(job)); other != nil && trainjob.GetOwnership(job, other) != trainjob.Owned {
		foreignUID = other.UID
	}
	pods := byIndex[podinfo.Pod](i.Pods, byJobSet, job.Namespace, job.Name)
	jobs := byIndex[podinfo.Job](i.Jobs, byJobSet, job.Namespace, job.Name)
	if js == nil {
		children.Pods = slices.DeleteFunc(pods, func(pod *podinfo.Pod) bool { return pod.JobSetUID == foreignUID })
		children.OldJobs = slices.DeleteFunc(jobs, func(job *podinfo.Job) bool { return job.JobSetUID == foreignUID || job.JobSetUID == "" })
		return children
	}
	for _, pod := range pods {
		if pod.JobSetUID != js.UID {
			children.HasOldPods = children.HasOldPods || !pod.Terminated
			continue
		}
		children.Pods = append(children.Pods, pod)
		if pod.Preparing {
			addEvent("Pod", pod.UID)
		}
	}
	for _, child := range jobs {
		if child.JobSetUID == js.UID {
			children.Jobs = append(children.Jobs, child)
			addEvent("Job", child.UID)
		}
	}
	addEvent("JobSet", js.UID)
	return children
}

// latestEvent returns the latest Event that explains why an object is blocked, or nil.
func (i *Informers) latestEvent(kind, namespace string, uid types.UID) *podinfo.Event {
	events := byIndex[podinfo.Event](i.Events[kind], byObjectUID, namespace, string(uid))
	if len(events) == 0 {
		return nil
	}
	return slices.MaxFunc(events, func(a, b *podinfo.Event) int { return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Name, b.Name)) })
}

// Get returns an object from an informer's cache, or nil.
func Get[T any](informer cache.SharedIndexInformer, key cache.ObjectName) *T {
	obj, _, _ := informer.GetStore().GetByKey(key.String()) // An in-memory store returns no errors.
	typed, _ := obj.(*T)
	return typed
}

// newIndexers returns an indexer keyed by namespace and the given value. Empty values are omitted.
func newIndexers[T cache.Object](name string, value func(T) string) cache.Indexers {
	return cache.TypedIndexersToIndexers(cache.TypedIndexers[T]{name: func(obj T) ([]string, error) {
		if v := value(obj); v != "" {
			return []string{obj.GetNamespace() + "/" + v}, nil
		}
		return nil, nil
	}})
}

func byIndex[T any](informer cache.SharedIndexInformer, name, namespace, value string) []*T {
	objs, _ := informer.GetIndexer().ByIndex(name, namespace+"/"+value) // This fails only for an unknown index.
	typed := make([]*T, len(objs))
	for n, obj := range objs {
		typed[n] = obj.(*T)
	}
	return typed
}

// OnChange calls handle for each cached object, and then for each added, updated and deleted
// object. For a deleted object, handle receives the last known state.
//
// Controllers register their handlers when they start running, so that the work queues of a
// standby replica stay empty.
func OnChange[T cache.Object](ctx context.Context, informer cache.SharedIndexInformer, handle func(T)) {
	AddHandler(ctx, informer, cache.TypedResourceEventHandlerFuncs[T]{
		AddFunc:    handle,
		UpdateFunc: func(_, obj T) { handle(obj) },
		DeleteFunc: func(deleted cache.DeletedObject[T]) {
			var unknown T
			if deleted.OptionalObj != unknown {
				handle(deleted.OptionalObj)
			}
		},
	})
}

// AddHandler registers an event handler. Registration fails only if the informer has been stopped at
// shutdown, so the error is just logged.
func AddHandler[T cache.Object](ctx context.Context, informer cache.SharedIndexInformer, handler cache.TypedResourceEventHandler[T]) {
	if _, err := cache.NewTypedSharedIndexInformer[T](informer).AddTypedEventHandler(handler); err != nil {
		klog.FromContext(ctx).Error(err, "Failed to add event handler")
	}
}
