package leader

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/utils/clock"
)

var errFenced = errors.New("request not sent: this replica does not hold the Lease")

// fence tracks when this replica's Lease expires. The elector detects a lost Lease only when its goroutine
// runs, so a process that was paused or starved of CPU could briefly keep writing concurrently
// with the new leader. The fence checks the clock on every write instead. Requests that are
// already in flight when the Lease expires are guarded by their preconditions.
type fence struct {
	clock clock.PassiveClock
	lease time.Duration
	// expiry is nil until the Lease is first acquired.
	expiry atomic.Pointer[time.Time]
}

// allowsWrites reports whether this replica holds the Lease and is allowed to write.
func (f *fence) allowsWrites() bool {
	// The monotonic clock stops while the machine is suspended, and the wall clock can be set back.
	// Check both.
	now := f.clock.Now()
	expiry := f.expiry.Load()
	return expiry != nil && now.Before(*expiry) && now.Round(0).Before(expiry.Round(0))
}

// recordRenewal computes the Lease expiration time, starting from when the renewal request was
// sent. No other replica can have observed the renewal before that time. The duration is truncated
// to match leaseDurationSeconds.
func (f *fence) recordRenewal(sent time.Time) {
	f.expiry.Store(new(sent.Add(f.lease.Truncate(time.Second))))
}

// fencedTransport rejects writes while the Lease is not held.
type fencedTransport struct {
	fence *fence
	next  http.RoundTripper
}

func (t *fencedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Method == http.MethodGet || t.fence.allowsWrites() {
		return t.next.RoundTrip(request)
	}
	if request.Body != nil {
		_ = request.Body.Close() // A RoundTripper must close the body, even on error.
	}
	return nil, errFenced
}

// WrappedRoundTripper implements apimachinery's net.RoundTripperWrapper.
func (t *fencedTransport) WrappedRoundTripper() http.RoundTripper { return t.next }

// fencingLock records each Lease renewal in the fence. It calls the lost callback as soon as
// another replica acquires the Lease, without waiting for the renew deadline.
type fencingLock struct {
	resourcelock.Interface
	fence *fence
	lost  func()
}

func (l *fencingLock) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	record, raw, err := l.Interface.Get(ctx)
	if err != nil {
		return record, raw, err
	}

	wasLeader := l.fence.expiry.Load() != nil
	heldByOther := record.HolderIdentity != "" && record.HolderIdentity != l.Identity()
	if wasLeader && heldByOther {
		l.lost()
	}

	return record, raw, nil
}

func (l *fencingLock) Create(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	return l.write(ctx, record, l.Interface.Create)
}

func (l *fencingLock) Update(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	return l.write(ctx, record, l.Interface.Update)
}

func (l *fencingLock) write(
	ctx context.Context, record resourcelock.LeaderElectionRecord, write func(context.Context, resourcelock.LeaderElectionRecord) error,
) error {
	sent := l.fence.clock.Now()
	err := write(ctx, record)
	if err == nil && record.HolderIdentity == l.Identity() {
		l.fence.recordRenewal(sent)
	}
	return err
}
