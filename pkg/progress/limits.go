package progress

import (
	"sync"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/utils/lru"
)

// buckets are the rate limits of many, those asked for last remembered. One that is
// forgotten begins anew with its whole burst.
type buckets struct {
	rate  rate.Limit
	burst int

	mu  sync.Mutex
	all *lru.Cache
}

func newBuckets(perSecond float64, burst, most int) *buckets {
	return &buckets{rate: rate.Limit(perSecond), burst: burst, all: lru.New(most)}
}

func (b *buckets) of(key string) *rate.Limiter {
	b.mu.Lock()
	defer b.mu.Unlock()
	if limiter, found := b.all.Get(key); found {
		return limiter.(*rate.Limiter)
	}
	limiter := rate.NewLimiter(b.rate, b.burst)
	b.all.Add(key, limiter)
	return limiter
}

// take counts one more and returns 0, or says how long to wait and counts nothing.
func (b *buckets) take(key string, now time.Time) time.Duration {
	reservation := b.of(key).ReserveN(now, 1)
	wait := reservation.DelayFrom(now)
	if wait > 0 {
		reservation.CancelAt(now)
	}
	return wait
}

// retryAfter says how long to wait for one more, without counting it.
func (b *buckets) retryAfter(key string, now time.Time) time.Duration {
	missing := 1 - b.of(key).TokensAt(now)
	if missing <= 0 {
		return 0
	}
	return time.Duration(missing / float64(b.rate) * float64(time.Second))
}
