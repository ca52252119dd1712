package stack

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// A real API server rejects requests for only a moment after its restart, so a proxy prolongs that. A load
// balancer can hide the outage itself.
func TestPluginFollowWhileAPIServerStarts(t *testing.T) {
	t.Parallel()
	for _, code := range []int{http.StatusForbidden, http.StatusUnauthorized, http.StatusNotFound} {
		t.Run(http.StatusText(code), func(t *testing.T) {
			t.Parallel()
			p := newProject(t)
			env.NewRuntime(t, p.Namespace, harness.WithHeldPods(builders.TorchSpec()))
			env.NewTrainJob(t, p.Namespace, "b")

			var starting atomic.Bool
			var rejectedLogs, rejectedLists atomic.Int32
			proxy := p.useProxy(t, func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
				if !starting.Load() {
					return next.RoundTrip(r)
				}

				if strings.HasSuffix(r.URL.Path, "/log") {
					rejectedLogs.Add(1)
				} else {
					rejectedLists.Add(1)
				}

				return &http.Response{StatusCode: code, Body: http.NoBody}, nil
			})

			run := p.run(t, "--name=a train.py").WaitFor("Running\n", "0-0: step 200")
			logs := p.Start(t, "logs", "-f", "b").WaitFor("Running\n", "0-0: step 200", "0-1: step 200")

			starting.Store(true)
			proxy.CloseConnections()
			harness.Eventually(t, harness.Timeout, func() string {
				run.WaitFor("; retrying")
				logs.WaitFor("; retrying")
				if rejectedLogs.Load() < 6 || rejectedLists.Load() < 6 {
					return "the commands have not repeated their requests"
				}

				return ""
			})
			starting.Store(false)

			releasePods(t, p.Namespace, "a")
			releasePods(t, p.Namespace, "b")
			run.ExpectExit(0, "Complete\n")
			if stdout := logs.ExpectExit(0, "Complete\n").Stdout(); strings.Count(stdout, "\n") != 4 {
				t.Errorf("expected each of the four log lines once, got:\n%s", stdout)
			}
		})
	}
}
