package controller

import (
	"testing"
	"time"

	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// runtimeWithLimits returns a PyTorch runtime with a default deadline and TTL in seconds. Zero leaves a
// limit unset.
func runtimeWithLimits(deadline int64, ttl int32) trainer.TrainingRuntimeSpec {
	spec := builders.TorchSpec()
	spec.RunPolicy = &trainer.RunPolicy{}
	if deadline > 0 {
		spec.RunPolicy.ActiveDeadlineSeconds = &deadline
	}
	if ttl > 0 {
		spec.RunPolicy.TTLSecondsAfterFinished = &ttl
	}
	return spec
}

// waitForLimits waits until a TrainJob's snapshot is recorded, and checks the limits in its status.
func waitForLimits(t *testing.T, ns, name string, deadline int64, ttl int32) {
	t.Helper()
	harness.Eventually(t, defaultTimeout, func() string {
		status := env.TrainJob(t, ns, name).Status
		if status.RuntimeSnapshot == nil {
			return "status.runtimeSnapshot is not set"
		}
		gotDeadline, gotTTL := ptr.Deref(status.Lifecycle.ActiveDeadlineSeconds, 0), ptr.Deref(status.Lifecycle.TTLSecondsAfterFinished, 0)
		if gotDeadline != deadline || gotTTL != ttl {
			t.Fatalf("got deadline %d and TTL %d for TrainJob %s, want %d and %d", gotDeadline, gotTTL, name, deadline, ttl)
		}
		return ""
	})
}

func TestRunPolicyDefaults(t *testing.T) {
	t.Parallel()
	env, ns := setUpWithoutRuntime(t)
	env.NewRuntime(t, ns, runtimeWithLimits(3, 2))
	// The finalizers keep the statuses readable after the TTL.
	created := env.Create(t, newTrainJob(ns, "a", withFinalizer)).CreationTimestamp.Time
	env.Create(t, newTrainJob(ns, "own", builders.Deadline(3600), builders.TTL(200)))
	env.Create(t, newTrainJob(ns, "queued", builders.Suspend(true), withFinalizer))
	waitForLimits(t, ns, "a", 3, 2)
	waitForLimits(t, ns, "own", 3600, 200)
	waitForLimits(t, ns, "queued", 3, 2)
	for _, name := range []string{"a", "queued"} {
		env.WaitForDeadlineExceeded(t, ns, name, created.Add(3*time.Second))
		env.PatchTrainJob(t, ns, name, removeFinalizersPatch)
		waitForTrainJobDeletion(t, ns, name, defaultTimeout)
	}
	if status := env.TrainJob(t, ns, "own").Status; status.State == trainer.TrainJobFailed {
		t.Errorf("the TrainJob that overrides the limits failed: %s", status.Message)
	}
}

func TestRunPolicyExpiredDeadline(t *testing.T) {
	t.Parallel()
	env, ns := setUpWithoutRuntime(t)
	before := env.AuditPosition(t)
	job := env.Create(t, newTrainJob(ns, "a"))
	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForRuntime, defaultTimeout)
	harness.Eventually(t, defaultTimeout, func() string {
		if time.Since(job.CreationTimestamp.Time) < 3*time.Second {
			return "waiting until the TrainJob is 3s old"
		}
		return ""
	})
	env.NewRuntime(t, ns, runtimeWithLimits(2, 0))
	env.WaitForState(t, ns, "a", trainer.TrainJobFailed, trainer.ReasonDeadlineExceeded, defaultTimeout)
	if created := listRequests(t, before, ns, cluster.AuditFilter{Verbs: []string{"create"}, Resource: "jobsets"}); len(created) > 0 {
		t.Errorf("unexpected JobSet create requests:\n%s", formatRequests(created))
	}
}
