package metrics

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/component-base/metrics"
	"k8s.io/component-base/metrics/testutil"
)

func TestWebhookMetrics(t *testing.T) {
	m, registry := NewWebhook("/a", "/b"), metrics.NewKubeRegistry()
	if err := m.Register(registry.Register); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/a", "/b", "/unknown"} {
		for _, result := range append(ReviewResults(), "unexpected") {
			m.ObserveReview(path, result, time.Millisecond)
		}
	}
	const expiry = "trainjob_controller_webhook_certificate_expiration_timestamp_seconds"
	if family, found := gather(t, registry)[expiry]; found {
		t.Errorf("got %v before a certificate was loaded, want no series", family)
	}
	expires := time.Unix(1800000000, 0)
	m.SetCertificateExpiration(expires)

	families := gather(t, registry)
	got := map[string]uint64{}
	for _, series := range families["trainjob_controller_webhook_request_duration_seconds"].GetMetric() {
		var labels []string
		for _, label := range series.GetLabel() {
			labels = append(labels, label.GetValue())
		}
		got[strings.Join(labels, " ")] = series.GetHistogram().GetSampleCount()
	}
	want := map[string]uint64{}
	for _, path := range []string{"/a", "/b", "other"} {
		for _, result := range []string{"allowed", "denied", "error", "panic", "malformed", "other"} {
			want[path+" "+result] = 1
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected series (-want +got):\n%s", diff)
	}
	if got := families[expiry].GetMetric()[0].GetGauge().GetValue(); got != float64(expires.Unix()) {
		t.Errorf("got expiration %v, want %v", got, expires.Unix())
	}
	problems, err := testutil.NewPromLinter(strings.NewReader(formatFamilies(t, families))).Lint()
	if err != nil || len(problems) != 0 {
		t.Errorf("Lint() = %v, %v, want no problems", problems, err)
	}
}

func TestUnregisteredWebhookMetrics(_ *testing.T) {
	m := NewWebhook("/a")
	m.ObserveReview("/a", ReviewAllowed, time.Second)
	m.SetCertificateExpiration(time.Unix(1, 0))
}
