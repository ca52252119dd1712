package gang

import (
	"testing"

	schedulingv1 "k8s.io/api/scheduling/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

func newPriorityClass(name string, value int32) *schedulingv1.PriorityClass {
	return &schedulingv1.PriorityClass{ObjectMeta: metav1.ObjectMeta{Name: name}, Value: value}
}

func nestedInt(object *unstructured.Unstructured, path ...string) (int64, bool, error) {
	if object == nil {
		return 0, false, nil
	}
	return unstructured.NestedInt64(object.Object, path...)
}

// getEventMessage returns the message of a TrainJob's last event with the given reason.
func getEventMessage(t *testing.T, ns, job, reason string) string {
	t.Helper()
	list, err := env.Core.CoreV1().Events(ns).List(t.Context(), metav1.ListOptions{FieldSelector: "involvedObject.name=" + job + ",reason=" + reason})
	if err != nil {
		t.Fatal(err)
	}
	if len(list.Items) == 0 {
		return ""
	}
	return list.Items[len(list.Items)-1].Message
}
