package progress

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/harness"
)

func body(percent int, at string) string {
	return fmt.Sprintf(`{"trainerStatus":{"progressPercentage":%d,"lastUpdatedTime":%q}}`, percent, at)
}

func TestATokenOfAPodOfTheJobAloneCounts(t *testing.T) {
	t.Parallel()
	b := serve(t, clock.RealClock{})
	_, js := b.create(t, "a")
	_, other := b.create(t, "b")
	audience := trainjob.ProgressAudience(b.namespace, "a")
	pod := b.pod(t, "a-node-0-0", js)
	good := b.token(t, pod, audience)
	gone := b.pod(t, "a-node-0-1", js)
	ofGone := b.token(t, gone, audience)
	now := int64(0)
	if err := env.Core.CoreV1().Pods(b.namespace).Delete(t.Context(), gone.Name, metav1.DeleteOptions{GracePeriodSeconds: &now}); err != nil {
		t.Fatal(err)
	}
	tampered := good[:len(good)-8] + strings.Repeat("A", 8)
	for name, token := range map[string]string{
		"of another pod of the namespace": b.token(t, b.pod(t, "stranger", nil), audience),
		"of a pod of another job":         b.token(t, b.pod(t, "b-node-0-0", other), audience),
		"of a pod that is gone":           ofGone,
		"bound to no pod":                 b.token(t, nil, audience),
		"for another job":                 b.token(t, pod, trainjob.ProgressAudience(b.namespace, "b")),
		"for the API server":              b.token(t, pod, "https://kubernetes.default.svc"),
		"with another signature":          tampered,
		"none at all":                     "",
	} {
		if code, answer := b.post(t, "a", token, body(1, "2026-01-01T00:00:00Z")); code != http.StatusForbidden || !strings.Contains(answer, `"kind":"Status"`) {
			t.Errorf("a token %s: %d %s, want 403", name, code, answer)
		}
	}
	if code, answer := b.post(t, "b", good, body(1, "2026-01-01T00:00:00Z")); code != http.StatusForbidden {
		t.Errorf("a token for another job than that of the address: %d %s, want 403", code, answer)
	}
	if code, answer := b.post(t, "a", good, body(2, "2026-01-01T00:00:00Z")); code != http.StatusOK {
		t.Fatalf("a token of the job's pod: %d %s, want 200", code, answer)
	}
	b.awaitProgress(t, "a", 2)
	if status := env.Job(t, b.namespace, "b").Status.TrainerStatus; status != nil {
		t.Errorf("the other job's progress is %+v", status)
	}
}

func TestATokenOfAnEarlierJobOfTheNameDoesNotCount(t *testing.T) {
	t.Parallel()
	b := serve(t, clock.RealClock{})
	audience := trainjob.ProgressAudience(b.namespace, "a")
	first, js := b.create(t, "a")
	known, unknown := b.token(t, b.pod(t, "known", js), audience), b.token(t, b.pod(t, "unknown", js), audience)
	if code, answer := b.post(t, "a", known, body(60, "2026-01-01T00:00:00Z")); code != http.StatusOK {
		t.Fatalf("%d %s, want 200", code, answer)
	}
	b.awaitProgress(t, "a", 60)
	// Its pods outlive it, as those on a node that is away do.
	if err := env.JobSet.JobsetV1alpha2().JobSets(b.namespace).Delete(t.Context(), js.Name, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := env.Trainer.TrainerV1alpha1().TrainJobs(b.namespace).Delete(t.Context(), first.Name, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, 30*time.Second, func() string {
		if code, _ := b.post(t, "a", known, body(61, "2026-01-01T00:01:00Z")); code != http.StatusNotFound {
			return fmt.Sprintf("without the job: %d, want 404", code)
		}
		return ""
	})
	_, next := b.create(t, "a")
	for name, token := range map[string]string{"known": known, "unknown": unknown} {
		if code, answer := b.post(t, "a", token, body(70, "2026-01-01T00:02:00Z")); code != http.StatusForbidden {
			t.Errorf("with a token that is %s: %d %s, want 403", name, code, answer)
		}
	}
	if code, answer := b.post(t, "a", b.token(t, b.pod(t, "own", next), audience), body(5, "2026-01-01T00:00:30Z")); code != http.StatusOK {
		t.Fatalf("with its own: %d %s, want 200", code, answer)
	}
	b.awaitProgress(t, "a", 5)
}

func TestAnExpiredTokenDoesNotCount(t *testing.T) {
	t.Parallel()
	// Tokens live for ten minutes at least, so the server's clock is ahead.
	b := serve(t, clocktesting.NewFakeClock(time.Now().Add(2*time.Hour)))
	_, js := b.create(t, "a")
	token := b.token(t, b.pod(t, "a-node-0-0", js), trainjob.ProgressAudience(b.namespace, "a"))
	if code, answer := b.post(t, "a", token, body(1, "2026-01-01T00:00:00Z")); code != http.StatusForbidden || !strings.Contains(answer, "expired") {
		t.Errorf("%d %s, want 403", code, answer)
	}
}

func TestAReportReplacesTheOneBeforeAndNothingElse(t *testing.T) {
	t.Parallel()
	b := serve(t, clock.RealClock{})
	_, js := b.create(t, "a")
	token := b.token(t, b.pod(t, "a-node-0-0", js), trainjob.ProgressAudience(b.namespace, "a"))
	state := []byte(`{"status":{"state":"Running","reason":"PodsReady","message":"It runs."}}`)
	if _, err := env.Trainer.TrainerV1alpha1().TrainJobs(b.namespace).Patch(t.Context(), "a", types.MergePatchType, state, metav1.PatchOptions{}, "status"); err != nil {
		t.Fatal(err)
	}
	for _, report := range []string{
		`{"trainerStatus":{"progressPercentage":1,"estimatedRemainingSeconds":90,"metrics":[{"name":"loss","value":"0.5"}],"lastUpdatedTime":"2026-01-01T00:00:00.5+00:00"}}`,
		body(2, "2026-01-01T00:00:10Z"),
	} {
		if code, answer := b.post(t, "a", token, report); code != http.StatusOK {
			t.Fatalf("%d %s, want 200", code, answer)
		}
	}
	status := b.awaitProgress(t, "a", 2)
	if status.EstimatedRemainingSeconds != nil || len(status.Metrics) != 0 || status.LastUpdatedTime.UTC().Format(time.RFC3339) != "2026-01-01T00:00:10Z" {
		t.Errorf("the progress is %+v, want what the last report said and no more", status)
	}
	if job := env.Job(t, b.namespace, "a"); job.Status.State != "Running" || job.Status.Message != "It runs." {
		t.Errorf("the status is %+v", job.Status)
	}
}

// What is refused before it is written has to be what the CRD would refuse.
func TestTheAPIServerJudgesReportsAlike(t *testing.T) {
	t.Parallel()
	b := serve(t, clock.RealClock{})
	_, js := b.create(t, "a")
	b.create(t, "empty") // for the API server's verdict, which goes by what is there already
	token := b.token(t, b.pod(t, "a-node-0-0", js), trainjob.ProgressAudience(b.namespace, "a"))
	long := strings.Repeat("ü", 64)
	metric := func(name, value string) string {
		return fmt.Sprintf(`{"metrics":[{"name":%q,"value":%q}],"lastUpdatedTime":"2026-01-01T00:00:00Z"}`, name, value)
	}
	number := func(field string, value int) string {
		return fmt.Sprintf(`{%q:%d,"lastUpdatedTime":"2026-01-01T00:00:00Z"}`, field, value)
	}
	for status, taken := range map[string]bool{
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
		_, err := env.Trainer.TrainerV1alpha1().TrainJobs(b.namespace).Patch(t.Context(), "empty", types.MergePatchType,
			[]byte(`{"status":{"trainerStatus":`+status+`}}`), metav1.PatchOptions{DryRun: []string{metav1.DryRunAll}}, "status")
		if (err == nil) != taken {
			t.Errorf("the API server says of %s: %v", status, err)
		}
		code, answer := b.post(t, "a", token, `{"trainerStatus":`+status+`}`)
		if want := map[bool]int{true: http.StatusOK, false: http.StatusUnprocessableEntity}[taken]; code != want {
			t.Errorf("%s is answered %d %s, want %d", status, code, answer, want)
		}
	}
}
