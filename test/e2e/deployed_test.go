//go:build linux

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/test/harness"
)

// The controller runs as deployed: on both nodes, with its NetworkPolicy.
func TestTheControllerRunsOnBothNodes(t *testing.T) {
	logControllerOnFailure(t)
	pods, err := replicas(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	nodes := map[string]bool{}
	for _, pod := range pods {
		nodes[pod.Spec.NodeName] = true
	}
	if len(pods) != 2 || len(nodes) != 2 {
		t.Errorf("%d replicas on nodes %v, want two on two", len(pods), nodes)
	}
	if _, err := env.Core.NetworkingV1().NetworkPolicies(harness.SystemNamespace).Get(t.Context(), deployment, metav1.GetOptions{}); err != nil {
		t.Error(err)
	}
}

func TestAProfileIsTakenThroughAForwardedPort(t *testing.T) {
	t.Parallel()
	logControllerOnFailure(t)
	env.NewReader(t).Start(t, harness.Commands(t, "monitoring.md", "kubectl -n trainjob-system port-forward"))
	harness.Eventually(t, soon, func() string {
		body, err := get(t.Context(), "http://127.0.0.1:8080/debug/pprof/goroutine?debug=1")
		if !bytes.Contains(body, []byte("trainjob-controller/app")) {
			return fmt.Sprintf("no goroutines of the controller in %.100q (%v)", body, err)
		}
		return ""
	})
}

func logControllerOnFailure(t *testing.T) {
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(controllerLogs(context.Background(), 100))
		}
	})
}

// get returns the body of an answer, and an error unless that is 200. The tests have a network
// namespace of their own, so the ports that the docs name are free.
func get(ctx context.Context, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: %s", url, response.Status)
	}
	return io.ReadAll(response.Body)
}
