package main

import (
	"encoding/json"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/podstatus"
)

func TestExitPatchOmitsThePodIP(t *testing.T) {
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{cluster.HoldAnnotation: cluster.HoldTerminating, "other": "kept"}},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "node"}}},
		Status:     corev1.PodStatus{PodIP: "10.0.0.1", PodIPs: []corev1.PodIP{{IP: "10.0.0.1"}}},
	}
	podstatus.Start(pod, metav1.Now())

	patch, err := exitPatch(pod, "message", metav1.Now())
	if err != nil {
		t.Fatal(err)
	}
	var changes corev1.Pod
	if err := json.Unmarshal(patch, &changes); err != nil {
		t.Fatal(err)
	}
	if changes.Status.Phase != corev1.PodFailed || len(changes.Annotations) != 1 || strings.Contains(string(patch), "10.0.0.1") {
		t.Errorf("got patch %s, want one that fails and releases the pod, and has no IP", patch)
	}
}
