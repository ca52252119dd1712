package cli

import (
	"errors"
	"io"
	"net"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	utilnet "k8s.io/apimachinery/pkg/util/net"
)

func ignoreForbidden(err error) error {
	if apierrors.IsForbidden(err) {
		return nil
	}
	return err
}

// describeError returns the error message, with a prefix added for permission errors.
func describeError(err error) string {
	return textIf(apierrors.IsForbidden(err), "permission denied: ") + err.Error()
}

// isOutage reports whether a request failed because of the connection or of a temporary problem of the API server.
func isOutage(err error) bool {
	if _, ok := errors.AsType[net.Error](err); ok || errors.Is(err, io.ErrUnexpectedEOF) || utilnet.IsHTTP2ConnectionLost(err) {
		return true
	}

	status, ok := errors.AsType[*apierrors.StatusError](err)
	if !ok {
		return false
	}

	return status.ErrStatus.Code >= http.StatusInternalServerError || status.ErrStatus.Code == http.StatusTooManyRequests
}
