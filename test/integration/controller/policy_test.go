package controller

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
)

func TestJobSetQuota(t *testing.T) {
	t.Parallel()
	ns := setUp(t)
	const jobSetCount = "count/jobsets.jobset.x-k8s.io"
	quota := &corev1.ResourceQuota{
		ObjectMeta: metav1.ObjectMeta{Name: "none"},
		Spec:       corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{jobSetCount: resource.MustParse("0")}},
	}
	client := env.Core.CoreV1().ResourceQuotas(ns)
	if _, err := client.Create(t.Context(), quota, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	// The quota is enforced once its usage has been calculated.
	harness.Eventually(t, time.Minute, func() string {
		var err error
		if quota, err = client.Get(t.Context(), quota.Name, metav1.GetOptions{}); err != nil {
			return err.Error()
		}
		if _, ok := quota.Status.Used[jobSetCount]; !ok {
			return "the quota is not enforced yet"
		}
		return ""
	})
	env.Create(t, newTrainJob(ns, "a"))
	job := env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonCreationFailed, defaultTimeout)
	expectMessage(t, job, "exceeded quota: none", jobSetCount+"=1")
	env.WaitForEvent(t, ns, "a", trainer.ReasonCreationFailed)
	quota.Spec.Hard[jobSetCount] = resource.MustParse("1")
	if _, err := client.Update(t.Context(), quota, metav1.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
	waitForJobSet(t, ns, "a", "", time.Minute)
	job = env.WaitForState(t, ns, "a", trainer.TrainJobPending, trainer.ReasonWaitingForPods, defaultTimeout)
	if job.Status.Message == "" {
		t.Error("expected a non-empty status message")
	}
}
