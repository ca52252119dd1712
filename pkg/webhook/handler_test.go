package webhook

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	admissionv1 "k8s.io/api/admission/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	componentmetrics "k8s.io/component-base/metrics"

	"github.com/trainjob/controller/pkg/metrics"
	"github.com/trainjob/controller/pkg/util/httpserver"
)

// post sends a POST request to h and returns the recorded response.
func post(t testing.TB, h http.Handler, path string, body []byte) *httptest.ResponseRecorder {
	t.Helper()
	request := httptest.NewRequest(http.MethodPost, path, bytes.NewReader(body))
	request.Header.Set("Content-Type", "application/json; charset=utf-8")
	recorder := httptest.NewRecorder()
	h.ServeHTTP(recorder, request)
	return recorder
}

// decodeResponse decodes an AdmissionReview response and checks that it is well formed.
func decodeResponse(t testing.TB, recorder *httptest.ResponseRecorder, uid string) *admissionv1.AdmissionResponse {
	t.Helper()
	var review admissionv1.AdmissionReview
	decoder := json.NewDecoder(recorder.Body)
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&review); err != nil {
		t.Fatalf("failed to decode the response with status %d: %v", recorder.Code, err)
	}
	response := review.Response
	switch {
	case recorder.Code != http.StatusOK || review.TypeMeta != reviewTypeMeta || response == nil:
		t.Fatalf("got status %d and %+v, want 200 and an AdmissionReview with a response", recorder.Code, review)
	case string(response.UID) != uid:
		t.Fatalf("response UID = %q, want %q", response.UID, uid)
	case (response.Patch == nil) != (response.PatchType == nil) || (response.Patch != nil && !response.Allowed):
		t.Fatalf("inconsistent response: allowed %v, patch type %v, patch %s", response.Allowed, response.PatchType, response.Patch)
	case !response.Allowed && (response.Result == nil || response.Result.Message == "" || response.Result.Code < 400 || response.Result.Reason == ""):
		t.Fatalf("expected the denial to have a message, code and reason, got %+v", response.Result)
	}
	for _, warning := range response.Warnings {
		if strings.ContainsAny(warning, "\n\r") || utf8.RuneCountInString(warning) > maxWarningLength {
			t.Fatalf("got warning %q, want a single line within the length limit", warning)
		}
	}
	return response
}

func newTestHandler(admit admitFunc) *handler {
	return &handler{path: "/x", admit: admit, metrics: metrics.NewWebhook("/x"), limits: newLimits(1, 1)}
}

func allowAll(context.Context, *admissionv1.AdmissionRequest) (admissionv1.AdmissionResponse, error) {
	return admissionv1.AdmissionResponse{}, nil
}

func TestReviewResults(t *testing.T) {
	for _, tc := range []struct {
		err  error
		code int32
		want metrics.ReviewResult
	}{
		{want: metrics.ReviewAllowed},
		{err: apierrors.NewBadRequest("no"), code: 400, want: metrics.ReviewDenied},
		{err: errors.New("broken"), code: 500, want: metrics.ReviewError},
		{err: fmt.Errorf("get runtime: %w", apierrors.NewUnauthorized("expired")), code: 500, want: metrics.ReviewError},
		{err: errPanic, code: 500, want: metrics.ReviewPanic},
	} {
		h := newTestHandler(func(context.Context, *admissionv1.AdmissionRequest) (admissionv1.AdmissionResponse, error) {
			return admissionv1.AdmissionResponse{Warnings: []string{"careful"}}, tc.err
		})
		response, got := h.review(t.Context(), &admissionv1.AdmissionRequest{Operation: admissionv1.Create})
		if got != tc.want || response.Allowed != (tc.err == nil) || len(response.Warnings) != 1 || (tc.err != nil && response.Result.Code != tc.code) {
			t.Errorf("review() with admit error %v = %s, %+v; want %s with code %d", tc.err, got, response, tc.want, tc.code)
		}
	}
}

func TestMalformedRequests(t *testing.T) {
	h := newTestHandler(func(context.Context, *admissionv1.AdmissionRequest) (admissionv1.AdmissionResponse, error) {
		t.Error("unexpected call to admit for a malformed request")
		return admissionv1.AdmissionResponse{}, nil
	})
	large := `{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","request":{"uid":"a","object":"` + strings.Repeat("x", maxBodyBytes) + `"}}`
	cases := map[string]struct {
		method, media, body string
		status              int
		want                string
	}{
		"wrong media type": {"POST", "application/yaml", "{}", 415, "application/yaml"},
		"no media type":    {"POST", "", "{}", 415, "must be application/json"},
		"empty body":       {"POST", "application/json", "", 400, "failed to decode AdmissionReview"},
		"invalid JSON":     {"POST", "application/json", "hello", 400, "failed to decode AdmissionReview"},
		"JSON array":       {"POST", "application/json", "[]", 400, "failed to decode AdmissionReview"},
		"null":             {"POST", "application/json", "null", 400, `apiVersion ""`},
		"wrong kind":       {"POST", "application/json", `{"apiVersion":"v1","kind":"Pod"}`, 400, `kind "Pod"`},
		"wrong version": {
			"POST", "application/json",
			`{"apiVersion":"admission.k8s.io/v1beta1","kind":"AdmissionReview","request":{"uid":"a"}}`,
			400, "v1beta1",
		},
		"keys are case-sensitive": {
			"POST", "application/json",
			`{"APIVersion":"admission.k8s.io/v1","Kind":"AdmissionReview","request":{"uid":"a"}}`,
			400, `apiVersion ""`,
		},
		"no request": {"POST", "application/json", `{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview"}`, 400, "missing request"},
		"no UID":     {"POST", "application/json", `{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","request":{}}`, 400, "uid"},
		"UID of the wrong type": {
			"POST",
			"application/json",
			`{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","request":{"uid":7}}`,
			400,
			"uid",
		},
		"body too large": {"POST", "application/json", large, 413, "exceeds the limit"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			for _, known := range []bool{true, false} {
				request := httptest.NewRequest(tc.method, "/x", strings.NewReader(tc.body))
				if !known {
					request.ContentLength = -1 // Chunked encoding.
				}
				request.Header.Set("Content-Type", tc.media)
				recorder := httptest.NewRecorder()
				h.ServeHTTP(recorder, request)
				if recorder.Code != tc.status || !strings.Contains(recorder.Body.String(), tc.want) {
					t.Errorf("got %d %q, want %d with %q", recorder.Code, recorder.Body, tc.status, tc.want)
				}
			}
		})
	}
}

const minimalReview = `{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","request":{"uid":"a","operation":"CREATE"}}`

func TestPanicRecovery(t *testing.T) {
	panics := true
	h := newTestHandler(func(context.Context, *admissionv1.AdmissionRequest) (admissionv1.AdmissionResponse, error) {
		if panics {
			panic("a bug")
		}
		return admissionv1.AdmissionResponse{}, nil
	})
	response := decodeResponse(t, post(t, h, "/x", []byte(minimalReview)), "a")
	if response.Allowed || response.Result.Code != http.StatusInternalServerError || strings.Contains(response.Result.Message, "a bug") {
		t.Errorf("got %+v, want a denial with code 500 that does not include the panic value", response.Result)
	}
	panics = false
	if !decodeResponse(t, post(t, h, "/x", []byte(minimalReview)), "a").Allowed {
		t.Error("expected the request after the panic to be allowed")
	}
}

func TestQueuedRequestCancellation(t *testing.T) {
	large := `{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","request":{"uid":"a","operation":"CREATE","name":"` +
		strings.Repeat("x", maxSmallBodyBytes) + `"}}`
	cases := map[string]struct {
		body   string
		slots  func(*handler) *httpserver.Semaphore
		media  string
		result string
	}{
		"waiting for a review slot":       {minimalReview, func(h *handler) *httpserver.Semaphore { return h.reviewSem }, "application/json", "error"},
		"waiting for a large body slot":   {large, func(h *handler) *httpserver.Semaphore { return h.largeBodySem }, "application/json", "error"},
		"malformed request does not wait": {minimalReview, func(h *handler) *httpserver.Semaphore { return h.reviewSem }, "text/plain", "malformed"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			h := newTestHandler(allowAll)
			registry := componentmetrics.NewKubeRegistry()
			if err := h.metrics.Register(registry.Register); err != nil {
				t.Fatal(err)
			}
			tc.slots(h).Acquire(t.Context(), "192.0.2.1") // The address of httptest.NewRequest.
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			request := httptest.NewRequest(http.MethodPost, "/x", strings.NewReader(tc.body)).WithContext(ctx)
			request.Header.Set("Content-Type", tc.media)
			h.ServeHTTP(httptest.NewRecorder(), request) // Must not block.
			families, err := registry.Gather()
			if err != nil {
				t.Fatal(err)
			}
			var counted []string
			for _, family := range families {
				for _, series := range family.GetMetric() {
					for _, label := range series.GetLabel() {
						if label.GetName() == "result" {
							counted = append(counted, label.GetValue())
						}
					}
				}
			}
			if diff := cmp.Diff([]string{tc.result}, counted); diff != "" {
				t.Errorf("unexpected results (-want +got):\n%s", diff)
			}
			if n := h.reviewSem.Len() + h.largeBodySem.Len(); n != 1 {
				t.Errorf("got %d semaphore slots in use, want 1", n)
			}
		})
	}
}

func TestLargeReview(t *testing.T) {
	name := strings.Repeat("x", 3*maxSmallBodyBytes)
	large := `{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","request":{"uid":"a","operation":"CREATE","name":"` + name + `"}}`
	h := newTestHandler(func(_ context.Context, request *admissionv1.AdmissionRequest) (admissionv1.AdmissionResponse, error) {
		if request.Name != name {
			t.Errorf("len(request.Name) = %d, want %d", len(request.Name), len(name))
		}
		return admissionv1.AdmissionResponse{}, nil
	})
	for _, known := range []bool{true, false} {
		request := httptest.NewRequest(http.MethodPost, "/x", strings.NewReader(large))
		if !known {
			request.ContentLength = -1
		}
		request.Header.Set("Content-Type", "application/json")
		recorder := httptest.NewRecorder()
		h.ServeHTTP(recorder, request)
		if !decodeResponse(t, recorder, "a").Allowed {
			t.Error("expected the request to be allowed")
		}
	}
	if n := h.reviewSem.Len() + h.largeBodySem.Len(); n != 0 {
		t.Errorf("got %d semaphore slots in use, want 0", n)
	}
}

func TestTruncateWarnings(t *testing.T) {
	long := strings.Repeat("ä", 300)
	cases := map[string]struct{ warnings, want []string }{
		"none":           {nil, nil},
		"short warnings": {[]string{"one", "two"}, []string{"one", "two"}},
		"multiple lines": {[]string{"one\n two\r\n\tthree"}, []string{"one two three"}},
		"long warning":   {[]string{long}, []string{strings.Repeat("ä", 255) + "…"}},
		"total length exceeded": {
			slices.Repeat([]string{long}, 20),
			append(slices.Repeat([]string{strings.Repeat("ä", 255) + "…"}, 15), "and 5 more warnings"),
		},
		"many short warnings": {slices.Repeat([]string{"x"}, 100), slices.Repeat([]string{"x"}, 100)},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, truncateWarnings(tc.warnings)); diff != "" {
				t.Errorf("unexpected warnings (-want +got):\n%s", diff)
			}
		})
	}
}

// A request whose caller has already timed out is skipped, so that it does not delay other requests.
func TestTimedOutRequest(t *testing.T) {
	reviewed := 0
	h := newTestHandler(func(ctx context.Context, _ *admissionv1.AdmissionRequest) (admissionv1.AdmissionResponse, error) {
		reviewed++
		if _, limited := ctx.Deadline(); !limited {
			t.Error("expected the context to have a deadline")
		}
		return admissionv1.AdmissionResponse{}, nil
	})
	request := func(ctx context.Context, address string) *http.Request {
		r := httptest.NewRequest(http.MethodPost, address, strings.NewReader(minimalReview)).WithContext(ctx)
		r.Header.Set("Content-Type", "application/json")
		return r
	}
	h.ServeHTTP(httptest.NewRecorder(), request(t.Context(), "/x?timeout=5s"))
	h.ServeHTTP(httptest.NewRecorder(), request(t.Context(), "/x"))
	if reviewed != 2 {
		t.Fatalf("admit was called %d times, want 2", reviewed)
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	response, result := h.review(canceled, &admissionv1.AdmissionRequest{UID: "a", Operation: admissionv1.Create})
	if reviewed != 2 || response.Allowed || response.UID != "a" || result != metrics.ReviewError {
		t.Errorf("canceled request: got %d admit calls, response %+v and result %v, want no calls and an error",
			reviewed-2, response, result)
	}
	h.ServeHTTP(httptest.NewRecorder(), request(t.Context(), "/x?timeout=1ns"))
	if reviewed != 2 {
		t.Error("unexpected call to admit after the timeout")
	}
}

func TestReviewTimeout(t *testing.T) {
	for address, want := range map[string]time.Duration{
		"/x": 30 * time.Second, "/x?timeout=5s": 5 * time.Second, "/x?timeout=1h": 30 * time.Second,
		"/x?timeout=-1s": 30 * time.Second, "/x?timeout=x": 30 * time.Second,
	} {
		if got := reviewTimeout(httptest.NewRequest(http.MethodPost, address, nil)); got != want {
			t.Errorf("reviewTimeout(%s) = %v, want %v", address, got, want)
		}
	}
}

// All requests come from one API server.
func TestBusyNamespaceDoesNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running atomic.Int32
		unblock := make(chan struct{})
		h := newTestHandler(func(_ context.Context, request *admissionv1.AdmissionRequest) (admissionv1.AdmissionResponse, error) {
			if request.Namespace == "busy" {
				running.Add(1)
				<-unblock
			}
			return admissionv1.AdmissionResponse{}, nil
		})
		h.limits = newLimits(maxConcurrentReviews, maxLargeBodies)
		review := func(namespace string) *httptest.ResponseRecorder {
			return post(t, h, "/x", []byte(strings.Replace(minimalReview, `"uid"`, `"namespace":"`+namespace+`","uid"`, 1)))
		}
		defer close(unblock)
		for range 2 * maxConcurrentReviews {
			go review("busy")
		}
		synctest.Wait()
		if got := running.Load(); got != maxReviewsPerNamespace {
			t.Errorf("got %d concurrent reviews for one namespace, want %d", got, maxReviewsPerNamespace)
		}
		if !decodeResponse(t, review("other"), "a").Allowed {
			t.Error("expected the request for another namespace to be allowed")
		}
	})
}
