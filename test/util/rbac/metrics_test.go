package main

import (
	"net/http"
	"net/http/httptest"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	componentmetrics "k8s.io/component-base/metrics"
	"k8s.io/component-base/metrics/testutil"

	"github.com/trainjob/controller/pkg/metrics"
	"github.com/trainjob/controller/test/util/harness"
)

// The controller can write only what its roles allow, so api_writes_total must have a name for each
// of those resources.
func TestWritableResourcesInMetrics(t *testing.T) {
	grants, err := readRoles(filepath.Join(harness.SourceDir(), "artifacts", "rbac"))
	harness.Must(t, err)

	m := metrics.New()
	registry := componentmetrics.NewKubeRegistry()
	harness.Must(t, m.Register(registry.Register))
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	client := &http.Client{Transport: m.CountWrites(server.Client().Transport)}

	want := map[string]float64{}
	for _, g := range grants {
		if slices.Contains([]string{"get", "list", "watch"}, g.verb) {
			continue
		}
		resource, subresource, _ := strings.Cut(g.resource, "/")
		// Only an admission plugin checks this permission. The subresource has no endpoint.
		if subresource == "finalizers" {
			continue
		}

		response, err := client.Post(server.URL+path.Join("/api/v1", resource, "name", subresource), "", nil)
		harness.Must(t, err)
		response.Body.Close()
		want[g.resource]++
	}

	got, err := testutil.GetCounterValuesFromGatherer(registry, "trainjob_controller_api_writes_total", nil, "resource")
	harness.Must(t, err)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected writes by resource: update writtenResources in pkg/metrics (-want +got):\n%s", diff)
	}
}
