package webhook

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	admissionv1 "k8s.io/api/admission/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/trainjob/controller/test/util/builders"
)

// FuzzHandler sends arbitrary bodies to every path. The handler must not panic, and must return
// either a valid AdmissionReview with the request's UID or a 400 response with a message.
func FuzzHandler(f *testing.F) {
	review := func(request string) []byte {
		return []byte(`{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","request":` + request + `}`)
	}
	object := func(v any) string {
		data, err := json.Marshal(v)
		if err != nil {
			f.Fatal(err)
		}
		return string(data)
	}
	resource := `"resource":{"group":"trainer.kubeflow.org","version":"v1alpha1","resource":"trainjobs"}`
	job := object(builders.TrainJob("a", builders.TTL(5), builders.Deadline(60), builders.Patches(makePatch("node"))))
	suspended := object(builders.TrainJob("a", builders.Suspend(true), builders.Patches(makePatch("worker"))))
	f.Add([]byte(``))
	f.Add([]byte(`{"request":{"uid":"a"}}`))
	f.Add(review(`{"uid":"a"}`))
	f.Add(review(`{"uid":"a","operation":"CREATE",` + resource + `,"object":` + job + `}`))
	f.Add(review(`{"uid":"a","operation":"UPDATE",` + resource + `,"object":` + suspended + `,"oldObject":` + job + `}`))
	f.Add(review(`{"uid":"a","operation":"UPDATE",` + resource + `,"object":` + job + `,"oldObject":null}`))
	f.Add(review(`{"uid":"a","operation":"CREATE",` + resource + `,"object":{"apiVersion":"trainer.kubeflow.org/v1alpha1","kind":"TrainJob","spec":null}}`))
	f.Add(review(`{"uid":"a","operation":"CREATE","resource":{"group":"trainer.kubeflow.org","resource":"trainingruntimes"},"object":` +
		object(builders.TrainingRuntime("torch", builders.InitializerSpec())) + `}`))
	f.Add(review(`{"uid":"a","operation":"CREATE","resource":{"group":"trainer.kubeflow.org","resource":"clustertrainingruntimes"},"object":` +
		object(builders.ClusterTrainingRuntime("mpi", builders.MPISpec())) + `}`))
	handler := clusterState{cached: []runtime.Object{
		runtimeWithVersion("1", "node"), makeSnapshot(f, builders.TrainJob("a"), runtimeWithVersion("1", "node")),
	}}.start(f).handler

	f.Fuzz(func(t *testing.T, body []byte) {
		for _, path := range Paths() {
			recorder := post(t, handler, path, body)
			if recorder.Code == http.StatusOK {
				request, err := decodeReview(body)
				if err != nil {
					t.Fatalf("got status 200 for an invalid AdmissionReview: %v", err)
				}
				response := decodeResponse(t, recorder, string(request.UID))
				expectNoPanic(t, response)
				continue
			}
			if recorder.Code != http.StatusBadRequest || recorder.Body.Len() == 0 {
				t.Fatalf("got status %d and body %q, want 400 with a message", recorder.Code, recorder.Body)
			}
		}
	})
}

// expectNoPanic fails the test if the response reports a recovered panic.
func expectNoPanic(t *testing.T, response *admissionv1.AdmissionResponse) {
	t.Helper()
	if response.Result != nil && strings.Contains(response.Result.Message, errPanic.Error()) {
		t.Fatal("unexpected panic in the handler")
	}
}
