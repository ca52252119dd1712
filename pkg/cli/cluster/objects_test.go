package cluster

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/inspect"
	"github.com/trainjob/controller/test/util/builders"
)

// A pod on a lost node remains after its attempt has ended.
func TestPodsOfEarlierAttemptsAreOmitted(t *testing.T) {
	job := builders.TrainJob("a")
	pod := func(name, attempt string, created int) corev1.Pod {
		labels := map[string]string{trainer.LabelAttempt: attempt, jobset.JobSetUIDKey: name}
		return corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name, CreationTimestamp: metav1.NewTime(builders.Time(created)), Labels: labels}}
	}
	for name, pods := range map[string][]corev1.Pod{
		"restart in the same second":     {pod("new", "10", 1), pod("lost", "9", 1)},
		"recreated JobSet":               {pod("lost", "3", 1), pod("new", "1", 2)},
		"earlier TrainJob with the name": {pod("lost", "1", -1), pod("new", "1", 2)},
	} {
		t.Run(name, func(t *testing.T) {
			o := &inspect.Objects{TrainJob: job, Pods: pods}
			if removeStaleObjects(o); len(o.Pods) != 1 || o.Pods[0].Name != "new" {
				t.Errorf("got pods %v, want only the new pod", o.Pods)
			}
		})
	}
}
