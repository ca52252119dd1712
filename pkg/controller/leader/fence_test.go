package leader

import (
	"errors"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	clocktesting "k8s.io/utils/clock/testing"

	_ "github.com/trainjob/controller/test/util/testlog" // Keeps the logs out of the output.
)

// successRoundTripper is a RoundTripper for which every request succeeds.
type successRoundTripper struct{}

func (successRoundTripper) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(""))}, nil
}

func TestFencedTransport(t *testing.T) {
	now := clocktesting.NewFakePassiveClock(time.Unix(1000, 0))
	f := &fence{clock: now, lease: 10 * time.Second}
	lock := &fencingLock{Interface: &fakeLock{}, fence: f, lost: func() { t.Error("unexpected call to the lost callback") }}
	connection := &fencedTransport{fence: f, next: successRoundTripper{}}
	try := func(method string) error {
		request, err := http.NewRequestWithContext(t.Context(), method, "https://api/", strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		response, err := connection.RoundTrip(request)
		if err == nil {
			response.Body.Close()
		}
		return err
	}
	expect := func(when string, open bool) {
		t.Helper()
		for _, method := range []string{http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
			if err := try(method); (err == nil) != open || (err != nil && !errors.Is(err, errFenced)) {
				t.Errorf("%s: %s request returned error %v, want allowed=%t", when, method, err, open)
			}
		}
		if err := try(http.MethodGet); err != nil {
			t.Errorf("%s: unexpected error for GET request: %v", when, err)
		}
	}
	expect("before acquiring the lease", false)
	renew := func(holder string) {
		if err := lock.Update(t.Context(), resourcelock.LeaderElectionRecord{HolderIdentity: holder}); err != nil {
			t.Fatal(err)
		}
	}
	renew("me")
	expect("after acquiring the lease", true)
	now.SetTime(now.Now().Add(10*time.Second - 1))
	expect("just before expiry", true)
	now.SetTime(now.Now().Add(1))
	expect("at expiry", false)
	renew("me")
	expect("after renewal", true)
	lock.Interface.(*fakeLock).injectFailure()
	now.SetTime(now.Now().Add(10 * time.Second))
	if err := lock.Update(t.Context(), resourcelock.LeaderElectionRecord{HolderIdentity: "me"}); err == nil {
		t.Fatal("renewal succeeded, want an error")
	}
	expect("after a failed renewal", false)
}

func TestFence(t *testing.T) {
	for name, c := range map[string]struct {
		elect bool
		want  error
	}{
		"a standby cannot write":      {elect: true, want: errFenced},
		"leader election is disabled": {},
	} {
		t.Run(name, func(t *testing.T) {
			write := func(config *rest.Config) error {
				client, err := kubernetes.NewForConfig(config)
				if err != nil {
					t.Fatal(err)
				}
				return client.CoreV1().Pods("default").Delete(t.Context(), "a", metav1.DeleteOptions{})
			}

			config := &rest.Config{Transport: successRoundTripper{}}
			if err := write(New(Config{LeaderElect: c.elect}).Fence(config)); !errors.Is(err, c.want) {
				t.Errorf("got error %v, want %v", err, c.want)
			}
			if err := write(config); err != nil {
				t.Errorf("got error %v with the original config, want nil", err)
			}
		})
	}
}

func TestLeaseLossDetection(t *testing.T) {
	for name, c := range map[string]struct {
		leader bool
		holder string
		want   bool
	}{
		"another replica has taken over":          {leader: true, holder: "another", want: true},
		"the leader reads its own Lease":          {leader: true, holder: "me"},
		"an administrator has cleared the holder": {leader: true},
		"a standby reads the leader's Lease":      {holder: "another"},
	} {
		var lost bool
		lock := &fencingLock{
			Interface: &fakeLock{record: &resourcelock.LeaderElectionRecord{HolderIdentity: c.holder}},
			fence:     &fence{},
			lost:      func() { lost = true },
		}
		if c.leader {
			lock.fence.recordRenewal(time.Now())
		}
		if _, _, err := lock.Get(t.Context()); err != nil || lost != c.want {
			t.Errorf("%s: got lost %t and error %v, want lost %t", name, lost, err, c.want)
		}
	}
}

func TestFenceClockChanges(t *testing.T) {
	start := time.Now()
	for name, c := range map[string]struct {
		lease              time.Duration
		running, suspended time.Duration
		open               bool
	}{
		"lease is valid":                              {lease: 10 * time.Second, running: 9 * time.Second, open: true},
		"lease has expired":                           {lease: 10 * time.Second, running: 10 * time.Second},
		"suspended until the lease expires":           {lease: 10 * time.Second, running: time.Second, suspended: 9 * time.Second},
		"suspended for less than the remaining lease": {lease: 10 * time.Second, running: time.Second, suspended: 8 * time.Second, open: true},
		"wall clock set back after expiry":            {lease: 10 * time.Second, running: 10 * time.Second, suspended: -time.Hour},
		"wall clock set back before expiry":           {lease: 10 * time.Second, running: 9 * time.Second, suspended: -time.Hour, open: true},
		"at the truncated lease duration":             {lease: 2900 * time.Millisecond, running: 2 * time.Second},
		"before the truncated lease duration":         {lease: 2900 * time.Millisecond, running: 2*time.Second - 1, open: true},
	} {
		now := clocktesting.NewFakePassiveClock(start)
		f := &fence{clock: now, lease: c.lease}
		f.recordRenewal(start)
		now.SetTime(timeAfterSuspend(start, c.running, c.suspended))
		if got := f.allowsWrites(); got != c.open {
			t.Errorf("%s: allowsWrites() = %v, want %v", name, got, c.open)
		}
	}
}

// timeAfterSuspend returns the time after a simulated system suspend. The monotonic clock advances
// by the running duration, and the wall clock by running+suspended. The time package has no API for
// constructing such a value.
func timeAfterSuspend(start time.Time, running, suspended time.Duration) time.Time {
	at := start.Add(running + suspended)
	monotonic := reflect.ValueOf(&at).Elem().FieldByName("ext")
	*(*int64)(monotonic.Addr().UnsafePointer()) -= int64(suspended)
	return at
}

func TestTimeAfterSuspend(t *testing.T) {
	start := time.Now()
	at := timeAfterSuspend(start, time.Second, time.Hour)
	monotonicElapsed, wallElapsed := at.Sub(start), at.Round(0).Sub(start.Round(0))
	if monotonicElapsed != time.Second || wallElapsed != time.Hour+time.Second {
		t.Errorf("got monotonic duration %s and wall clock duration %s, want 1s and 1h0m1s", monotonicElapsed, wallElapsed)
	}
}

func TestStopOnLeaderChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeWorker{started: make(chan struct{})}
		lock := &fakeLock{busy: w.isBusy}
		slow := fastConfig
		slow.LeaseDuration.Duration, slow.RenewDeadline.Duration = 2*time.Hour, time.Hour
		result := make(chan error)
		go func() {
			result <- New(slow).run(t.Context(), lock, w.work)
		}()
		<-w.started
		lock.simulateTakeover("another")
		select {
		case err := <-result:
			if !errors.Is(err, ErrLeadershipLost) {
				t.Errorf("got error %v, want %v", err, ErrLeadershipLost)
			}
		case <-time.After(30 * time.Second):
			t.Fatal("the previous leader did not stop after losing the lease")
		}
	})
}

// simulateTakeover simulates another replica acquiring the Lease. Later updates fail with a conflict.
func (l *fakeLock) simulateTakeover(holder string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := metav1.Now()
	l.record = &resourcelock.LeaderElectionRecord{HolderIdentity: holder, LeaseDurationSeconds: 3600, AcquireTime: now, RenewTime: now}
	l.taken = true
}
