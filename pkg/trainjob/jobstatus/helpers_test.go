package jobstatus

import (
	"testing"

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
