//go:build linux

package e2e

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/test/harness"
)

// The controller runs as deployed: on both nodes, with its NetworkPolicy.
func TestTheControllerRunsOnBothNodes(t *testing.T) {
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
