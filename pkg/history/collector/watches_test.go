package collector

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	clocktesting "k8s.io/utils/clock/testing"

	"github.com/trainjob/controller/test/util/builders"
)

func TestWatches(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("forbidden") {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer server.Close()

	// The watches open at second 0. The steps apply to that of pods, start at second 100, and take one second each.
	for name, tc := range map[string]struct {
		steps        string
		since, until int
		gapStart     int
	}{
		"a renewal is no gap":             {steps: "close watch", since: 0, until: 200},
		"a watch does not return":         {steps: "close", since: 0, until: 100},
		"a watch is rejected":             {steps: "close forbidden", since: 0, until: 100},
		"a watch returns late":            {steps: "close - - - - - watch", since: 106, until: 200, gapStart: 100},
		"a list is a gap":                 {steps: "close list watch", since: 101, until: 200, gapStart: 100},
		"a streaming list is a gap":       {steps: "close stream", since: 101, until: 200, gapStart: 100},
		"an expired watch is part of one": {steps: "close - - - - - watch close list watch", since: 109, until: 200, gapStart: 100},
	} {
		t.Run(name, func(t *testing.T) {
			clock := clocktesting.NewFakeClock(builders.Epoch)
			watches := NewWatches(clock)
			client := &http.Client{Transport: watches.Wrap(server.Client().Transport)}
			get := func(path string) (closeBody func()) {
				request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+path, http.NoBody)
				if err != nil {
					t.Fatal(err)
				}
				response, err := client.Do(request)
				if err != nil {
					t.Fatal(err)
				}
				closeBody = func() { _ = response.Body.Close() }
				t.Cleanup(closeBody)
				return closeBody
			}

			get("/apis/trainjobs?watch=true")
			get("/apis/jobsets?watch=true")
			closePods := get("/api/pods?watch=true")
			clock.SetTime(builders.Time(100))
			queries := map[string]string{
				"watch": "watch=true", "list": "", "stream": "watch=true&sendInitialEvents=true", "forbidden": "watch=true&forbidden",
			}
			for step := range strings.FieldsSeq(tc.steps) {
				if query, found := queries[step]; found {
					closePods = get("/api/pods?" + query)
				} else if step == "close" {
					closePods()
				}
				clock.Step(time.Second)
			}

			clock.SetTime(builders.Time(200))
			if since, until := watches.period(); !since.Equal(builders.Time(tc.since)) || !until.Equal(builders.Time(tc.until)) {
				t.Errorf("got the period from %v to %v, want seconds %d to %d", since, until, tc.since, tc.until)
			}
			if got := watches.lastGap(clock.Now()).Start; tc.gapStart > 0 && !got.Equal(builders.Time(tc.gapStart)) {
				t.Errorf("got a gap from %v, want second %d", got, tc.gapStart)
			}
		})
	}
}
