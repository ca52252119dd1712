package controller

import (
	"context"
	"strings"

	"k8s.io/klog/v2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/pkg/trainjob/recovery"
)

// Each successful write is logged in one line, with the logger from the sync's context, which has
// the TrainJob's key. State changes, restarts, deletions and changes of the JobSet have the default
// verbosity, and all other writes have verbosity 2.

// WithReason returns a context whose logger adds the CamelCase reason for the writes that are made with it.
func WithReason(ctx context.Context, reason string) context.Context {
	return klog.NewContext(ctx, klog.FromContext(ctx).WithValues("reason", reason))
}

// logStatus logs a status write and the decision that it records.
func logStatus(ctx context.Context, job *trainer.TrainJob, next *trainer.TrainJobStatus, decision recovery.Decision) {
	logger := klog.FromContext(ctx)
	message := strings.Join(strings.Fields(next.Message), " ") // klog writes several lines for a value that has line breaks.
	if decision.Rule != "" {
		logger = logger.WithValues("rule", decision.Rule, "counted", decision.Counted)
	}

	switch {
	case next.Restarts > job.Status.Restarts && !trainjob.HasForeignStatus(job):
		reason := next.Reason
		if f := next.LastFailure; f != nil && f.Attempt == next.Restarts {
			reason = f.Reason
		}
		logger.Info("Restarting TrainJob", "reason", reason, "state", next.State, "restarts", next.Restarts, "message", message)
	case next.State != job.Status.State:
		logger.Info("TrainJob changed state", "reason", next.Reason, "oldState", job.Status.State, "state", next.State, "message", message)
	default:
		logger.V(2).Info("Updated status", "reason", next.Reason, "state", next.State, "message", message)
	}
}
