package delegating

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/client-go/rest"

	"github.com/trainjob/controller/pkg/history/auth"
)

func TestConcurrencyLimitPerNamespace(t *testing.T) {
	a, err := New(t.Context(), &rest.Config{Host: "127.0.0.1:1"}, FrontProxy{})
	if err != nil {
		t.Fatal(err)
	}
	// The attacker's SubjectAccessReviews block, so they keep counting against the concurrency limit.
	a.authorizer = authorizer.AuthorizerFunc(func(ctx context.Context, attributes authorizer.Attributes) (authorizer.Decision, string, error) {
		if strings.Contains(attributes.GetUser().GetName(), "attacker") {
			<-ctx.Done()
		}
		return authorizer.DecisionAllow, "", ctx.Err()
	})
	a.getNamespace = func(context.Context, string) (*corev1.Namespace, error) {
		return &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{UID: "1"}}, nil
	}
	synctest.Test(t, func(t *testing.T) {
		for i := range maxAuthorizations {
			go func() {
				user := &auth.User{Name: fmt.Sprint("system:serviceaccount:attacker:sa-", i)}
				_, _ = a.CanGet(t.Context(), user, auth.TrainJobs, auth.Namespace{Name: "attacker", UID: "1"})
			}()
		}
		synctest.Wait()
		if n := a.accessReviews.Len(); n != auth.MaxConcurrentReviews {
			t.Errorf("got %d concurrent reviews for the ServiceAccounts in one namespace, want %d", n, auth.MaxConcurrentReviews)
		}
		victim := &auth.User{Name: "system:serviceaccount:victim:sa"}
		if allowed, err := a.CanGet(t.Context(), victim, auth.TrainJobs, auth.Namespace{Name: "victim", UID: "1"}); !allowed || err != nil {
			t.Errorf("CanGet() = %t, %v for another namespace; want true", allowed, err)
		}
	})
}
