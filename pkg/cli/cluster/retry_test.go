package cluster

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

func TestRetrier(t *testing.T) {
	jobs := schema.GroupResource{Resource: "trainjobs"}
	for name, rejection := range map[string]error{
		"RBAC rules are not loaded": apierrors.NewForbidden(jobs, "", errors.New("denied")),
		"tokens are not loaded":     apierrors.NewUnauthorized(""),
		"CRDs are not loaded":       apierrors.NewNotFound(jobs, ""),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var r Retrier
				expect := func(when string, err error, want bool) {
					t.Helper()
					if got := r.ShouldRetry(err); got != want {
						t.Errorf("%s: ShouldRetry(%v) = %t, want %t", when, err, got, want)
					}
				}

				expect("at first", rejection, false)
				expect("in an outage", io.ErrUnexpectedEOF, true)
				time.Sleep(time.Hour)
				expect("after an outage", rejection, true)
				time.Sleep(29 * time.Second)
				expect("while it may start", rejection, true)
				time.Sleep(time.Second)
				expect("when it has started", rejection, false)

				r.RecordSuccess()
				expect("after a success", rejection, true)
				expect("for a deleted object", apierrors.NewNotFound(jobs, "a"), false)
			})
		})
	}
}
