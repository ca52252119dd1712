package progress

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/results"
	"github.com/trainjob/controller/pkg/util/httpserver"
	"github.com/trainjob/controller/test/util/builders"
)

// reportBody returns a request body with the given fields and a fixed timestamp.
func reportBody(fields string) string {
	return `{"trainerStatus":{` + fields + `,"lastUpdatedTime":"2000-01-01T00:00:00Z"}}`
}

func metricsJSON(n int, name, value string) string {
	var all []string
	for range n {
		all = append(all, fmt.Sprintf(`{"name":%q,"value":%q}`, name, value))
	}
	return `"metrics":[` + strings.Join(all, ",") + `]`
}

func TestResponses(t *testing.T) {
	// The server adds these fields to each metric.
	const (
		stamp     = `,"attempt":1,"reportTime":"2000-01-01T00:00:00Z"`
		stampAt45 = `,"attempt":1,"progressPercentage":45,"reportTime":"2000-01-01T00:00:00Z"`
	)
	long := strings.Repeat("ü", results.MaxLength)
	cases := map[string]struct {
		body string
		code int
		// want is the entire body for a 200 response, and a substring of the message otherwise.
		want   string
		writes int
		// kept is a part of the status that is written although the response is an error.
		kept string
	}{
		"all fields": {
			body:   reportBody(`"progressPercentage":45,"estimatedRemainingSeconds":7956,"metrics":[{"name":"loss","value":"0.23"}]`),
			code:   200,
			want:   reportBody(`"progressPercentage":45,"estimatedRemainingSeconds":7956,"metrics":[{"name":"loss","value":"0.23"}]`),
			writes: 1,
		},
		"Python timestamp format": {
			body:   `{"trainerStatus":{"progressPercentage":1,"lastUpdatedTime":"2000-01-01T01:00:00.123456+01:00"}}`,
			code:   200,
			want:   `{"trainerStatus":{"progressPercentage":1,"lastUpdatedTime":"2000-01-01T00:00:00Z"}}`,
			writes: 1,
		},
		"numeric metrics": {
			body:   reportBody(`"metrics":[{"name":"loss","value":0.23},{"name":"lr","value":4.2e-05},{"name":"tokens","value":9007199254740993}]`),
			code:   200,
			want:   reportBody(`"metrics":[{"name":"loss","value":"0.23"},{"name":"lr","value":"4.2e-05"},{"name":"tokens","value":"9007199254740993"}]`),
			writes: 1,
		},
		"null values": {
			body:   reportBody(`"progressPercentage":1,"estimatedRemainingSeconds":null,"metrics":null`),
			code:   200,
			want:   reportBody(`"progressPercentage":1`),
			writes: 1,
		},
		"unknown field": {
			body:   reportBody(`"progress_percentage":45,"estimatedRemainingSeconds":7`),
			code:   422,
			want:   "trainerStatus.progress_percentage: Forbidden: unknown field: use progressPercentage",
			writes: 1,
			kept:   `"estimatedRemainingSeconds":7`,
		},
		"unknown field of a metric": {
			body:   reportBody(`"metrics":[{"name":"loss","value":"1","step":7}]`),
			code:   422,
			want:   "trainerStatus.metrics[0].step: Forbidden: unknown field",
			writes: 1,
			kept:   `"metrics":[{"name":"loss","value":"1"` + stamp + `}]`,
		},
		"no trainerStatus": {
			body:   `{"progressPercentage":45}`,
			code:   422,
			want:   `progressPercentage: Forbidden: unknown field: put the report in "trainerStatus"`,
			writes: 1,
		},
		"trainerStatus of the wrong type": {body: `{"trainerStatus":45}`, code: 422, want: "trainerStatus: Invalid value: 45", writes: 1},
		"maximum metric length": {
			body:   reportBody(metricsJSON(results.MaxMetrics, long, long)),
			code:   200,
			want:   reportBody(metricsJSON(results.MaxMetrics, long, long)),
			writes: 1,
		},
		"too many metrics": {
			body:   reportBody(metricsJSON(results.MaxMetrics+1, "a", "1")),
			code:   422,
			want:   "trainerStatus.metrics: Too many: 65: must have at most 64 items",
			writes: 1,
			kept:   `"metrics":[{"name":"a","value":"1"` + stamp + `}]`, // A name has one value.
		},
		"empty report":       {body: `{}`, code: 200, want: `{}`},
		"null trainerStatus": {body: `{"trainerStatus":null}`, code: 200, want: `{}`},
		"invalid JSON":       {body: `progress`, code: 422, want: "Invalid payload"},
		"empty body":         {body: ``, code: 422, want: "Invalid payload"},
		"fractional percentage": {
			body:   reportBody(`"progressPercentage":4.5,"estimatedRemainingSeconds":7`),
			code:   422,
			want:   `trainerStatus.progressPercentage: Invalid value: 4.5: must be an integer`,
			writes: 1,
			kept:   `"estimatedRemainingSeconds":7`,
		},
		"percentage as a string": {
			body:   reportBody(`"progressPercentage":"45"`),
			code:   422,
			want:   `trainerStatus.progressPercentage: Invalid value: "45": must be an integer`,
			writes: 1,
		},
		"invalid timestamp": {
			body:   `{"trainerStatus":{"lastUpdatedTime":"yesterday"}}`,
			code:   422,
			want:   `trainerStatus.lastUpdatedTime: Invalid value: "yesterday"`,
			writes: 1,
		},
		"percentage above 100": {
			body:   reportBody(`"progressPercentage":101`),
			code:   422,
			want:   `trainerStatus.progressPercentage: Invalid value: 101: must be an integer between 0 and 100`,
			writes: 1,
			kept:   `"progressPercentage":null`,
		},
		"negative percentage": {
			body:   reportBody(`"progressPercentage":-1`),
			code:   422,
			want:   `between 0 and 100`,
			writes: 1,
		},
		"negative remaining time": {
			body:   reportBody(`"estimatedRemainingSeconds":-1`),
			code:   422,
			want:   `trainerStatus.estimatedRemainingSeconds`,
			writes: 1,
		},
		"timestamp before year 1": {
			body:   `{"trainerStatus":{"lastUpdatedTime":"0000-01-01T00:00:00+01:00"}}`,
			code:   422,
			want:   `before the year 1`,
			writes: 1,
		},
		"missing timestamp": {
			body:   `{"trainerStatus":{"progressPercentage":1}}`,
			code:   422,
			want:   `lastUpdatedTime: Required value`,
			writes: 1,
			kept:   `"progressPercentage":1`,
		},
		"invalid metrics": {
			body: reportBody(`"progressPercentage":45,"metrics":[{"name":"a","value":"1"},{"name":"no value"},{"value":"1"},` +
				`{"name":"flag","value":true},null,"text",{"name":"` + long + `x","value":"1"},{"name":"c","value":"` + long + `x"},{"name":"b","value":"2"}]`),
			code:   422,
			want:   `trainerStatus.metrics[1]: Invalid value: {"name":"no value"}: must have a name and a value`,
			writes: 1,
			kept:   `"metrics":[{"name":"a","value":"1"` + stampAt45 + `},{"name":"b","value":"2"` + stampAt45 + `}],"progressPercentage":45`,
		},
		"metrics of the wrong type": {
			body:   reportBody(`"progressPercentage":45,"metrics":{"loss":"0.5"}`),
			code:   422,
			want:   `must be a list`,
			writes: 1,
			kept:   `"progressPercentage":45`,
		},
		"body too large": {
			body: strings.Repeat(" ", maxBodyBytes) + testReportBody,
			code: 413,
			want: "exceeds the limit of 65536",
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			job := builders.TrainJob("a", withProgressDeadline)
			withFixture(t, func(t *testing.T, f *fixture) {
				got := f.post(job, f.addJobPod(job, "a-0").token(), c.body)
				if got.Code != c.code {
					t.Fatalf("got %d %s, want %d", got.Code, got.Body, c.code)
				}
				if c.code == http.StatusOK {
					if body := strings.TrimSpace(got.Body.String()); body != c.want {
						t.Errorf("got body %s, want %s", body, c.want)
					}
				} else {
					expectStatus(t, got, c.want)
				}
				if n := len(f.recordedWrites()); n != c.writes {
					t.Fatalf("got %d writes, want %d", n, c.writes)
				}
				for _, write := range f.writes {
					if !strings.Contains(write, c.kept) || !strings.Contains(write, `"lastProgressTime"`) {
						t.Errorf("got write %s, want lastProgressTime and %s", write, c.kept)
					}
				}
			}, job)
		})
	}
}

// expectStatus verifies that the response is a metav1.Status failure that contains the message.
func expectStatus(t *testing.T, got *httptest.ResponseRecorder, message string) {
	t.Helper()
	var status metav1.Status
	if err := json.Unmarshal(got.Body.Bytes(), &status); err != nil {
		t.Fatalf("failed to decode %s: %v", got.Body, err)
	}
	if status.Kind != "Status" || status.APIVersion != "v1" || status.Status != metav1.StatusFailure ||
		int(status.Code) != got.Code || status.Reason == "" {
		t.Errorf("got %+v, want a failure Status with code %d", status, got.Code)
	}
	if !strings.Contains(status.Message, message) {
		t.Errorf("got message %q, want it to contain %q", status.Message, message)
	}
	if kind := got.Header().Get("Content-Type"); kind != "application/json" {
		t.Errorf("got Content-Type %q, want application/json", kind)
	}
}

func TestUnknownPathsAndMethods(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		for _, c := range []struct {
			method, path string
			code         int
		}{
			{http.MethodGet, trainjob.ProgressPath("ns", "a"), http.StatusMethodNotAllowed},
			{http.MethodPost, "/", http.StatusNotFound},
			{http.MethodPost, trainjob.ProgressPath("ns", "a") + "/more", http.StatusNotFound},
			{http.MethodPost, trainjob.ProgressPath("ns", "a"), http.StatusForbidden},
		} {
			got := httptest.NewRecorder()
			f.server.ServeHTTP(got, httptest.NewRequest(c.method, c.path, strings.NewReader(testReportBody)))
			if got.Code != c.code {
				t.Errorf("%s %s: got %d, want %d", c.method, c.path, got.Code, c.code)
			}
			expectStatus(t, got, "")
		}
	})
}

func TestPerTrainJobRateLimit(t *testing.T) {
	job, other := builders.TrainJob("a", builders.UID("a-uid")), builders.TrainJob("b", builders.UID("b-uid"))
	withFixture(t, func(t *testing.T, f *fixture) {
		jobToken, otherToken := f.addJobPod(job, "a-0"), f.addJobPod(other, "b-0")
		for range jobBurst {
			f.report(job, jobToken, 1)
		}
		got := f.post(job, jobToken.token(), testReportBody)
		if got.Code != http.StatusTooManyRequests || got.Header().Get("Retry-After") != "1" {
			t.Errorf("got %d, Retry-After %q, want 429 and 1", got.Code, got.Header().Get("Retry-After"))
		}
		expectStatus(t, got, "rate limit exceeded")
		f.report(other, otherToken, 1) // other TrainJobs are not affected
		f.advance(time.Second)
		f.report(job, jobToken, 2)
	}, job, other)
}

func TestPerNamespaceRateLimit(t *testing.T) {
	job, sibling := builders.TrainJob("a", builders.UID("a-uid")), builders.TrainJob("b", builders.UID("b-uid"))
	other := builders.TrainJob("c", builders.UID("c-uid"))
	other.Namespace = "other"
	withFixture(t, func(t *testing.T, f *fixture) {
		f.server.namespaceLimiter = httpserver.NewRateLimiter(0.5, 2)
		jobToken, siblingToken, otherToken := f.addJobPod(job, "a-0"), f.addJobPod(sibling, "b-0"), f.addJobPod(other, "c-0")
		f.report(job, jobToken, 1)
		f.report(sibling, siblingToken, 1)
		got := f.post(sibling, siblingToken.token(), testReportBody)
		if got.Code != http.StatusTooManyRequests || got.Header().Get("Retry-After") != "2" {
			t.Errorf("got %d, Retry-After %q, want 429 and 2", got.Code, got.Header().Get("Retry-After"))
		}
		expectStatus(t, got, "namespace")
		f.report(other, otherToken, 1) // other namespaces are not affected
		f.advance(2 * time.Second)
		f.report(sibling, siblingToken, 2)
	}, job, sibling, other)
}
