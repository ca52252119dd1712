package process

import (
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// launchBehindProxy starts a controller that connects through proxy, and does not wait for it to become ready.
func launchBehindProxy(t *testing.T, proxy *harness.APIProxy, flags ...string) *harness.Controller {
	t.Helper()
	kubeconfig, logFile := proxy.Kubeconfig(t, env.ControllerKubeconfig()), filepath.Join(t.TempDir(), "controller.log")
	c, err := harness.LaunchController(env.Binary, kubeconfig, logFile, append(flags, harness.LeaseNamespaceFlag, "--webhook=false")...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Kill() })
	return c
}

// expectNoSnapshot checks that the controller does not start to sync a new TrainJob.
func expectNoSnapshot(t *testing.T, namespace, name string) {
	t.Helper()
	harness.Consistently(t, 2*time.Second, func() string {
		if env.GetSnapshot(t, namespace, name) != nil {
			return "the controller created a snapshot, want no writes"
		}
		return ""
	})
}

// A worker that started earlier would take an object that is not cached yet for a deleted one.
func TestWorkersWaitForCaches(t *testing.T) {
	env.StopControllerForTest(t)
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.PlainSpec())
	job := env.NewTrainJob(t, namespace, "a")
	proxy := harness.NewAPIProxy(t, env.Config, nil)
	proxy.Hold("pods")
	c := launchBehindProxy(t, proxy, "--leader-elect=false")
	harness.Eventually(t, harness.Timeout, func() string {
		if body, err := c.Get(t.Context(), "/readyz"); !strings.HasSuffix(body, "have not synced: pods\n") {
			return fmt.Sprintf("expected only the pod cache to be unsynced, got: %v", err)
		}
		return ""
	})
	expectNoSnapshot(t, namespace, job.Name)

	proxy.Release("pods")
	env.WaitForJobSet(t, job, false)
}

// The leader waits for the retry period and then tries to renew the Lease until the renew deadline. With these flags, its
// workers therefore keep running for three seconds after the Lease has expired, as they do briefly after a pause.
func TestNoWritesAfterLeaseExpiry(t *testing.T) {
	const leaseDuration = 5 * time.Second
	env.StopControllerForTest(t)
	namespace := env.Namespace(t)
	env.NewRuntime(t, namespace, builders.PlainSpec())

	// The first write acquires the Lease, and the second renews it immediately. The proxy rejects all later writes.
	var leaseWrites atomic.Int32
	renewed := make(chan struct{})
	proxy := harness.NewAPIProxy(t, env.Config, func(next http.RoundTripper) http.RoundTripper {
		return harness.RoundTripperFunc(func(request *http.Request) (*http.Response, error) {
			if request.Method != http.MethodGet && strings.Contains(request.URL.Path, "/leases") {
				switch n := leaseWrites.Add(1); {
				case n == 2:
					close(renewed)
				case n > 2:
					return nil, errors.New("the Lease is unavailable")
				}
			}
			return next.RoundTrip(request)
		})
	})
	launchBehindProxy(t, proxy, append(setUpLeaderElection(t),
		"--leader-elect-lease-duration="+leaseDuration.String(), "--leader-elect-renew-deadline=4.5s", "--leader-elect-retry-period=3.5s")...)
	select {
	case <-renewed:
	case <-time.After(time.Minute):
		t.Fatal("the controller did not renew the Lease")
	}
	<-time.After(leaseDuration)

	env.NewTrainJob(t, namespace, "a")
	expectNoSnapshot(t, namespace, "a")
}
