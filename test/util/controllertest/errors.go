package controllertest

import (
	"errors"
	"net/http"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// These API errors can be injected with Fixture.Fail.
var (
	ErrUnavailable          = apierrors.NewServiceUnavailable("etcd is unavailable")
	ErrQuota                = apierrors.NewForbidden(schema.GroupResource{Resource: "objects"}, "a", errors.New("exceeded quota: team"))
	ErrNotServed            = apierrors.NewGenericServerResponse(http.StatusNotFound, "GET", schema.GroupResource{}, "", "", 0, true)
	ErrNamespaceTerminating = &apierrors.StatusError{ErrStatus: metav1.Status{
		Code:    http.StatusForbidden,
		Details: &metav1.StatusDetails{Causes: []metav1.StatusCause{{Type: corev1.NamespaceTerminatingCause}}},
	}}
	ErrWebhook = &apierrors.StatusError{ErrStatus: metav1.Status{
		Code:    http.StatusForbidden,
		Message: `admission webhook "example.com" denied the request: field is immutable`,
	}}
)
