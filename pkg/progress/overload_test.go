package progress

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	authenticationclient "k8s.io/client-go/kubernetes/typed/authentication/v1"

	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/util/httpserver"
	"github.com/trainjob/controller/test/util/builders"
)

// slowTokenReviewClient is a TokenReview client that takes one second per review.
type slowTokenReviewClient struct {
	authenticationclient.TokenReviewInterface
	started, canceled atomic.Int32
}

func (s *slowTokenReviewClient) Create(
	ctx context.Context, review *authenticationv1.TokenReview, options metav1.CreateOptions,
) (*authenticationv1.TokenReview, error) {
	s.started.Add(1)
	select {
	case <-time.After(time.Second):
		return s.TokenReviewInterface.Create(ctx, review, options)
	case <-ctx.Done():
		s.canceled.Add(1)
		return nil, ctx.Err()
	}
}

// TestTokenReviewOverload sends 200 requests per second with uncached tokens for five seconds, which exceeds
// the server's capacity of 32 TokenReviews per second.
func TestTokenReviewOverload(t *testing.T) {
	const requests = 1000
	job := builders.TrainJob("a")
	forged := func(_ *fixture, c claims, i int) claims {
		c.Forged, c.Serial = true, i
		return c
	}
	reissued := func(_ *fixture, c claims, i int) claims {
		c.Serial = i
		return c
	}
	const perClient = httpserver.FailureBurst + httpserver.MaxReviewsPerClient + 2
	for name, tc := range map[string]struct {
		token                  func(f *fixture, c claims, i int) claims
		addresses              int
		minReviews, maxReviews int32
		// wantServed is true if a new token from another pod should be accepted while the server is
		// overloaded.
		wantServed bool
	}{
		"forged tokens from one address":      {token: forged, addresses: 1, maxReviews: perClient, wantServed: true},
		"forged tokens from five addresses":   {token: forged, addresses: 5, maxReviews: 5 * perClient, wantServed: true},
		"forged tokens from many addresses":   {token: forged, addresses: requests, maxReviews: 8 * httpserver.MaxReviews},
		"reissued tokens from one address":    {token: reissued, addresses: 1, maxReviews: perClient, wantServed: true},
		"reissued tokens from many addresses": {token: reissued, addresses: requests, maxReviews: 8 * httpserver.MaxReviews},
		"new pods": {
			token:      func(f *fixture, _ claims, i int) claims { return f.addJobPod(job, fmt.Sprint("pod-", i)) },
			addresses:  requests,
			minReviews: 5 * httpserver.MaxReviews,
			maxReviews: 8 * httpserver.MaxReviews,
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(t *testing.T, f *fixture) {
				attacker, known, newPod := f.addJobPod(job, "a-0"), f.addJobPod(job, "a-1"), f.addJobPod(job, "a-2")
				f.report(job, known, 1)
				reviews := &slowTokenReviewClient{TokenReviewInterface: f.server.authenticator.TokenReviews}
				f.server.authenticator.TokenReviews = reviews
				var senders sync.WaitGroup
				var open atomic.Int32
				var maxOpen int32
				for i := range requests {
					request := httptest.NewRequest(http.MethodPost, trainjob.ProgressPath(job.Namespace, job.Name), strings.NewReader("{}"))
					request.RemoteAddr = fmt.Sprintf("[fd00::%d]:1", i%tc.addresses)
					request.Header.Set("Authorization", "Bearer "+tc.token(f, attacker, i).token())
					senders.Go(func() {
						open.Add(1)
						defer open.Add(-1)
						f.server.ServeHTTP(httptest.NewRecorder(), request)
					})
					f.advance(5 * time.Millisecond)
					maxOpen = max(maxOpen, open.Load())
					if i == requests/4 && tc.wantServed {
						f.report(job, newPod, 2)
						reviews.started.Add(-1)
					}
					if i == requests/2 {
						f.report(job, known, 3)
					}
				}
				senders.Wait()
				if got := reviews.started.Load(); got < tc.minReviews || got > tc.maxReviews || reviews.canceled.Load() > 0 {
					t.Errorf("got %d TokenReviews (%d canceled), want between %d and %d (0 canceled)",
						got, reviews.canceled.Load(), tc.minReviews, tc.maxReviews)
				}
				if want := int32(httpserver.MaxReviews + httpserver.MaxQueuedReviews); tc.addresses == requests && maxOpen > want {
					t.Errorf("got %d concurrent requests, want at most %d", maxOpen, want)
				}
				health := httptest.NewRecorder()
				f.server.ServeHTTP(health, httptest.NewRequest(http.MethodGet, healthPath, nil))
				if health.Code != http.StatusOK {
					t.Errorf("got health status %d, but an overload must not pause the deadlines of other TrainJobs", health.Code)
				}
			}, job)
		})
	}
}
