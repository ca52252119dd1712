package bytecache

import (
	"sync"

	"k8s.io/utils/lru"
)

// Cache is an LRU cache bounded by bytes. It is safe for concurrent use.
type Cache[K comparable, V any] struct {
	limit   int
	entries *lru.Cache

	mu     sync.Mutex // held while entries are added or evicted
	weight int
}

type entry[V any] struct {
	value  V
	weight int
}

// New returns a cache that holds at most `limit` bytes.
func New[K comparable, V any](limit int) *Cache[K, V] {
	c := &Cache[K, V]{limit: limit}
	c.entries = lru.NewWithEvictionFunc(0, func(_ lru.Key, evicted any) { c.weight -= evicted.(entry[V]).weight })
	return c
}

// Get returns the value of a key, if it is cached.
func (c *Cache[K, V]) Get(key K) (V, bool) {
	cached, _ := c.entries.Get(key)
	e, found := cached.(entry[V])
	return e.value, found
}

// GetOrPut returns the cached value of a key, or else caches and returns the one given. A
// value of more than half the limit is not cached: one user's object must not evict all others.
func (c *Cache[K, V]) GetOrPut(key K, value V, weight int) V {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cached, found := c.Get(key); found {
		return cached
	}
	if weight > c.limit/2 {
		return value
	}
	c.entries.Add(key, entry[V]{value, weight})
	for c.weight += weight; c.weight > c.limit; {
		c.entries.RemoveOldest()
	}
	return value
}

// Weight is how many bytes are cached.
func (c *Cache[K, V]) Weight() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.weight
}
