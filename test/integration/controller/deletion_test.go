package controller

import (
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/test/util/harness"
)

func TestCascadingDeletion(t *testing.T) {
	t.Parallel()
	for _, propagation := range []metav1.DeletionPropagation{metav1.DeletePropagationForeground, metav1.DeletePropagationBackground} {
		t.Run(string(propagation), func(t *testing.T) {
			t.Parallel()
			ns := setUp(t)
			jobs := harness.ShortOrLong(5, 15)
			for i := range jobs {
				createRunningTrainJob(t, ns, fmt.Sprintf("a%d", i))
			}
			before := env.AuditPosition(t)
			for i := range jobs {
				deleteTrainJob(t, ns, fmt.Sprintf("a%d", i), propagation)
			}
			for i := range jobs {
				name := fmt.Sprintf("a%d", i)
				waitForTrainJobDeletion(t, ns, name, time.Minute)
				waitForJobSetDeletion(t, ns, name, time.Minute)
			}
			harness.Eventually(t, time.Minute, func() string {
				list, err := env.Core.CoreV1().ConfigMaps(ns).List(t.Context(), metav1.ListOptions{})
				if err != nil {
					return err.Error()
				}
				for _, cm := range list.Items {
					if _, ok := runtimesnapshot.TrainJobName(cm.Name); ok {
						return "ConfigMap " + cm.Name + " still exists"
					}
				}
				return ""
			})
			expectNoCreates(t, before, ns)
		})
	}
}
