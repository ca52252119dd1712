package workdir

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"

	"github.com/trainjob/controller/pkg/cli/cluster"
)

// The server requires an annotation, which also makes it inject something. test/integration/stack has real policies.
func TestVariantThatGainsSomethingIsRejected(t *testing.T) {
	for want, inject := range map[string]func(*corev1.PodSpec){
		`would add container "agent"`: func(pod *corev1.PodSpec) { pod.InitContainers = []corev1.Container{{Name: "agent"}} },
		`would add volume "token"`:    func(pod *corev1.PodSpec) { pod.Volumes = append(pod.Volumes, corev1.Volume{Name: "token"}) },
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var pod corev1.Pod
			if json.NewDecoder(r.Body).Decode(&pod) != nil || pod.Annotations["vault"] == "" {
				w.WriteHeader(http.StatusForbidden)
				return
			}

			inject(&pod.Spec)
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(pod) // The client reports a failure.
		}))
		defer server.Close()

		config := &rest.Config{Host: server.URL, ContentType: "application/json"}
		c := &cluster.Client{Namespace: "a", Core: corev1client.NewForConfigOrDie(config)}
		template := decodeYAML[corev1.PodTemplateSpec](t, "{metadata: {annotations: {vault: a}}, spec: {containers: [{name: node}]}}")

		_, _, err := listVariants(Helper{}.newPod(template, nil), trainingPod{template: template, ofRuntime: template}).admit(t.Context(), c)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), helperLabel) {
			t.Errorf("got error %v, want %q and the label", err, want)
		}
	}
}
