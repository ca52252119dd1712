package progress

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/trainjob/controller/pkg/trainjob"
)

func reportAt(percent int, at string) string {
	return fmt.Sprintf(`{"trainerStatus":{"progressPercentage":%d,"lastUpdatedTime":%q}}`, percent, at)
}

func TestTokenAuthentication(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	_, js := f.createTrainJob(t, "a")
	_, other := f.createTrainJob(t, "b")
	audience := trainjob.ProgressAudience(f.namespace, "a")
	pod := f.createPod(t, "a-node-0-0", js)
	validToken := f.createToken(t, pod, audience)
	deleted := f.createPod(t, "a-node-0-1", js)
	deletedPodToken := f.createToken(t, deleted, audience)
	now := int64(0)
	if err := env.Core.CoreV1().Pods(f.namespace).Delete(t.Context(), deleted.Name, metav1.DeleteOptions{GracePeriodSeconds: &now}); err != nil {
		t.Fatal(err)
	}
	tampered := validToken[:len(validToken)-8] + strings.Repeat("A", 8)
	for name, token := range map[string]string{
		"unrelated pod":                f.createToken(t, f.createPod(t, "unrelated", nil), audience),
		"pod of another TrainJob":      f.createToken(t, f.createPod(t, "b-node-0-0", other), audience),
		"deleted pod":                  deletedPodToken,
		"not bound to a pod":           f.createToken(t, nil, audience),
		"audience of another TrainJob": f.createToken(t, pod, trainjob.ProgressAudience(f.namespace, "b")),
		"audience of the API server":   f.createToken(t, pod, "https://kubernetes.default.svc"),
		"invalid signature":            tampered,
		"no token":                     "",
	} {
		code, respBody := f.post(t, "a", token, reportAt(1, "2026-01-01T00:00:00Z"))
		if code != http.StatusForbidden || !strings.Contains(respBody, `"kind":"Status"`) {
			t.Errorf("%s: got status code %d with body %s, want 403", name, code, respBody)
		}
	}
	if code, respBody := f.post(t, "b", validToken, reportAt(1, "2026-01-01T00:00:00Z")); code != http.StatusForbidden {
		t.Errorf("POST to another TrainJob's URL: got status code %d with body %s, want 403", code, respBody)
	}
	if code, respBody := f.post(t, "a", validToken, reportAt(2, "2026-01-01T00:00:00Z")); code != http.StatusOK {
		t.Fatalf("valid token: got status code %d with body %s, want 200", code, respBody)
	}
	f.waitForProgress(t, "a", 2)
	if status := env.TrainJob(t, f.namespace, "b").Status.TrainerStatus; status != nil {
		t.Errorf("got trainerStatus %+v for the other TrainJob, want none", status)
	}
}

func TestTrainerStatusMerge(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	before, js := f.createTrainJob(t, "a")
	token := f.createToken(t, f.createPod(t, "a-node-0-0", js), trainjob.ProgressAudience(f.namespace, "a"))
	for _, report := range []string{
		`{"trainerStatus":{"progressPercentage":1,"estimatedRemainingSeconds":90,` +
			`"metrics":[{"name":"loss","value":"0.5"}],"lastUpdatedTime":"2026-01-01T00:00:00.5+00:00"}}`,
		reportAt(2, "2026-01-01T00:00:10Z"),
	} {
		if code, respBody := f.post(t, "a", token, report); code != http.StatusOK {
			t.Fatalf("got status code %d with body %s, want 200", code, respBody)
		}
	}
	status := f.waitForProgress(t, "a", 2)
	if status.EstimatedRemainingSeconds != nil || len(status.Metrics) != 1 ||
		status.LastUpdatedTime.UTC().Format(time.RFC3339) != "2026-01-01T00:00:10Z" {
		t.Fatalf("got trainerStatus %+v, want the fields of the last report, and the earlier metric", status)
	}
	if got := status.Metrics[0]; got.Value != "0.5" || got.Attempt != 1 || got.ProgressPercentage == nil || *got.ProgressPercentage != 1 {
		t.Errorf("got metric %+v, want the value, the attempt and the percentage of the first report", got)
	}
	if job := env.TrainJob(t, f.namespace, "a"); job.Status.State != before.Status.State || job.Status.Message != before.Status.Message {
		t.Errorf("got status %+v, want the state and message unchanged", job.Status)
	}
}

// The server validates a report before it writes it, so its rules must match the CRD's validation rules.
func TestValidationMatchesCRD(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	_, js := f.createTrainJob(t, "a")
	f.createTrainJob(t, "empty") // CRD validation depends on the existing status
	token := f.createToken(t, f.createPod(t, "a-node-0-0", js), trainjob.ProgressAudience(f.namespace, "a"))
	long := strings.Repeat("ü", 64)
	metric := func(name, value string) string {
		return fmt.Sprintf(`{"metrics":[{"name":%q,"value":%q}],"lastUpdatedTime":"2026-01-01T00:00:00Z"}`, name, value)
	}
	number := func(field string, value int) string {
		return fmt.Sprintf(`{%q:%d,"lastUpdatedTime":"2026-01-01T00:00:00Z"}`, field, value)
	}
	for status, valid := range map[string]bool{
		number("progressPercentage", 0):            true,
		number("progressPercentage", 100):          true,
		number("progressPercentage", 101):          false,
		number("progressPercentage", -1):           false,
		number("estimatedRemainingSeconds", 0):     true,
		number("estimatedRemainingSeconds", -1):    false,
		number("estimatedRemainingSeconds", 1<<40): false,
		metric(long, long):                         true,
		metric(long+"a", "1"):                      false,
		metric("a", long+"a"):                      false,
		metric("", "1"):                            false,
		metric("a", ""):                            false,
		`{"progressPercentage":1}`:                 false,
		`{"progressPercentage":1.5,"lastUpdatedTime":"2026-01-01T00:00:00Z"}`: false,
		`{"lastUpdatedTime":"yesterday"}`:                                     false,
		`{"lastUpdatedTime":"2026-01-01T00:00:00Z"}`:                          true,
	} {
		_, err := env.Trainer.TrainerV1alpha1().TrainJobs(f.namespace).Patch(t.Context(), "empty", types.MergePatchType,
			[]byte(`{"status":{"trainerStatus":`+status+`}}`), metav1.PatchOptions{DryRun: []string{metav1.DryRunAll}}, "status")
		if (err == nil) != valid {
			t.Errorf("dry-run patch with %s: got error %v, want valid=%t", status, err, valid)
		}
		code, respBody := f.post(t, "a", token, `{"trainerStatus":`+status+`}`)
		if want := map[bool]int{true: http.StatusOK, false: http.StatusUnprocessableEntity}[valid]; code != want {
			t.Errorf("POST %s: got status code %d with body %s, want %d", status, code, respBody, want)
		}
	}
}
