package server

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	"k8s.io/apimachinery/pkg/runtime"
	kubefake "k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/trainjob/controller/pkg/util/httpserver"
)

// newReviewClient returns a client for which every token except "forged" is the name of its user.
// Only "prometheus" can get the metrics, and only if the review has that user's whole identity.
func newReviewClient() *kubefake.Clientset {
	client := kubefake.NewSimpleClientset()
	client.PrependReactor("create", "tokenreviews", func(action clienttesting.Action) (bool, runtime.Object, error) {
		review := action.(clienttesting.CreateAction).GetObject().(*authenticationv1.TokenReview)
		review.Status.Authenticated = review.Spec.Token != "forged"
		review.Status.User = authenticationv1.UserInfo{
			Username: review.Spec.Token,
			UID:      "1",
			Groups:   []string{"monitoring"},
			Extra:    map[string]authenticationv1.ExtraValue{"scopes": {"read"}},
		}
		return true, review, nil
	})
	client.PrependReactor("create", "subjectaccessreviews", func(action clienttesting.Action) (bool, runtime.Object, error) {
		review := action.(clienttesting.CreateAction).GetObject().(*authorizationv1.SubjectAccessReview)
		review.Status.Allowed = reflect.DeepEqual(review.Spec, authorizationv1.SubjectAccessReviewSpec{
			User:                  "prometheus",
			UID:                   "1",
			Groups:                []string{"monitoring"},
			Extra:                 map[string]authorizationv1.ExtraValue{"scopes": {"read"}},
			NonResourceAttributes: &authorizationv1.NonResourceAttributes{Verb: "get", Path: "/metrics"},
		})
		return true, review, nil
	})

	return client
}

func TestAuthorization(t *testing.T) {
	const sample = "trainjob_controller_leader 1"

	for name, tc := range map[string]struct {
		header string
		// unavailable is the resource whose requests fail.
		unavailable string
		// repeats is the number of identical requests that precede the one under test.
		repeats int
		want    int
	}{
		"authorized user":         {header: "Bearer prometheus", want: http.StatusOK},
		"frequent scrapes":        {header: "Bearer prometheus", repeats: httpserver.FailureBurst, want: http.StatusOK},
		"user without permission": {header: "Bearer tenant", want: http.StatusForbidden},
		"no header":               {want: http.StatusUnauthorized},
		"no scheme":               {header: "prometheus", want: http.StatusUnauthorized},
		"empty token":             {header: "Bearer ", want: http.StatusUnauthorized},
		"forged token":            {header: "Bearer forged", want: http.StatusUnauthorized},
		"too many forged tokens":  {header: "Bearer forged", repeats: httpserver.FailureBurst, want: http.StatusTooManyRequests},
		"authentication fails":    {header: "Bearer prometheus", unavailable: "tokenreviews", want: http.StatusServiceUnavailable},
		"authorization fails":     {header: "Bearer prometheus", unavailable: "subjectaccessreviews", want: http.StatusServiceUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client := newReviewClient()
				client.PrependReactor("create", tc.unavailable, func(clienttesting.Action) (bool, runtime.Object, error) {
					return true, nil, errors.New("connection refused")
				})
				handler := withAuthorization(client, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, sample) }))
				request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil)
				request.Header.Set("Authorization", tc.header)
				for range tc.repeats {
					handler.ServeHTTP(httptest.NewRecorder(), request)
				}

				got := httptest.NewRecorder()
				handler.ServeHTTP(got, request)
				if got.Code != tc.want || strings.Contains(got.Body.String(), sample) != (tc.want == http.StatusOK) {
					t.Errorf("got %d %q, want %d, and metrics only with 200", got.Code, got.Body, tc.want)
				}
			})
		})
	}
}
