package informers

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/trainjob/controller/pkg/trainjob/podinfo"
)

func TestTrimPodAfterPanic(t *testing.T) {
	exit := &corev1.ContainerStateTerminated{ExitCode: 3, Message: "hostile"}
	pod := &corev1.Pod{Status: corev1.PodStatus{
		Phase:             corev1.PodFailed,
		ContainerStatuses: []corev1.ContainerStatus{{Name: "node", State: corev1.ContainerState{Terminated: exit}}},
	}}

	info := trimPod(pod, func(pod *corev1.Pod) *podinfo.Pod {
		if pod.Status.ContainerStatuses[0].State.Terminated.Message != "" {
			panic("bug in a parser")
		}
		return podinfo.FromPod(pod)
	})

	if info.Failure == nil || *info.Failure.ExitCode != 3 {
		t.Errorf("Got failure %+v, want exit code 3", info.Failure)
	}
}
