package delegating

import (
	"context"
	"errors"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/client-go/rest"

	"github.com/trainjob/controller/pkg/history/auth"
)

func TestCanGetInRecreatedNamespace(t *testing.T) {
	a, err := New(t.Context(), &rest.Config{Host: "127.0.0.1:1"}, FrontProxy{})
	if err != nil {
		t.Fatal(err)
	}

	// Each team has a namespace with its own name as the UID.
	first, second := auth.Namespace{Name: "shared", UID: "first"}, auth.Namespace{Name: "shared", UID: "second"}
	live := first
	var readErr error
	reviews := 0
	a.authorizer = authorizer.AuthorizerFunc(func(_ context.Context, attributes authorizer.Attributes) (authorizer.Decision, string, error) {
		reviews++
		if attributes.GetUser().GetName() == string(live.UID) {
			return authorizer.DecisionAllow, "", nil
		}
		return authorizer.DecisionNoOpinion, "", nil
	})
	a.getNamespace = func(context.Context, string) (*corev1.Namespace, error) {
		return &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{UID: live.UID}}, readErr
	}
	expect := func(team string, namespace auth.Namespace, want bool) {
		t.Helper()
		if got, err := a.CanGet(t.Context(), &auth.User{Name: team}, auth.TrainJobs, namespace); got != want || !errors.Is(err, readErr) {
			t.Errorf("CanGet(%s, %v) = %t, %v; want %t, %v", team, namespace, got, err, want, readErr)
		}
	}

	expect("first", first, true)
	expect("first", first, true)
	if reviews != 1 {
		t.Errorf("got %d reviews for the same request, want 1", reviews)
	}

	live = second
	expect("first", second, false)
	expect("second", first, false)

	readErr = errors.New("connection refused")
	expect("second", second, false)
	readErr = nil
	expect("second", second, true)
}
