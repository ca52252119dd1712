package trainjob

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/builders"
)

func expectEqual[T any](t *testing.T, what string, want, got T) {
	t.Helper()
	if !equality.Semantic.DeepEqual(want, got) {
		t.Errorf("Unexpected %s (-want +got):\n%s", what, cmp.Diff(want, got))
	}
}

func newJob(opts ...builders.TrainJobOption) *trainer.TrainJob {
	return builders.TrainJob("a", opts...)
}

func timeAt(second int) *metav1.Time { return &metav1.Time{Time: builders.Time(second)} }

func withState(state trainer.TrainJobState, reason string, second int) builders.TrainJobOption {
	return builders.State(state, reason, builders.Time(second))
}

func withCondition(conditionType string, status metav1.ConditionStatus, second int) builders.TrainJobOption {
	return func(job *trainer.TrainJob) {
		job.Status.Conditions = append(job.Status.Conditions,
			metav1.Condition{Type: conditionType, Status: status, Reason: "Reason", LastTransitionTime: *timeAt(second)})
	}
}

func TestPredicates(t *testing.T) {
	other := withCondition("Other", "True", 1)
	counters := func(job *trainer.TrainJob) { job.Status.JobsStatus = []trainer.JobStatus{{}} }
	limits := func(job *trainer.TrainJob) { job.Status.Lifecycle = &trainer.LifecycleLimits{} }
	recorded := newJob(func(job *trainer.TrainJob) { job.Status.RuntimeSnapshot = &trainer.RuntimeSnapshotReference{UID: "1"} })
	for name, tc := range map[string]struct{ got, want bool }{
		"managed by default":                          {IsManaged(&trainer.TrainJob{}), true},
		"managed explicitly":                          {IsManaged(newJob()), true},
		"managed by MultiKueue":                       {IsManaged(newJob(builders.ManagedBy("kueue.x-k8s.io/multikueue"))), false},
		"not suspended by default":                    {IsSuspended(&trainer.TrainJob{}), false},
		"empty status is not foreign":                 {HasForeignStatus(newJob()), false},
		"status with only a condition is foreign":     {HasForeignStatus(newJob(other)), true},
		"status with only jobsStatus is foreign":      {HasForeignStatus(newJob(counters)), true},
		"status with a state is not foreign":          {HasForeignStatus(newJob(other, withState(trainer.TrainJobPending, "Reason", 1))), false},
		"status with lifecycle limits is not foreign": {HasForeignStatus(newJob(other, limits)), false},
		"failed with a matching reason":               {FailedWithReason(newJob(withCondition("Failed", "True", 1)), "Reason"), true},
		"failed for another reason":                   {FailedWithReason(newJob(withCondition("Failed", "True", 1)), "Other"), false},
		"completed with a matching reason":            {FailedWithReason(newJob(withCondition("Complete", "True", 1)), "Reason"), false},
		"unfinished TrainJob has not failed":          {FailedWithReason(newJob(), "Reason"), false},
		"snapshot recorded":                           {SnapshotRecorded(recorded, &metav1.ObjectMeta{UID: "1"}), true},
		"another snapshot recorded":                   {SnapshotRecorded(recorded, &metav1.ObjectMeta{UID: "2"}), false},
		"no snapshot recorded":                        {SnapshotRecorded(newJob(), &metav1.ObjectMeta{UID: "1"}), false},
	} {
		expectEqual(t, name, tc.want, tc.got)
	}
}

func TestTerminalState(t *testing.T) {
	for name, tc := range map[string]struct {
		job  *trainer.TrainJob
		want trainer.TrainJobState
	}{
		"no conditions":          {newJob(), ""},
		"a False condition":      {newJob(withCondition("Failed", "False", 1)), ""},
		"complete":               {newJob(withCondition("Complete", "True", 1)), trainer.TrainJobComplete},
		"Failed before Complete": {newJob(withCondition("Complete", "True", 2), withCondition("Failed", "True", 1)), trainer.TrainJobFailed},
		"Complete and Failed at the same time": {
			newJob(withCondition("Failed", "True", 1), withCondition("Complete", "True", 1)), trainer.TrainJobComplete,
		},
	} {
		expectEqual(t, name, tc.want, TerminalState(tc.job))
	}
}

func TestTimeInState(t *testing.T) {
	expectEqual(t, "time without a state", 9*time.Second, TimeInState(newJob(), builders.Time(9)))
	expectEqual(t, "time", 5*time.Second, TimeInState(newJob(withState(trainer.TrainJobRunning, "Reason", 4)), builders.Time(9)))
}

func TestOwnership(t *testing.T) {
	for name, tc := range map[string]struct {
		change  func(*metav1.OwnerReference)
		want    bool
		message string
	}{
		"this TrainJob":       {func(*metav1.OwnerReference) {}, true, ""},
		"another API version": {func(r *metav1.OwnerReference) { r.APIVersion = "trainer.kubeflow.org/v1" }, true, ""},
		"an older TrainJob":   {func(r *metav1.OwnerReference) { r.UID = "older" }, false, "belongs to a deleted TrainJob"},
		"another TrainJob":    {func(r *metav1.OwnerReference) { r.Name, r.UID = "b", "b" }, false, "already exists"},
		"another group":       {func(r *metav1.OwnerReference) { r.APIVersion = "example.com/v1" }, false, "already exists"},
		"not the controller":  {func(r *metav1.OwnerReference) { r.Controller = nil }, false, "already exists"},
	} {
		t.Run(name, func(t *testing.T) {
			object := &metav1.ObjectMeta{Name: "x", OwnerReferences: []metav1.OwnerReference{OwnerReference(newJob())}}
			tc.change(&object.OwnerReferences[0])
			expectEqual(t, "ownership", tc.want, Controls(newJob(), object))
			err := CheckOwner(newJob(), "JobSet", object, "Conflict")
			blocked, ok := errors.AsType[*ReasonError](err)
			if ok == tc.want || (ok && (blocked.Reason != "Conflict" || !strings.HasPrefix(err.Error(), `JobSet "x" `+tc.message))) {
				t.Errorf("CheckOwner() = %#v, want a Conflict error only if the object is not owned", err)
			}
		})
	}
}

func TestConflictAdvice(t *testing.T) {
	for kind, want := range map[string]string{
		"JobSet":    "or delete the JobSet, which also deletes any pods and claims that it owns.",
		"ConfigMap": "or delete the ConfigMap.",
	} {
		if err := CheckOwner(newJob(), kind, &metav1.ObjectMeta{Name: "x"}, "Conflict"); !strings.HasSuffix(err.Error(), want) {
			t.Errorf("got %q, want the suffix %q", err, want)
		}
	}
}

func TestProgressPath(t *testing.T) {
	expectEqual(t, "path", "/apis/trainer.kubeflow.org/v1alpha1/namespaces/ns/trainjobs/a/status", ProgressPath("ns", "a"))
}
