package harness

import (
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// OneDay is a deadline or TTL, in seconds, that does not expire during a test. A test that has to prepare or observe something
// before a timer expires starts with this limit, and calls ExpireDeadline or ExpireTTL when it is ready.
const OneDay = 24 * 60 * 60

// SetDeadline changes the deadline that the controller has recorded in status.lifecycle.
func (e *Env) SetDeadline(t *testing.T, namespace, name string, seconds int64) {
	t.Helper()
	e.setLimit(t, namespace, name, "activeDeadlineSeconds", seconds)
}

// SetProgressDeadline changes the progress deadline that the controller has recorded in status.lifecycle.
func (e *Env) SetProgressDeadline(t *testing.T, namespace, name string, seconds int64) {
	t.Helper()
	e.setLimit(t, namespace, name, "progressDeadlineSeconds", seconds)
}

// ExpireDeadline makes a deadline that counts from the TrainJob's creation expire within two seconds. It returns that time.
func (e *Env) ExpireDeadline(t *testing.T, namespace, name string) time.Time {
	t.Helper()
	seconds, expiry := limitThatExpiresSoon(e.TrainJob(t, namespace, name).CreationTimestamp.Time)
	e.SetDeadline(t, namespace, name, seconds)
	return expiry
}

// ExpireTTL makes the TTL of a finished TrainJob expire within two seconds. It returns that time.
func (e *Env) ExpireTTL(t *testing.T, namespace, name string) time.Time {
	t.Helper()
	seconds, expiry := limitThatExpiresSoon(e.TrainJob(t, namespace, name).Status.LastTransitionTime.Time)
	e.setLimit(t, namespace, name, "ttlSecondsAfterFinished", seconds)
	return expiry
}

// LengthenNextBackoff gives a TrainJob a history of failures. If its current attempt fails within a minute, the backoff is five minutes.
func (e *Env) LengthenNextBackoff(t *testing.T, namespace, name string) {
	t.Helper()
	patch := []byte(`{"status":{"recovery":{"backoffStep":9}}}`)
	_, err := e.Trainer.TrainerV1alpha1().TrainJobs(namespace).Patch(t.Context(), name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	Must(t, err)
}

// SkipNextBackoff makes a TrainJob restart at once after its next failure.
func (e *Env) SkipNextBackoff(t *testing.T, namespace, name string) {
	t.Helper()
	patch := []byte(`{"status":{"recovery":{"backoffStep":null}}}`)
	_, err := e.Trainer.TrainerV1alpha1().TrainJobs(namespace).Patch(t.Context(), name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	Must(t, err)
}

// IsInBackoff reports whether the time of a TrainJob's next attempt is in the future.
func IsInBackoff(status *trainer.TrainJobStatus) bool {
	return status.Recovery != nil && status.Recovery.NextAttemptTime != nil && status.Recovery.NextAttemptTime.After(time.Now())
}

func limitThatExpiresSoon(start time.Time) (seconds int64, expiry time.Time) {
	limit := time.Since(start).Truncate(time.Second) + 2*time.Second
	return int64(limit.Seconds()), start.Add(limit)
}

// setLimit replaces a field of status.lifecycle. It fails the test if the controller has not recorded that limit.
func (e *Env) setLimit(t *testing.T, namespace, name, field string, seconds int64) {
	t.Helper()
	// Unlike replace, remove is guaranteed to fail if the field is missing.
	patch := fmt.Appendf(nil, `[{"op":"remove","path":%[1]q},{"op":"add","path":%[1]q,"value":%d}]`, "/status/lifecycle/"+field, seconds)
	jobs := e.Trainer.TrainerV1alpha1().TrainJobs(namespace)
	if _, err := jobs.Patch(t.Context(), name, types.JSONPatchType, patch, metav1.PatchOptions{}, "status"); err != nil {
		t.Fatalf("failed to change status.lifecycle.%s of TrainJob %s: %v", field, name, err)
	}
}

// WaitForDeadlineExceeded waits until a TrainJob fails because of its deadline, and checks that it did not fail before expiry.
// How soon it fails after that depends on the machine, so the unit tests check that in virtual time.
func (e *Env) WaitForDeadlineExceeded(t *testing.T, namespace, name string, expiry time.Time) *trainer.TrainJob {
	t.Helper()
	job := e.WaitForState(t, namespace, name, trainer.TrainJobFailed, trainer.ReasonDeadlineExceeded, max(time.Until(expiry), 0)+Timeout)
	if early := expiry.Sub(job.Status.CompletionTime.Time); early > 0 {
		t.Errorf("TrainJob %s failed %v before its deadline", name, early)
	}
	return job
}

// ExceedDeadline calls ExpireDeadline and then WaitForDeadlineExceeded.
func (e *Env) ExceedDeadline(t *testing.T, namespace, name string) *trainer.TrainJob {
	t.Helper()
	return e.WaitForDeadlineExceeded(t, namespace, name, e.ExpireDeadline(t, namespace, name))
}
