package cluster

import (
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// startupPeriod is how long a restarted API server can reject valid requests, because it has not
// loaded its CRDs or RBAC rules yet.
const startupPeriod = 30 * time.Second

// Retrier decides which errors a command survives while it repeats a request. The zero value is
// ready to use.
type Retrier struct {
	// mayBeRestarting is true once an error can be that of an API server that is starting.
	mayBeRestarting bool
	// rejectedSince is the time of the first of the current errors that are not outages.
	rejectedSince time.Time
}

// RecordSuccess records that the API server has accepted the request. Behind a load balancer, a
// rejection can be the first sign of its restart.
func (r *Retrier) RecordSuccess() {
	r.mayBeRestarting = true
	r.rejectedSince = time.Time{}
}

// ShouldRetry records an error, and reports whether it can be temporary. That is true for an outage,
// and for the rejections in the first 30 seconds after an outage or a success.
func (r *Retrier) ShouldRetry(err error) bool {
	if IsOutage(err) {
		r.mayBeRestarting = true
		r.rejectedSince = time.Time{}
		return true
	}

	isRejection := IsMissingResource(err) || apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err)
	if r.rejectedSince.IsZero() {
		r.rejectedSince = time.Now()
	}

	return isRejection && r.mayBeRestarting && time.Since(r.rejectedSince) < startupPeriod
}
