package controller

import (
	"context"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// listDeleteRequests returns the controller's delete requests for a TrainJob.
func listDeleteRequests(t *testing.T, since cluster.AuditPosition, ns, name string) []cluster.AuditEvent {
	t.Helper()
	return listRequests(t, since, ns, cluster.AuditFilter{Verbs: []string{"delete"}, Resource: "trainjobs", Name: name})
}

// expectDeletedOnce waits until the controller has deleted a TrainJob, and checks that it sent one request, and not before expiry.
func expectDeletedOnce(t *testing.T, ns, name string, expiry time.Time) {
	t.Helper()
	var deletes []cluster.AuditEvent
	harness.Eventually(t, defaultTimeout, func() string {
		if deletes = listDeleteRequests(t, 0, ns, name); len(deletes) == 0 {
			return "the controller has not deleted TrainJob " + name
		}
		return ""
	})
	if len(deletes) != 1 || deletes[0].Received.Before(expiry) {
		t.Errorf("expected one delete request at %v or later, got:\n%s", expiry, formatRequests(deletes))
	}
}

func TestTTLAfterCompletion(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	// The finalizer keeps the status readable after the TTL.
	job := createCompletedTrainJob(t, ns, "a", builders.TTL(5), withFinalizer)
	expectDeletedOnce(t, ns, "a", job.Status.CompletionTime.Add(5*time.Second))

	env.PatchTrainJob(t, ns, "a", removeFinalizersPatch)
	waitForTrainJobDeletion(t, ns, "a", defaultTimeout)
	waitForJobSetDeletion(t, ns, "a", defaultTimeout)
}

func TestTTLAfterFailure(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	env.Create(t, newTrainJob(ns, "a", builders.TTL(3), builders.Deadline(3), withFinalizer))
	job := env.WaitForState(t, ns, "a", trainer.TrainJobFailed, trainer.ReasonDeadlineExceeded, defaultTimeout)
	expectDeletedOnce(t, ns, "a", job.Status.CompletionTime.Add(3*time.Second))

	env.PatchTrainJob(t, ns, "a", removeFinalizersPatch)
	waitForTrainJobDeletion(t, ns, "a", defaultTimeout)
	waitForJobSetDeletion(t, ns, "a", defaultTimeout)
}

func TestZeroTTL(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	events, err := trainJobs(ns).Watch(ctx, metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer events.Stop()
	env.Create(t, newTrainJob(ns, "a", builders.TTL(0)))
	waitForJobSet(t, ns, "a", "", defaultTimeout)
	markJobSetCompleted(t, ns, "a")
	seen := false
	for event := range events.ResultChan() {
		job, ok := event.Object.(*trainer.TrainJob)
		if !ok {
			t.Fatalf("unexpected event %v", event)
		}
		if event.Type == watch.Deleted {
			if !seen {
				t.Error("the TrainJob was deleted before its Complete state was observed")
			}
			return
		}
		seen = seen || job.Status.State == trainer.TrainJobComplete
	}
	t.Fatal("the TrainJob was not deleted")
}
