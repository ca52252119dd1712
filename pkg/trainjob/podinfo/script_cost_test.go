package podinfo

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// All namespaces share the pod informer, so one tenant's script must not be parsed at each event.
func TestFromPodDoesNotParseScript(t *testing.T) {
	const crash = `trainjob-hook/v1 {"kind": "Exception", "rank": 0, "time": 99, "required": true}` + "\nValueError"

	for _, exitCode := range []int32{0, 1} {
		pod := parse[corev1.Pod](t, `{spec: {containers: [{name: node}]}, status: {containerStatuses: [{name: node}]}}`)
		pod.Status.ContainerStatuses[0].State.Terminated = &corev1.ContainerStateTerminated{ExitCode: exitCode, Message: crash}
		allocations := func(script string) float64 {
			pod.Spec.Containers[0].Command = []string{"bash", "-c", script + "torchrun a.py | tee log"}
			return testing.AllocsPerRun(10, func() { FromPod(pod) })
		}

		// A parser allocates for each command. The margin is for the pools of the race detector.
		short := allocations("")
		if long := allocations(strings.Repeat("a&", 63_000)); long > short+100 {
			t.Errorf("exit code %d: got %.0f allocations for a long script, and %.0f for a short one", exitCode, long, short)
		}
		if FromPod(pod).Failure == nil {
			t.Errorf("exit code %d: got no failure", exitCode)
		}
	}
}
