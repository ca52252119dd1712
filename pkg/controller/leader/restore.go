package leader

import (
	"context"
	"errors"
	"sync"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	coordinationclient "k8s.io/client-go/kubernetes/typed/coordination/v1"
)

// ErrRestored is returned when etcd has been restored from a backup. The process must exit, because
// its watches would wait for resource versions that are now in the future, without any error.
var ErrRestored = errors.New("the Lease has an older resourceVersion than before, so etcd was restored and the caches are invalid")

// restoreDetector is a client for one Lease that notices if its resourceVersion decreases. A standby
// needs it most, because it has caches but does not exit during an outage.
type restoreDetector struct {
	coordinationclient.LeaseInterface
	onRestore func()

	mu     sync.Mutex
	latest string
}

// Leases implements coordinationclient.LeasesGetter.
func (d *restoreDetector) Leases(string) coordinationclient.LeaseInterface { return d }

func (d *restoreDetector) Get(ctx context.Context, name string, options metav1.GetOptions) (*coordinationv1.Lease, error) {
	return d.check(d.LeaseInterface.Get(ctx, name, options))
}

func (d *restoreDetector) Create(ctx context.Context, lease *coordinationv1.Lease, options metav1.CreateOptions) (*coordinationv1.Lease, error) {
	return d.check(d.LeaseInterface.Create(ctx, lease, options))
}

func (d *restoreDetector) Update(ctx context.Context, lease *coordinationv1.Lease, options metav1.UpdateOptions) (*coordinationv1.Lease, error) {
	return d.check(d.LeaseInterface.Update(ctx, lease, options))
}

func (d *restoreDetector) check(lease *coordinationv1.Lease, err error) (*coordinationv1.Lease, error) {
	if err != nil {
		return lease, err
	}

	d.mu.Lock()
	defer d.mu.Unlock()

	if order, err := resourceversion.CompareResourceVersion(lease.ResourceVersion, d.latest); err == nil && order < 0 {
		d.onRestore()
		return nil, ErrRestored
	}
	d.latest = lease.ResourceVersion

	return lease, nil
}
