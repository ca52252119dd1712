package delegating

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/trainjob/controller/pkg/history/auth"
)

func TestServiceAccountsShareReviewSlots(t *testing.T) {
	// The fake API server blocks the attacker's SubjectAccessReviews, so they never release their concurrency slots.
	blocked := make(chan struct{}, maxAuthorizations)
	apiServer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "attacker") {
			select {
			case blocked <- struct{}{}:
			default:
			}
			<-r.Context().Done()
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"apiVersion":"authorization.k8s.io/v1","kind":"SubjectAccessReview","status":{"allowed":true}}`)
	}))
	t.Cleanup(apiServer.Close)
	authorizer, err := New(t.Context(), &rest.Config{Host: apiServer.URL, QPS: -1}, FrontProxy{})
	if err != nil {
		t.Fatal(err)
	}
	var attackers sync.WaitGroup
	defer attackers.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for i := range maxAuthorizations {
		attackers.Go(func() {
			user := &auth.User{Name: fmt.Sprint("system:serviceaccount:attacker:sa-", i/auth.MaxConcurrentReviews)}
			_, _ = authorizer.CanGet(ctx, user, auth.TrainJobs, fmt.Sprint("namespace-", i))
		})
	}
	for range auth.MaxConcurrentReviews {
		<-blocked
	}
	time.Sleep(500 * time.Millisecond) // give the other requests time to acquire any free slots
	if n := authorizer.accessReviews.Len(); n != auth.MaxConcurrentReviews {
		t.Errorf("got %d concurrent SubjectAccessReviews for one namespace, want %d", n, auth.MaxConcurrentReviews)
	}
	victim := &auth.User{Name: "system:serviceaccount:victim:sa"}
	if allowed, err := authorizer.CanGet(ctx, victim, auth.TrainJobs, "victim"); !allowed || err != nil {
		t.Errorf("CanGet() = %t, %v for another namespace; want true", allowed, err)
	}
}
