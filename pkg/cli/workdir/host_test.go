package workdir

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/trainjob/controller/pkg/cli/launch"
)

func TestCheckUser(t *testing.T) {
	const (
		ofImage     = "{containers: [{name: node, image: a}]}"
		ofOther     = "{containers: [{name: node, image: b}]}"
		ofPod       = "{securityContext: {runAsUser: 1}, containers: [{name: node, image: b}]}"
		ofContainer = "{securityContext: {runAsUser: 2}, containers: [{name: node, image: a, securityContext: {runAsUser: 1}}]}"
	)

	for _, tc := range []struct {
		running, training string
		wantSame          bool
	}{
		{running: ofImage, training: ofImage, wantSame: true},
		{running: ofPod, training: ofContainer, wantSame: true},
		{running: ofImage, training: ofOther},
		{running: ofContainer, training: ofImage},
	} {
		pod := &corev1.Pod{Spec: *decodeYAML[corev1.PodSpec](t, tc.running)}
		pod.Spec.Containers[0].Command = launch.Settings{Image: pod.Spec.Containers[0].Image}.Wrapper()
		if err := (host{pod: pod}).checkUser(decodeYAML[corev1.PodSpec](t, tc.training)); (err == nil) != tc.wantSame {
			t.Errorf("%s and %s: got error %v, want the same user: %t", tc.running, tc.training, err, tc.wantSame)
		}
	}
}

func TestParseMemoryUsage(t *testing.T) {
	if got, err := parseMemoryUsage(strings.NewReader("1000\nanon 300\nshmem 200\ninactive_file 400\nactive_file 100\n")); got != 500 || err != nil {
		t.Errorf("got %d and error %v, want 500", got, err)
	}
	if _, err := parseMemoryUsage(strings.NewReader("")); err == nil {
		t.Error("got no error for empty output")
	}
}
