package controller

import (
	"fmt"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

func withFinalizer(job *trainer.TrainJob) { job.Finalizers = []string{finalizer} }

func TestDeadlineWithoutRuntime(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	before := env.AuditPosition(t)
	env.Create(t, newTrainJob(ns, "a", builders.Runtime(trainer.TrainingRuntimeKind, "missing"), builders.Deadline(harness.OneDay)))
	env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForRuntime, defaultTimeout)
	env.ExceedDeadline(t, ns, "a")
	env.NewNamedRuntime(t, ns, "missing", builders.TorchSpec())
	harness.Consistently(t, quietPeriod, func() string {
		if state := env.TrainJob(t, ns, "a").Status.State; state != trainer.TrainJobFailed {
			return "got state " + string(state) + ", want Failed"
		}
		return ""
	})
	expectNoCreates(t, before, ns)
}

func TestDeadlineDuringDeletion(t *testing.T) {
	t.Parallel()
	for _, propagation := range []metav1.DeletionPropagation{metav1.DeletePropagationForeground, metav1.DeletePropagationBackground} {
		t.Run(string(propagation), func(t *testing.T) {
			t.Parallel()
			ns := setUp(t)
			createRunningTrainJob(t, ns, "a", builders.Deadline(harness.OneDay), builders.TTL(1), withFinalizer)
			patchJobSet(t, ns, "a", addFinalizerPatch)
			deleteTrainJob(t, ns, "a", propagation)
			before := env.AuditPosition(t)
			env.ExceedDeadline(t, ns, "a")
			// Either the garbage collector or the controller deletes the JobSet, and its finalizer blocks the deletion.
			harness.Eventually(t, defaultTimeout, func() string {
				if js := env.GetJobSet(t, ns, "a"); js == nil || js.DeletionTimestamp.IsZero() {
					return "the JobSet is not being deleted"
				}
				return ""
			})
			patchJobSet(t, ns, "a", removeFinalizersPatch)
			waitForJobSetDeletion(t, ns, "a", defaultTimeout)
			waitForControllerIdle(t, ns)
			if deletes := listDeleteRequests(t, before, ns, "a"); len(deletes) > 0 {
				t.Errorf("unexpected TTL deletion of a TrainJob that is already being deleted:\n%s", formatRequests(deletes))
			}
			expectNoCreates(t, before, ns)
			env.PatchTrainJob(t, ns, "a", `{"metadata":{"finalizers":null}}`)
			waitForTrainJobDeletion(t, ns, "a", defaultTimeout)
		})
	}
}

// A namespace is deleted while it has TrainJobs in every state and their timers are about to expire. The API
// server rejects all creates in a terminating namespace.
func TestNamespaceDeletion(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	createRunningTrainJob(t, ns, "running")
	createRunningTrainJob(t, ns, "due-soon", builders.Deadline(harness.OneDay), withFinalizer)
	createCompletedTrainJob(t, ns, "finished", builders.TTL(3600))
	createCompletedTrainJob(t, ns, "expires-soon", builders.TTL(harness.OneDay), withFinalizer)
	env.Create(t, newTrainJob(ns, "held", builders.Suspend(true)))
	env.Create(t, newTrainJob(ns, "held-due-soon", builders.Suspend(true), builders.Deadline(harness.OneDay), withFinalizer))
	env.Create(t, newTrainJob(ns, "waiting", builders.Runtime(trainer.TrainingRuntimeKind, "missing"), builders.Deadline(3600)))
	env.Create(t, newTrainJob(ns, "foreign", builders.ManagedBy(trainer.ManagedByMultiKueue), builders.Deadline(1)))
	for name, state := range map[string]trainer.TrainJobState{
		"held": trainer.TrainJobSuspended, "held-due-soon": trainer.TrainJobSuspended, "waiting": trainer.TrainJobPending,
	} {
		env.WaitForState(t, ns, name, state, "", defaultTimeout)
	}
	waitForControllerIdle(t, ns)

	before := env.AuditPosition(t)
	if err := env.Core.CoreV1().Namespaces().Delete(t.Context(), ns, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	// The TrainJobs with finalizers still exist after their timers expire, and block namespace deletion.
	env.ExpireTTL(t, ns, "expires-soon")
	for _, name := range []string{"due-soon", "held-due-soon"} {
		env.ExceedDeadline(t, ns, name)
	}
	harness.Consistently(t, 5*time.Second, func() string {
		if state := env.TrainJob(t, ns, "expires-soon").Status.State; state != trainer.TrainJobComplete {
			return "got state " + string(state) + ", want Complete"
		}
		return ""
	})
	for _, name := range []string{"due-soon", "held-due-soon", "expires-soon"} {
		env.PatchTrainJob(t, ns, name, removeFinalizersPatch)
	}
	harness.Eventually(t, 2*time.Minute, func() string {
		current, err := env.Core.CoreV1().Namespaces().Get(t.Context(), ns, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return ""
		} else if err != nil {
			return err.Error()
		}
		return fmt.Sprintf("the namespace still exists: %+v", current.Status)
	})

	rejected := listRequests(t, before, ns,
		cluster.AuditFilter{Match: func(e cluster.AuditEvent) bool { return e.Code >= 400 && excludeEvents(e) }})
	// Allow a few failed requests for each of the eight TrainJobs, including reads of deleted objects.
	// Continuous retries would exceed this limit even with backoff.
	if len(rejected) > 8*5 {
		t.Errorf("got %d failed requests in a terminating namespace, want at most 40:\n%s", len(rejected), formatRequests(rejected))
	}
	creates := listRequests(t, before, ns,
		cluster.AuditFilter{Verbs: []string{"create"}, Match: func(e cluster.AuditEvent) bool { return e.Code < 400 && excludeEvents(e) }})
	if len(creates) > 0 {
		t.Errorf("unexpected creates in a terminating namespace:\n%s", formatRequests(creates))
	}
	logErrors, err := harness.LogErrors(env.LogFile())
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range logErrors {
		if strings.Contains(line, ns) {
			t.Errorf("unexpected error in the controller's log: %s", line)
		}
	}
}
