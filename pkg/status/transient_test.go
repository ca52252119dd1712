package status

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/builders"
)

func TestTransientErrorsAreReportedAfterHalfAMinute(t *testing.T) {
	busy := fmt.Errorf("create JobSet: %w", apierrors.NewTooManyRequests("later", 1))
	away := errors.New("connection refused")
	quota := apierrors.NewForbidden(schema.GroupResource{Resource: "jobsets"}, "a", errors.New("exceeded quota"))
	type try struct {
		second int
		err    error
	}
	refused := builders.State(trainer.TrainJobPending, trainer.ReasonCreationFailed, builders.At(0))
	for name, tc := range map[string]struct {
		job   []builders.JobOption
		tries []try
		says  string // after the last; "" is nothing
	}{
		"once":                      {tries: []try{{0, busy}}},
		"for a while":               {tries: []try{{0, busy}, {29, busy}}},
		"for longer":                {tries: []try{{0, busy}, {29, away}, {30, busy}}, says: "since 2026-03-01T12:00:00Z the API server has been too busy for what the job needs; it is asked again within a minute: create JobSet: later"},
		"without an answer":         {tries: []try{{5, away}, {300, away}}, says: "since 2026-03-01T12:00:05Z there has been no answer of the API server"},
		"with a success":            {tries: []try{{0, busy}, {20, nil}, {40, busy}}},
		"with a refusal":            {tries: []try{{0, busy}, {20, quota}, {40, busy}}},
		"a clock put back":          {tries: []try{{300, busy}, {0, busy}, {29, busy}}},
		"the end of a process":      {tries: []try{{0, busy}, {40, context.Canceled}}},
		"of a job that was refused": {job: []builders.JobOption{refused}, tries: []try{{0, busy}}, says: "because"},
	} {
		t.Run(name, func(t *testing.T) {
			job := builders.TrainJob("a", tc.job...)
			if job.Status.State != "" {
				job.Status.Message = "because"
			}
			var errs TransientErrors
			got := ""
			for _, try := range tc.tries {
				got = ""
				if cause := errs.Cause(job, try.err, builders.At(try.second)); cause != nil {
					got = cause.Message
					if cause.Reason != trainer.ReasonCreationFailed {
						t.Errorf("reason %s", cause.Reason)
					}
				}
			}
			if (got == "") != (tc.says == "") || !strings.HasPrefix(got, tc.says) {
				t.Errorf("says %q, want %q", got, tc.says)
			}
		})
	}
}
