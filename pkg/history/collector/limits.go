package collector

import (
	"sync"
	"time"

	"golang.org/x/time/rate"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/trainjob/controller/pkg/history/metrics"
)

const (
	// maxObjectBytes is the maximum untrusted.Size of a trimmed object.
	maxObjectBytes = 256 << 10
	// exemptBytesPerObject is the number of bytes per object that do not count against the
	// namespace limit. Typical objects are smaller than this, so a namespace does not lose history
	// just because it has many TrainJobs.
	exemptBytesPerObject = 8 << 10
	// maxNamespaceBytes limits the total size of a namespace's objects, not counting the first
	// exemptBytesPerObject of each.
	maxNamespaceBytes = 32 << 20
	// maxUnownedBytes is the per-namespace size limit for snapshots whose owner was not in the
	// cache when they were observed. exemptBytesPerObject does not apply, because a tenant can
	// forge any number of owner references.
	maxUnownedBytes = 16 << 20
	// maskBytesPerSecond and maskBurstBytes configure the per-namespace rate limit for masking
	// secrets, which blocks the informer for about 0.4 seconds per MiB.
	maskBytesPerSecond = 128 << 10
	maskBurstBytes     = 4 << 20
)

// memoryBudget limits the memory used by large objects in each namespace, and rate limits secret
// masking for their updates. It is safe for concurrent use.
type memoryBudget struct {
	exempt int // bytes per object
	limit  int // bytes per namespace

	mu       sync.Mutex
	used     map[string]int           // bytes by namespace
	limiters map[string]*rate.Limiter // by namespace
	usages   map[types.UID]*objectUsage
}

type objectUsage struct {
	namespace string
	bytes     int
	version   string    // resourceVersion of the object when its secrets were last masked
	deletedAt time.Time // zero while the object exists
}

func newMemoryBudget(exempt, limit int) *memoryBudget {
	return &memoryBudget{
		exempt:   exempt,
		limit:    limit,
		used:     map[string]int{},
		limiters: map[string]*rate.Limiter{},
		usages:   map[types.UID]*objectUsage{},
	}
}

// admit reports whether an object of the given size in bytes fits in the namespace budget, and if
// so, records the usage.
func (b *memoryBudget) admit(object metav1.Object, size int) bool {
	namespace := object.GetNamespace()
	if size > maxObjectBytes {
		metrics.Dropped.WithLabelValues(namespace, metrics.ReasonTooLarge).Inc()
		return false
	}

	b.mu.Lock()
	defer b.mu.Unlock()

	c := b.usages[object.GetUID()]
	if c == nil {
		c = &objectUsage{namespace: namespace, version: object.GetResourceVersion()}
	}

	// The recorded usage never decreases, because a buffer may still hold an earlier, larger
	// version of the object.
	extra := size - b.exempt - c.bytes
	if extra <= 0 {
		return true
	}
	if b.used[namespace]+extra > b.limit {
		metrics.Dropped.WithLabelValues(namespace, metrics.ReasonMemoryLimit).Inc()
		return false
	}

	c.bytes += extra
	b.used[namespace] += extra
	b.usages[object.GetUID()] = c

	return true
}

// allowMasking reports whether an admitted object of the given size in bytes can be masked now. New
// objects are not rate limited, because they are already bounded by the memory limit. The most
// recently masked version is also exempt, because the informer transforms it again on a relist.
func (b *memoryBudget) allowMasking(object metav1.Object, size int, now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()

	c := b.usages[object.GetUID()]
	if c == nil || size <= exemptBytesPerObject || c.version == object.GetResourceVersion() {
		return true
	}

	if b.limiters[c.namespace] == nil {
		b.limiters[c.namespace] = rate.NewLimiter(maskBytesPerSecond, maskBurstBytes)
	}

	if !b.limiters[c.namespace].AllowN(now, size-exemptBytesPerObject) {
		metrics.Dropped.WithLabelValues(c.namespace, metrics.ReasonRateLimit).Inc()
		return false
	}

	c.version = object.GetResourceVersion()
	return true
}

func (b *memoryBudget) markDeleted(uid types.UID, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if c := b.usages[uid]; c != nil {
		c.deletedAt = now
	}
}

// release frees the budget used by objects deleted more than ownerGracePeriod ago. It must be
// called after a successful write, to ensure that no deferred lookup or pending change still
// references the objects.
func (b *memoryBudget) release(now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()

	for uid, c := range b.usages {
		if c.deletedAt.IsZero() || now.Sub(c.deletedAt) <= ownerGracePeriod {
			continue
		}

		delete(b.usages, uid)
		b.used[c.namespace] -= c.bytes
		if b.used[c.namespace] == 0 {
			delete(b.used, c.namespace)
			delete(b.limiters, c.namespace)
		}
	}
}
