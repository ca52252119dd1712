package runtimesnapshot

import (
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/lru"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/util/untrusted"
)

// maxCacheBytes limits the estimated memory usage of a Cache.
const maxCacheBytes = 16 << 20

// Cache is an LRU cache for encoding and decoding snapshots. TrainJobs that share a runtime have identical
// snapshots, and YAML conversion is more expensive than rendering. It is safe for
// concurrent use.
type Cache struct {
	// cache maps a snapshot's text to its *Runtime, and a jsonKey to the snapshot's text.
	cache *lru.Cache

	mu    sync.Mutex // Held while adding or evicting entries.
	bytes int
}

// jsonKey is the JSON encoding of a runtime, used as a cache key.
type jsonKey string

type cacheEntry struct {
	value any
	bytes int
}

// NewCache returns an empty Cache.
func NewCache() *Cache {
	c := &Cache{}
	c.cache = lru.NewWithEvictionFunc(0, func(_ lru.Key, entry any) { c.bytes -= entry.(cacheEntry).bytes })
	return c
}

// Encode is like the package-level Encode, but caches the result.
func (c *Cache) Encode(job *trainer.TrainJob, runtime *Runtime) (*corev1.ConfigMap, error) {
	return encode(job, runtime, func(data []byte) ([]byte, error) {
		key := jsonKey(data)
		if entry, found := c.cache.Get(key); found {
			return entry.(cacheEntry).value.([]byte), nil
		}

		text, err := toYAML(data)
		if err == nil {
			c.add(key, text, len(key)+cap(text))
		}
		return text, err
	})
}

// Decode is like the package-level Decode, but its result is shared and must not be modified.
func (c *Cache) Decode(cm *corev1.ConfigMap) (*Runtime, error) {
	text := cm.Data[DataKey]
	if entry, found := c.cache.Get(text); found {
		return entry.(cacheEntry).value.(*Runtime), nil
	}

	runtime, err := Decode(cm)
	if err == nil {
		c.add(text, runtime, len(text)+untrusted.Size(runtime))
	}

	return runtime, err
}

func (c *Cache) add(key, value any, size int) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.cache.Remove(key) // Another worker may have added it concurrently.
	c.cache.Add(key, cacheEntry{value: value, bytes: size})
	c.bytes += size

	for c.bytes > maxCacheBytes {
		c.cache.RemoveOldest()
	}
}
