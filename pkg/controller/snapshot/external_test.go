package snapshot

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/discovery/cached/memory"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/restmapper"

	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
)

// slowDiscoveryCache pauses wherever one worker can overtake another, and counts its invalidations.
type slowDiscoveryCache struct {
	discovery.CachedDiscoveryInterfaceWithContext
	invalidations int
}

func (c *slowDiscoveryCache) FreshWithContext(ctx context.Context) bool {
	time.Sleep(time.Millisecond)
	return c.CachedDiscoveryInterfaceWithContext.FreshWithContext(ctx)
}

func (c *slowDiscoveryCache) InvalidateWithContext(ctx context.Context) {
	c.invalidations++
	c.CachedDiscoveryInterfaceWithContext.InvalidateWithContext(ctx)
	time.Sleep(10 * time.Millisecond)
}

func TestConcurrentWorkersShareRediscovery(t *testing.T) {
	job := builders.TrainJob("a", builders.ExternalRuntime("gone.example.com", "GoneRuntime", "big"))
	client := fake.NewSimpleClientset()
	client.Resources = []*metav1.APIResourceList{{GroupVersion: "v1", APIResources: []metav1.APIResource{{Name: "pods", Kind: "Pod"}}}}
	cached := &slowDiscoveryCache{
		CachedDiscoveryInterfaceWithContext: memory.NewMemCacheClientWithContext(discovery.ToDiscoveryInterfaceWithContext(client.Discovery())),
	}
	external := newExternalRuntimes(controller.Config{KubeClient: client}, sets.New(trainjob.RuntimeKind(job)))
	external.mapper = restmapper.NewDeferredDiscoveryRESTMapperWithContext(cached)
	external.rediscover.Interval = time.Hour

	var workers sync.WaitGroup
	for range 8 {
		workers.Go(func() {
			if _, err := external.get(t.Context(), job); err == nil || !strings.Contains(err.Error(), "does not serve the kind") {
				t.Errorf("got error %v, want one about the missing kind", err)
			}
		})
	}
	workers.Wait()

	if cached.invalidations != 1 {
		t.Errorf("the discovery cache was invalidated %d times within one interval, want once", cached.invalidations)
	}
}
