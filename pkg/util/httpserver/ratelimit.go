package httpserver

import (
	"sync"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/utils/lru"
)

// maxLimiterKeys bounds the memory usage of a RateLimiter. Evicting a key resets its token bucket.
const maxLimiterKeys = 20_000

// RateLimiter keeps a token bucket for each recently used key. It is safe for concurrent use.
type RateLimiter struct {
	rate  rate.Limit
	burst int

	mu      sync.Mutex
	buckets *lru.Cache
}

// NewRateLimiter returns a RateLimiter whose buckets have a capacity of burst and refill at
// perSecond tokens per second.
func NewRateLimiter(perSecond rate.Limit, burst int) *RateLimiter {
	return &RateLimiter{rate: perSecond, burst: burst, buckets: lru.New(maxLimiterKeys)}
}

// Reserve consumes n tokens (n may be zero) and returns 0 if the key's bucket has at least one token.
// Otherwise it returns how long the caller must wait.
func (l *RateLimiter) Reserve(key string, now time.Time, n int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()

	bucket := l.bucket(key)
	if missing := 1 - bucket.TokensAt(now); missing > 0 {
		return time.Duration(missing / float64(l.rate) * float64(time.Second))
	}

	bucket.AllowN(now, n)
	return 0
}

// charge consumes a token even if the key's bucket is empty, which increases the wait time.
func (l *RateLimiter) charge(key string, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bucket(key).ReserveN(now, 1)
}

func (l *RateLimiter) bucket(key string) *rate.Limiter {
	value, found := l.buckets.Get(key)
	if !found {
		value = rate.NewLimiter(l.rate, l.burst)
		l.buckets.Add(key, value)
	}
	return value.(*rate.Limiter)
}
