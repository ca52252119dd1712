package cluster

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"
	kubefake "k8s.io/client-go/kubernetes/fake"
)

func TestListOrder(t *testing.T) {
	// With this many objects, a map is practically never in order by chance.
	var want []string
	created := &corev1.PodList{}
	for i := range 30 {
		name := fmt.Sprintf("pod-%02d", i)
		want = append(want, name)
		created.Items = append(created.Items, corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "team", Name: name, UID: uuid.NewUUID()}})
	}

	client := kubefake.NewSimpleClientset(created).CoreV1().Pods("team")
	pods, err := list[corev1.Pod](t.Context(), &Client{}, "pods", client, metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}

	var got []string
	for _, pod := range pods {
		got = append(got, pod.Name)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected order (-want +got):\n%s", diff)
	}
}
