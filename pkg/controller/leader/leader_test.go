package leader

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

// fakeLock is an in-memory resource lock that can be made to fail.
type fakeLock struct {
	mu            sync.Mutex
	record        *resourcelock.LeaderElectionRecord
	unavailable   bool
	taken         bool        // whether another replica holds the lock, which makes updates conflict
	busy          func() bool // reports whether work is in progress; called on each release
	busyOnRelease []bool      // the result of busy at each release
}

func (l *fakeLock) Get(context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unavailable {
		return nil, nil, errors.New("API server is unavailable")
	}
	if l.record == nil {
		return nil, nil, apierrors.NewNotFound(schema.GroupResource{Resource: "leases"}, "lease")
	}
	record := *l.record
	return &record, []byte(record.HolderIdentity + record.RenewTime.String()), nil
}

func (l *fakeLock) Create(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	return l.Update(ctx, record)
}

func (l *fakeLock) Update(_ context.Context, record resourcelock.LeaderElectionRecord) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unavailable {
		return errors.New("API server is unavailable")
	}
	if l.taken {
		return errors.New("conflict")
	}
	if record.HolderIdentity == "" {
		l.busyOnRelease = append(l.busyOnRelease, l.busy())
	}
	l.record = &record
	return nil
}

func (l *fakeLock) RecordEvent(string)                                           {}
func (l *fakeLock) Identity() string                                             { return "me" }
func (l *fakeLock) Describe() string                                             { return "memory" }
func (l *fakeLock) ObjectReference(string) (runtime.Object, map[string]struct{}) { return nil, nil }

func (l *fakeLock) injectFailure() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unavailable = true
}

var fastConfig = Config{
	LeaseDuration: metav1.Duration{Duration: 600 * time.Millisecond},
	RenewDeadline: metav1.Duration{Duration: 300 * time.Millisecond},
	RetryPeriod:   metav1.Duration{Duration: 50 * time.Millisecond},
}

// fakeWorker simulates a worker that is slow to stop.
type fakeWorker struct {
	started chan struct{}
	mu      sync.Mutex
	busy    bool
}

func (w *fakeWorker) work(ctx context.Context) {
	w.setBusy(true)
	close(w.started)
	<-ctx.Done()
	timer := time.NewTimer(100 * time.Millisecond)
	<-timer.C
	w.setBusy(false)
}

func (w *fakeWorker) setBusy(busy bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.busy = busy
}

func (w *fakeWorker) isBusy() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.busy
}

func TestReleaseLeaseOnShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeWorker{started: make(chan struct{})}
		lock := &fakeLock{busy: w.isBusy}
		ctx, stop := context.WithCancel(t.Context())
		result := make(chan error)
		go func() {
			result <- New(fastConfig).run(ctx, lock, w.work)
		}()
		<-w.started
		stop()
		if err := <-result; err != nil {
			t.Errorf("got error %v on graceful shutdown, want nil", err)
		}
		if len(lock.busyOnRelease) != 1 || lock.busyOnRelease[0] {
			t.Errorf("expected the lease to be released once, after the worker stopped (worker running at each release: %v)",
				lock.busyOnRelease)
		}
	})
}

func TestReleaseAfterTakeover(t *testing.T) {
	for name, unavailable := range map[string]bool{"the Lease shows the new leader": false, "the API server is unavailable": true} {
		lock := &fakeLock{
			record:      &resourcelock.LeaderElectionRecord{HolderIdentity: "another"},
			unavailable: unavailable,
			busy:        func() bool { return false },
		}
		New(fastConfig).release(t.Context(), lock)
		if lock.record.HolderIdentity != "another" {
			t.Errorf("%s: got lease holder %q, want %q", name, lock.record.HolderIdentity, "another")
		}
	}
}

// heldLease is a RoundTripper that serves the Lease of another replica. Each read adds step to its
// resourceVersion.
type heldLease struct {
	version int
	step    int
	// hangs specifies that the next read gets no response.
	hangs bool
}

func (l *heldLease) RoundTrip(request *http.Request) (*http.Response, error) {
	response := httptest.NewRecorder()
	if !strings.Contains(request.URL.Path, "/leases/") {
		response.WriteHeader(http.StatusForbidden)
		return response.Result(), nil
	}

	if l.hangs {
		l.hangs = false
		<-request.Context().Done()
		return nil, request.Context().Err()
	}

	l.version += l.step
	response.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(response, `{"metadata":{"resourceVersion":"%d"},"spec":{"holderIdentity":"another","leaseDurationSeconds":3600}}`, l.version)
	return response.Result(), nil
}

func TestRunWithoutLease(t *testing.T) {
	for name, c := range map[string]struct {
		elect       bool
		versionStep int
		hangs       bool
		wantWork    bool
		wantErr     error
	}{
		"leader election is disabled":              {wantWork: true},
		"a standby waits until it is stopped":      {elect: true, versionStep: 1},
		"a standby exits after a restore of etcd":  {elect: true, versionStep: -1, wantErr: ErrRestored},
		"a request hangs during a restore of etcd": {elect: true, versionStep: -1, hangs: true, wantErr: ErrRestored},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				config := fastConfig
				config.LeaderElect = c.elect
				config.ResourceNamespace = "system"
				config.ResourceName = "controller"
				server := &rest.Config{Transport: &heldLease{version: 100, step: c.versionStep, hangs: c.hangs}, QPS: -1}
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()

				var worked bool
				err := New(config).Run(ctx, server, func(context.Context) { worked = true })
				if worked != c.wantWork || !errors.Is(err, c.wantErr) {
					t.Errorf("got worked %t and error %v, want %t and %v", worked, err, c.wantWork, c.wantErr)
				}
			})
		})
	}
}

func TestRenewalFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeWorker{started: make(chan struct{})}
		lock := &fakeLock{busy: w.isBusy}
		result := make(chan error)
		go func() {
			result <- New(fastConfig).run(t.Context(), lock, w.work)
		}()
		<-w.started
		lock.injectFailure()
		if err := <-result; !errors.Is(err, ErrLeadershipLost) {
			t.Errorf("got error %v, want %v", err, ErrLeadershipLost)
		}
		if w.isBusy() {
			t.Error("expected workers to stop before Run returns")
		}
		if len(lock.busyOnRelease) != 0 {
			t.Error("expected the lease not to be released after leadership was lost")
		}
	})
}

func TestStandbyShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeWorker{started: make(chan struct{})}
		now := metav1.Now()
		lock := &fakeLock{busy: w.isBusy, record: &resourcelock.LeaderElectionRecord{
			HolderIdentity: "another", LeaseDurationSeconds: 3600, AcquireTime: now, RenewTime: now,
		}}
		ctx, stop := context.WithCancel(t.Context())
		result := make(chan error)
		go func() {
			result <- New(fastConfig).run(ctx, lock, w.work)
		}()
		stop()
		if err := <-result; err != nil {
			t.Errorf("got error %v on graceful shutdown, want nil", err)
		}
		if lock.record.HolderIdentity != "another" {
			t.Errorf("got lease holder %q, want %q", lock.record.HolderIdentity, "another")
		}
		select {
		case <-w.started:
			t.Error("expected workers not to start on a standby replica")
		default:
		}
	})
}

func TestHealthCheckFailsAfterLeaseExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lock := &fakeLock{busy: func() bool { return true }}
		elector := New(fastConfig)
		elector.watchdog = leaderelection.NewLeaderHealthzAdaptor(0)
		started, stuck := make(chan struct{}), make(chan struct{})
		result := make(chan error)
		go func() {
			result <- elector.run(t.Context(), lock, func(context.Context) { close(started); <-stuck })
		}()
		<-started
		if err := elector.Check(nil); err != nil {
			t.Errorf("health check failed while holding the lease: %v", err)
		}
		lock.injectFailure()
		deadline := time.After(10 * time.Second)
		for elector.Check(nil) == nil {
			select {
			case <-deadline:
				t.Fatal("timed out waiting for the health check to fail after the lease expired")
			case <-time.After(20 * time.Millisecond):
			}
		}
		close(stuck)
		if err := <-result; !errors.Is(err, ErrLeadershipLost) {
			t.Errorf("got error %v, want %v", err, ErrLeadershipLost)
		}
	})
}

func TestDrainTimeout(t *testing.T) {
	for name, c := range map[string]struct {
		lease, renew time.Duration
		elect        bool
		want         time.Duration
	}{
		"default durations":          {15 * time.Second, 10 * time.Second, true, 4 * time.Second},
		"short lease":                {5 * time.Second, 4 * time.Second, true, 800 * time.Millisecond},
		"long lease":                 {60 * time.Second, 40 * time.Second, true, 16 * time.Second},
		"capped by the grace period": {10 * time.Minute, time.Minute, true, 20 * time.Second},
		"leader election disabled":   {60 * time.Second, 40 * time.Second, false, 4 * time.Second},
	} {
		config := Config{LeaderElect: c.elect, LeaseDuration: metav1.Duration{Duration: c.lease}, RenewDeadline: metav1.Duration{Duration: c.renew}}
		if got := DrainTimeout(config); got != c.want {
			t.Errorf("%s: DrainTimeout() = %v, want %v", name, got, c.want)
		}
	}
}
