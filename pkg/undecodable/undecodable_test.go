package undecodable

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	trainerclient "github.com/trainjob/controller/generated/clientset/versioned/typed/trainer/v1alpha1"
)

// newClient returns a client for a server that responds to every request with the same code and body.
func newClient(t *testing.T, code int, body string) trainerclient.TrainerV1alpha1Interface {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(code)
		fmt.Fprint(w, body)
	}))
	t.Cleanup(server.Close)

	client, err := NewRESTClient(&rest.Config{Host: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	return trainerclient.New(client)
}

func jobJSON(name, spec string) string {
	return fmt.Sprintf(`{"apiVersion":"trainer.kubeflow.org/v1alpha1","kind":"TrainJob",
		"metadata":{"namespace":"team","name":%q,"uid":"uid","resourceVersion":"7","labels":{"a":"b"}},
		"spec":{"suspend":true,%s},"status":{"state":"Running"}}`, name, spec)
}

func TestPlaceholders(t *testing.T) {
	good := jobJSON("good", `"backoffLimit":1`)

	for name, tc := range map[string]struct{ spec, cause string }{
		"fraction":  {spec: `"backoffLimit":1.0000000001`, cause: "spec.backoffLimit"},
		"overflow":  {spec: `"trainer":{"numNodes":2147483648}`, cause: "spec.trainer.numNodes"},
		"string":    {spec: `"trainer":{"numProcPerNode":"auto"}`, cause: "spec.trainer.numProcPerNode"},
		"quantity":  {spec: `"trainer":{"resourcesPerNode":{"limits":{"cpu":"1e1.5"}}}`, cause: "quantit"},
		"timestamp": {spec: `"runtimePatches":[{"time":"` + strings.Repeat("x", 10000) + `"}]`, cause: "parsing time"},
	} {
		bad := jobJSON("bad", tc.spec)

		expectPlaceholder := func(t *testing.T, got *trainer.TrainJob) {
			t.Helper()
			message := fmt.Sprint(Err(got))
			if !strings.HasPrefix(message, "TrainJob team/bad cannot be decoded: ") || !strings.Contains(message, tc.cause) {
				t.Errorf("got error %q, want one that names the TrainJob and contains %q", message, tc.cause)
			}
			if len(message) > 1000 {
				t.Errorf("got an error of %d bytes, want one that fits in an Event", len(message))
			}

			want := &trainer.TrainJob{ObjectMeta: metav1.ObjectMeta{
				Namespace: "team", Name: "bad", UID: "uid", ResourceVersion: "7", Annotations: map[string]string{Annotation: message},
			}}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("unexpected placeholder (-want +got):\n%s", diff)
			}
		}

		expectDecoded := func(t *testing.T, got *trainer.TrainJob) {
			t.Helper()
			if Err(got) != nil || got.Name != "good" || got.Spec.BackoffLimit == nil || got.Status.State != trainer.TrainJobRunning {
				t.Errorf("got %+v, want the whole TrainJob", got)
			}
		}

		t.Run(name+"/get", func(t *testing.T) {
			job, err := newClient(t, http.StatusOK, bad).TrainJobs("team").Get(t.Context(), "bad", metav1.GetOptions{})
			if err != nil {
				t.Fatal(err)
			}
			expectPlaceholder(t, job)
		})

		t.Run(name+"/list", func(t *testing.T) {
			body := fmt.Sprintf(`{"apiVersion":"trainer.kubeflow.org/v1alpha1","kind":"TrainJobList","items":[%s,%s,%[1]s],
				"metadata":{"resourceVersion":"9","continue":"next"}}`, good, bad)
			list, err := newClient(t, http.StatusOK, body).TrainJobs("").List(t.Context(), metav1.ListOptions{})
			if err != nil || len(list.Items) != 3 || list.ResourceVersion != "9" || list.Continue != "next" {
				t.Fatalf("got list %+v and error %v, want three items and the list's metadata", list, err)
			}
			expectDecoded(t, &list.Items[0])
			expectPlaceholder(t, &list.Items[1])
			expectDecoded(t, &list.Items[2])
		})

		t.Run(name+"/watch", func(t *testing.T) {
			body := fmt.Sprintf(`{"type":"MODIFIED","object":%s}{"type":"ADDED","object":%s}`, bad, good)
			watcher, err := newClient(t, http.StatusOK, body).TrainJobs("").Watch(t.Context(), metav1.ListOptions{})
			if err != nil {
				t.Fatal(err)
			}
			defer watcher.Stop()
			expectPlaceholder(t, (<-watcher.ResultChan()).Object.(*trainer.TrainJob))
			expectDecoded(t, (<-watcher.ResultChan()).Object.(*trainer.TrainJob))
		})
	}
}

func TestOtherErrorsAreReturned(t *testing.T) {
	status := `{"apiVersion":"v1","kind":"Status","status":"Failure","reason":"Forbidden","code":403}`
	_, err := newClient(t, http.StatusForbidden, status).TrainJobs("").List(t.Context(), metav1.ListOptions{})
	if !apierrors.IsForbidden(err) {
		t.Errorf("got error %v, want Forbidden", err)
	}

	const list = `{"apiVersion":"trainer.kubeflow.org/v1alpha1","kind":"TrainJobList",`
	for _, body := range []string{list + `"items":[`, list + `"items":1}`, list + `"items":[{"metadata":1}]}`} {
		if _, err := newClient(t, http.StatusOK, body).TrainJobs("").List(t.Context(), metav1.ListOptions{}); err == nil {
			t.Errorf("got no error for the response %s", body)
		}
	}
}

// A tenant who could set the annotation could exempt a TrainJob from suspension and deadlines.
func TestAnnotationCannotBeStored(t *testing.T) {
	if errs := apivalidation.ValidateAnnotations(map[string]string{Annotation: ""}, nil); len(errs) == 0 {
		t.Errorf("the API server accepts the annotation %q", Annotation)
	}
}
