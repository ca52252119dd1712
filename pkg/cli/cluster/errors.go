package cluster

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	utilnet "k8s.io/apimachinery/pkg/util/net"

	"github.com/trainjob/controller/pkg/cli/output"
)

// IgnoreForbidden returns nil if the user lacks a permission, and err otherwise.
func IgnoreForbidden(err error) error {
	if apierrors.IsForbidden(err) {
		return nil
	}
	return err
}

// DescribeError returns the error message, with a prefix added for permission errors.
func DescribeError(err error) string {
	return output.TextIf(apierrors.IsForbidden(err), "permission denied: ") + err.Error()
}

// IsMissingResource reports whether a NotFound error refers to a resource type, and not to an object.
func IsMissingResource(err error) bool {
	status, ok := errors.AsType[*apierrors.StatusError](err)
	if !ok || !apierrors.IsNotFound(err) {
		return false
	}

	details := status.ErrStatus.Details

	return details == nil || details.Name == "" || apierrors.IsUnexpectedServerError(err)
}

// IsOutage reports whether a request failed because of the connection or of a temporary problem of
// the API server.
func IsOutage(err error) bool {
	if _, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err); isUntrusted {
		return false
	}
	_, isNetError := errors.AsType[net.Error](err)
	if isNetError || errors.Is(err, io.ErrUnexpectedEOF) || utilnet.IsProbableEOF(err) || utilnet.IsHTTP2ConnectionLost(err) {
		return true
	}

	status, ok := errors.AsType[*apierrors.StatusError](err)
	if !ok {
		return false
	}

	return status.ErrStatus.Code >= http.StatusInternalServerError || status.ErrStatus.Code == http.StatusTooManyRequests
}
