package leader

import (
	"context"
	"errors"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	coordinationclient "k8s.io/client-go/kubernetes/typed/coordination/v1"
)

// ErrRestored is returned when etcd has been restored from a backup. The process must exit, because
// its watches would wait for resource versions that are now in the future, without any error.
var ErrRestored = errors.New("etcd was restored from a backup, so the caches are invalid: the Lease's resourceVersion has decreased")

// restoreDetector is a client for one Lease that notices if its resourceVersion decreases. A standby
// needs it most, because it has caches but does not exit during an outage.
type restoreDetector struct {
	coordinationclient.LeaseInterface
	onRestore func()
	// latest is the last resourceVersion received. Leader election sends one request at a time.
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

// check passes on the result of a request, unless its Lease is older than the previous one.
func (d *restoreDetector) check(lease *coordinationv1.Lease, err error) (*coordinationv1.Lease, error) {
	if err != nil {
		return lease, err
	}

	if order, err := resourceversion.CompareResourceVersion(lease.ResourceVersion, d.latest); err == nil && order < 0 {
		d.onRestore()
		return nil, ErrRestored
	}
	d.latest = lease.ResourceVersion

	return lease, nil
}
