package metrics

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/component-base/metrics"
	"k8s.io/component-base/metrics/testutil"
)

func TestParseWrite(t *testing.T) {
	const jobs = "/apis/trainer.kubeflow.org/v1alpha1/namespaces/team/trainjobs"
	cases := map[string]struct{ method, path, want string }{
		"read":                      {"GET", jobs, " "},
		"create":                    {"POST", "/apis/jobset.x-k8s.io/v1alpha2/namespaces/team/jobsets", "create jobsets"},
		"create in the core group":  {"POST", "/api/v1/namespaces/team/configmaps", "create configmaps"},
		"update":                    {"PUT", "/apis/coordination.k8s.io/v1/namespaces/system/leases/x", "update leases"},
		"patch TrainJob status":     {"PATCH", jobs + "/bert/status", "patch trainjobs/status"},
		"patch unknown subresource": {"PATCH", "/apis/jobset.x-k8s.io/v1alpha2/namespaces/team/jobsets/bert/status", "patch other"},
		"delete":                    {"DELETE", jobs + "/bert", "delete trainjobs"},
		"delete collection":         {"DELETE", jobs, "deletecollection trainjobs"},
		"cluster-scoped object": {
			"PATCH",
			"/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/x",
			"patch validatingwebhookconfigurations",
		},
		"namespace":                  {"DELETE", "/api/v1/namespaces/team", "delete other"},
		"proxy prefix":               {"POST", "/k8s/clusters/c-1/api/v1/namespaces/team/events", "create events"},
		"unknown resource":           {"POST", "/apis/example.com/v1/namespaces/team/widgets", "create other"},
		"non-resource path":          {"POST", "/healthz", "create other"},
		"path without a resource":    {"POST", "/apis/example.com", "create other"},
		"trailing slash":             {"POST", "/api/v1/namespaces/team/secrets/", "create secrets"},
		"TrainJob named api":         {"DELETE", jobs + "/api", "delete trainjobs"},
		"namespace named namespaces": {"POST", "/api/v1/namespaces/namespaces/secrets", "create secrets"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			verb, resource := parseWrite(tc.method, tc.path)
			if diff := cmp.Diff(tc.want, verb+" "+resource); diff != "" {
				t.Errorf("unexpected verb and resource (-want +got):\n%s", diff)
			}
		})
	}
}

func TestCountWrites(t *testing.T) {
	m, registry := New(), metrics.NewKubeRegistry()
	if err := m.Register(registry.Register); err != nil {
		t.Fatal(err)
	}
	for _, code := range []fakeTransport{http.StatusCreated, http.StatusConflict, http.StatusCreated, 0} {
		request := httptest.NewRequest(http.MethodPost, "https://127.0.0.1/api/v1/namespaces/team/configmaps", nil)
		response, err := m.CountWrites(code).RoundTrip(request)
		if err == nil {
			response.Body.Close()
		}
		if (err == nil) == (code == 0) {
			t.Errorf("status code %d: got error %v, wantErr %t", code, err, code == 0)
		}
	}
	want := `
# HELP trainjob_controller_api_writes_total [ALPHA] Number of API write requests, by verb, resource and status code (none if there was no response).
# TYPE trainjob_controller_api_writes_total counter
trainjob_controller_api_writes_total{code="201",resource="configmaps",verb="create"} 2
trainjob_controller_api_writes_total{code="409",resource="configmaps",verb="create"} 1
trainjob_controller_api_writes_total{code="none",resource="configmaps",verb="create"} 1
`
	if err := testutil.GatherAndCompare(registry, strings.NewReader(want), "trainjob_controller_api_writes_total"); err != nil {
		t.Error(err)
	}
}

func TestPanicSeriesInitialization(t *testing.T) {
	m, registry := New(), metrics.NewKubeRegistry()
	if err := m.Register(registry.Register); err != nil {
		t.Fatal(err)
	}
	families := gather(t, registry)
	if got := len(families["trainjob_controller_sync_panics_total"].GetMetric()); got != len(Queues()) {
		t.Errorf("got %d series, want %d (one per work queue)", got, len(Queues()))
	}
}
