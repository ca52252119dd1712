package snapshot

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/time/rate"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/discovery/cached/memory"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/restmapper"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/util/textutil"
)

const (
	// labelAggregate is the label that aggregates a ClusterRole into this controller's ClusterRole.
	labelAggregate = "trainer.kubeflow.org/aggregate-to-trainjob-controller"
	// rediscoveryInterval is the minimum interval between discovery requests for a missing kind. It
	// is shared by all TrainJobs.
	rediscoveryInterval = 10 * time.Second
	// readTimeout limits how long an unresponsive aggregated API server can block a worker.
	readTimeout = 10 * time.Second
)

// externalRuntimes reads external runtimes using discovery and the dynamic client. They are not
// watched, so a TrainJob is requeued with backoff until its runtime exists.
type externalRuntimes struct {
	kinds  sets.Set[schema.GroupKind]
	client dynamic.Interface

	// mapperLock serializes all use of mapper. If a lookup misses during another worker's reset, the
	// mapper resets itself again, regardless of rediscover.
	mapperLock sync.Mutex
	mapper     *restmapper.DeferredDiscoveryRESTMapper
	rediscover rate.Sometimes
}

func newExternalRuntimes(config controller.Config, kinds sets.Set[schema.GroupKind]) *externalRuntimes {
	cached := memory.NewMemCacheClientWithContext(discovery.ToDiscoveryInterfaceWithContext(config.KubeClient.Discovery()))
	return &externalRuntimes{
		kinds:      kinds,
		client:     config.DynamicClient,
		mapper:     restmapper.NewDeferredDiscoveryRESTMapperWithContext(cached),
		rediscover: rate.Sometimes{Interval: rediscoveryInterval},
	}
}

// get fetches the TrainJob's runtime using the preferred API version.
func (r *externalRuntimes) get(ctx context.Context, job *trainer.TrainJob) (*unstructured.Unstructured, error) {
	kind := trainjob.RuntimeKind(job)
	name := describeRuntime(job)
	if !r.kinds.Has(kind) {
		if job.Status.RuntimeSnapshot != nil || trainjob.IsDelegated(job) {
			// The kind was previously supported, and its controller may still be running the TrainJob.
			return nil, trainjob.Errorf(trainer.ReasonWaitingForRuntime,
				"Cannot recreate the snapshot of %s because its kind is no longer in --external-runtime-kinds.", name)
		}
		return nil, trainjob.Errorf(trainer.ReasonTrainingRuntimeNotSupported,
			"spec.runtimeRef: %s has an unsupported kind. Create a new TrainJob with a supported kind (%s), "+
				"or ask an administrator to add the kind to --external-runtime-kinds first.", name, trainjob.SupportedKinds(r.kinds))
	}

	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()

	var runtime *unstructured.Unstructured
	mapping, err := r.restMapping(ctx, kind)
	if meta.IsNoMatchError(err) {
		r.resetMapper(ctx)
		mapping, err = r.restMapping(ctx, kind)
	}

	if err == nil {
		namespace := ""
		if mapping.Scope.Name() == meta.RESTScopeNameNamespace {
			namespace = job.Namespace
			name += fmt.Sprintf(" in namespace %q", namespace)
		}
		runtime, err = r.client.Resource(mapping.Resource).Namespace(namespace).Get(ctx, job.Spec.RuntimeRef.Name, metav1.GetOptions{})
	}

	switch {
	case err == nil:
		return runtime, nil
	case meta.IsNoMatchError(err) || controller.KindNotServed(err):
		r.resetMapper(ctx)
		return nil, trainjob.Errorf(trainer.ReasonWaitingForRuntime,
			"Cannot get %s because the API server does not serve the kind. "+
				"The TrainJob will start within a minute after the CRD is installed.", describeRuntime(job))
	case apierrors.IsNotFound(err):
		return nil, trainjob.Errorf(trainer.ReasonWaitingForRuntime,
			"%s not found. The TrainJob will start within a minute after the runtime is created.", name)
	case apierrors.IsForbidden(err):
		return nil, trainjob.Errorf(trainer.ReasonWaitingForRuntime,
			`The controller does not have permission to get %s: %v. Add the permission to a ClusterRole labeled %s: "true".`,
			name, err, labelAggregate)
	case controller.Classify(err) == controller.Permanent:
		return nil, trainjob.Errorf(trainer.ReasonWaitingForRuntime, "Failed to get %s: %s", name, textutil.TruncateMiddle(err.Error()))
	}

	return nil, fmt.Errorf("failed to get %s: %w", name, err)
}

// restMapping returns the preferred version and the scope of a kind. It runs discovery if the cache is empty.
func (r *externalRuntimes) restMapping(ctx context.Context, kind schema.GroupKind) (*meta.RESTMapping, error) {
	r.mapperLock.Lock()
	defer r.mapperLock.Unlock()
	return r.mapper.RESTMappingWithContext(ctx, kind)
}

// resetMapper empties the discovery cache, at most once per rediscoveryInterval.
func (r *externalRuntimes) resetMapper(ctx context.Context) {
	r.mapperLock.Lock()
	defer r.mapperLock.Unlock()
	r.rediscover.Do(func() { r.mapper.ResetWithContext(ctx) })
}
