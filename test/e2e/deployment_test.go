//go:build linux

package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/test/util/harness"
)

// TestControllerDeployment verifies that each node runs one controller replica and that the NetworkPolicy exists.
func TestControllerDeployment(t *testing.T) {
	logControllerOnFailure(t)
	pods, err := listControllerPods(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	nodes := map[string]bool{}
	for _, pod := range pods {
		nodes[pod.Spec.NodeName] = true
	}
	if len(pods) != 2 || len(nodes) != 2 {
		t.Errorf("got %d replicas on nodes %v, want 2 replicas on 2 nodes", len(pods), nodes)
	}
	if _, err := env.Core.NetworkingV1().NetworkPolicies(harness.SystemNamespace).Get(t.Context(), deployment, metav1.GetOptions{}); err != nil {
		t.Error(err)
	}
}

func TestProfilingPortForward(t *testing.T) {
	t.Parallel()
	logControllerOnFailure(t)
	env.NewShell(t).Start(t, harness.Commands(t, "admin/operations.md", "kubectl -n trainjob-system port-forward"))
	harness.Eventually(t, defaultTimeout, func() string {
		// The tests run in their own network namespace, so the ports used in the docs are free.
		body, err := harness.Get(t.Context(), "http://127.0.0.1:8080/debug/pprof/goroutine?debug=1")
		if !strings.Contains(body, "trainjob-controller/app") {
			return fmt.Sprintf("expected controller goroutines in the profile, got %.100q (error: %v)", body, err)
		}
		return ""
	})
}

// readMetricsAsDocumented can be called once.
func readMetricsAsDocumented(t *testing.T) (metrics string) {
	const page = "admin/operations.md"
	shell := env.NewShell(t)
	shell.Run(t, harness.Commands(t, page, "kubectl create"))
	shell.Start(t, harness.Commands(t, page, "kubectl port-forward"))
	harness.Eventually(t, defaultTimeout, func() string {
		var err error
		if metrics, err = shell.Try(t, harness.Commands(t, page, "curl")); err != nil {
			return fmt.Sprintf("got error %v: %s", err, metrics)
		}
		return ""
	})

	return metrics
}

func logControllerOnFailure(t *testing.T) {
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(controllerLogs(context.Background(), 100))
		}
	})
}
