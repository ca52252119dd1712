package controller

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
)

func TestClassify(t *testing.T) {
	resource, cause := schema.GroupResource{Resource: "jobsets"}, errors.New("cause")
	response := func(status metav1.Status) error { return &apierrors.StatusError{ErrStatus: status} }
	terminating := &metav1.StatusDetails{Causes: []metav1.StatusCause{{Type: corev1.NamespaceTerminatingCause}}}
	for name, tc := range map[string]struct {
		err  error
		want ErrorClass
	}{
		"stale cache":               {ErrStale, Stale},
		"not found":                 {apierrors.NewNotFound(resource, "a"), Stale},
		"conflict":                  {apierrors.NewConflict(resource, "a", cause), Stale},
		"already exists":            {apierrors.NewAlreadyExists(resource, "a"), Stale},
		"terminating namespace":     {response(metav1.Status{Code: http.StatusForbidden, Details: terminating}), Stale},
		"context deadline exceeded": {context.DeadlineExceeded, Retryable},
		"throttled":                 {apierrors.NewTooManyRequests("", 1), Retryable},
		"unavailable":               {apierrors.NewServiceUnavailable(""), Retryable},
		"gateway timeout":           {apierrors.NewTimeoutError("", 1), Retryable},
		"server timeout":            {apierrors.NewServerTimeout(resource, "create", 1), Retryable},
		"forbidden":                 {apierrors.NewForbidden(resource, "a", cause), Permanent},
		"invalid":                   {apierrors.NewInvalid(schema.GroupKind{}, "a", nil), Permanent},
		"internal error":            {apierrors.NewInternalError(cause), Permanent},
		"404 without details":       {response(metav1.Status{Code: http.StatusNotFound}), Permanent},
		"404 without a name":        {apierrors.NewNotFound(resource, ""), Permanent},
		"404 without a Status":      {apierrors.NewGenericServerResponse(http.StatusNotFound, "GET", resource, "a", "", 0, true), Permanent},
		"webhook denial as 409":     {response(metav1.Status{Code: http.StatusConflict, Message: `admission webhook "x" denied`}), Permanent},
	} {
		t.Run(name, func(t *testing.T) {
			err := fmt.Errorf("wrapped: %w", tc.err)
			if got := Classify(err); got != tc.want {
				t.Errorf("Classify() = %d, want %d", got, tc.want)
			}
			blocked, ok := errors.AsType[*trainjob.ReasonError](WrapPermanentError(err))
			if ok != (tc.want == Permanent) || (ok && blocked.Reason != trainer.ReasonCreationFailed) {
				t.Errorf("WrapPermanentError() = %#v, want reason CreationFailed only for a Permanent error", WrapPermanentError(err))
			}
		})
	}
	if err := WrapPermanentError(nil); err != nil {
		t.Errorf("WrapPermanentError(nil) = %v, want nil", err)
	}
}
