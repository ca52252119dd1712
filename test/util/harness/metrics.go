package harness

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"k8s.io/component-base/metrics/testutil"
)

// Metrics returns the series at the /metrics endpoint, keyed by metric name.
func (c *Controller) Metrics(t *testing.T) testutil.Metrics {
	t.Helper()
	body, err := c.Get(t.Context(), "/metrics")
	Must(t, err)
	all := testutil.NewMetrics()
	Must(t, testutil.ParseMetrics(body, &all))
	return all
}

// MetricValue returns the sum of the series of a metric that have all the given labels, or 0 if there are none.
func MetricValue(all testutil.Metrics, name string, labels map[string]string) float64 {
	var sum float64
	for _, series := range all[name] {
		matching := 0
		for label, value := range series.Metric {
			if want, ok := labels[string(label)]; ok && want == string(value) {
				matching++
			}
		}
		if matching == len(labels) {
			sum += float64(series.Value)
		}
	}
	return sum
}

// MetricSums reads the metrics once, and returns a function that sums all series of a metric.
func (c *Controller) MetricSums(t *testing.T) func(name string) float64 {
	t.Helper()
	all := c.Metrics(t)
	return func(name string) float64 {
		if len(all[name]) == 0 {
			t.Fatalf("metric %s not found", name)
		}
		var total float64
		for _, series := range all[name] {
			total += float64(series.Value)
		}
		return total
	}
}

// SecureMetricsFlags returns flags that restore the default way of serving metrics, and the address that they use.
func SecureMetricsFlags(t *testing.T) (flags []string, address string) {
	t.Helper()
	address, err := FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	return []string{"--metrics-secure", "--metrics-bind-address=" + address}, address
}

// ExpectSecureMetrics checks that a process serves its metrics only on address, and only to a ServiceAccount that has the
// metrics reader role. The metrics must contain want.
func (e *Env) ExpectSecureMetrics(t *testing.T, c *Controller, address, want string) {
	t.Helper()
	if _, err := c.Get(t.Context(), "/metrics"); !strings.Contains(fmt.Sprint(err), "404") {
		t.Errorf("got error %v for /metrics on the health port, want 404", err)
	}
	namespace := e.Namespace(t)
	newToken := func(name string) string {
		e.Kubectl(t, "create", "serviceaccount", name, "-n", namespace)
		return strings.TrimSpace(e.Kubectl(t, "create", "token", name, "-n", namespace))
	}
	e.Kubectl(t, "create", "rolebinding", "tenant", "--clusterrole=admin", "--serviceaccount="+namespace+":tenant", "-n", namespace)
	e.Kubectl(t, "create", "clusterrolebinding", namespace, "--clusterrole=trainjob-metrics-reader", "--serviceaccount="+namespace+":prometheus")
	Eventually(t, Timeout, func() string {
		if out, err := e.TryKubectl(t.Context(), "auth", "can-i", "get", "/metrics", "--as=system:serviceaccount:"+namespace+":prometheus"); err != nil {
			return "the role is not bound yet: " + out
		}
		return ""
	})
	// Like the ServiceMonitor, the client does not verify the self-signed certificate.
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	for _, tc := range []struct {
		user  string
		token string
		code  int
	}{
		{user: "anonymous", code: http.StatusUnauthorized},
		{user: "invalid token", token: "invalid", code: http.StatusUnauthorized},
		{user: "tenant", token: newToken("tenant"), code: http.StatusForbidden},
		{user: "prometheus", token: newToken("prometheus"), code: http.StatusOK},
	} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+address+"/metrics", nil)
		if err != nil {
			t.Fatal(err)
		}
		if tc.token != "" {
			request.Header.Set("Authorization", "Bearer "+tc.token)
		}
		response, err := client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil || response.StatusCode != tc.code || strings.Contains(string(body), want) != (tc.code == http.StatusOK) {
			t.Errorf("%s: got status %d, body %.200q and error %v, want status %d", tc.user, response.StatusCode, body, err, tc.code)
		}
	}
}
