package httpserver

import (
	"context"
	"errors"
	"math"
	"net/http"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// Limits enforced by ReviewLimiter.
const (
	// MaxReviews is the maximum number of concurrent reviews.
	MaxReviews = 32
	// MaxReviewsPerClient is the maximum number of concurrent reviews for one client.
	MaxReviewsPerClient = 8
	// MaxQueuedReviews is the maximum number of requests queued for a review slot. It prevents
	// queued requests from exhausting all connections after a restart, when the token cache is
	// empty.
	MaxQueuedReviews = 256
	// ReviewTimeout is the timeout for a single review. It excludes time spent queued, so that
	// reviews still succeed under overload.
	ReviewTimeout = 5 * time.Second
	// FailureBurst is the number of failed reviews after which a client is limited to one review
	// every five seconds.
	FailureBurst = 20

	failureRate  = 0.2
	queueTimeout = 2 * time.Second
)

// ErrOverloaded is returned when the review queue is full or a request times out in the queue.
var ErrOverloaded = errors.New("too many concurrent token reviews")

// ReviewLimiter limits the API requests, such as TokenReviews, that unauthenticated clients can
// trigger. Callers should bypass it for credentials that they have already verified. It is safe for
// concurrent use.
type ReviewLimiter struct {
	semaphore *Semaphore
	failures  *RateLimiter
}

// NewReviewLimiter returns a ReviewLimiter.
func NewReviewLimiter() *ReviewLimiter {
	return &ReviewLimiter{
		semaphore: NewSemaphore(MaxReviews, MaxReviewsPerClient, MaxQueuedReviews),
		failures:  NewRateLimiter(failureRate, FailureBurst),
	}
}

// Do calls review if the limits allow it. The callback reports whether the review counts toward the
// client's failure limit. The callback's context is not canceled when the client disconnects, so
// that the result can be cached.
//
// Do returns a TooManyRequests status error if the client has exceeded its failure limit, and
// ErrOverloaded if the queue is full or the request has waited for two seconds.
func (l *ReviewLimiter) Do(r *http.Request, review func(context.Context) (failed bool)) error {
	client := ClientIP(r)
	if err := l.checkFailures(client); err != nil {
		return err
	}

	queueCtx, cancel := context.WithTimeout(r.Context(), queueTimeout)
	defer cancel()

	release, ok := l.semaphore.Acquire(queueCtx, client)
	if !ok {
		return ErrOverloaded
	}
	defer release()

	// The client may have reached its limit while this request was waiting.
	if err := l.checkFailures(client); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), ReviewTimeout)
	defer cancel()

	if review(ctx) {
		l.failures.charge(client, time.Now())
	}

	return nil
}

func (l *ReviewLimiter) checkFailures(client string) error {
	if wait := l.failures.Reserve(client, time.Now(), 0); wait > 0 {
		return apierrors.NewTooManyRequests("too many invalid credentials from this address", int(math.Ceil(wait.Seconds())))
	}
	return nil
}
