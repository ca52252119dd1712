package trainjob

import (
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// ExceededQuota reports whether a ResourceQuota rejected a create. The API server checks quotas
// first, so the object may exist.
func ExceededQuota(err error) bool {
	return apierrors.IsForbidden(err) && strings.Contains(err.Error(), "exceeded quota:")
}
