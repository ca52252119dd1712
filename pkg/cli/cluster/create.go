package cluster

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/util/retry"
)

// conflictBackoff waits for about 20 seconds in total. The jitter separates the runs of a sweep.
var conflictBackoff = wait.Backoff{Steps: 40, Duration: 10 * time.Millisecond, Factor: 1.13, Jitter: 1}

// Creator is the part of a typed client that creates objects.
type Creator[T any] interface {
	Create(ctx context.Context, object T, options metav1.CreateOptions) (T, error)
}

// Create creates an object, and repeats the request after a conflict. The API server reports one, without creating
// anything, if other requests keep changing a ResourceQuota: https://github.com/kubernetes/kubernetes/issues/67761.
func Create[T any](ctx context.Context, client Creator[T], object T, options metav1.CreateOptions) (created T, err error) {
	_ = retry.OnError(conflictBackoff, apierrors.IsConflict, func() error {
		created, err = client.Create(ctx, object, options)
		return err
	})

	return created, err
}
