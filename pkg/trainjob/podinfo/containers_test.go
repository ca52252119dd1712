package podinfo

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestBlockingContainers(t *testing.T) {
	const (
		failed  = `state: {terminated: {exitCode: 1}}`
		running = `state: {running: {}}`
	)
	for name, tc := range map[string]struct {
		status string
		want   []string
	}{
		"a failed init container":  {status: `phase: Failed, initContainerStatuses: [{name: check, ` + failed + `}]`, want: []string{"check"}},
		"a running init container": {status: `phase: Pending, initContainerStatuses: [{name: check, ` + running + `}]`, want: []string{"check"}},
		"a sidecar that has not passed its startup probe": {
			status: `phase: Pending, initContainerStatuses: [{name: proxy, started: false, ` + running + `}]`, want: []string{"proxy"},
		},
		"a started sidecar": {status: `phase: Pending, initContainerStatuses: [{name: proxy, started: true, ` + running + `}]`},
		"a crash looping sidecar": {
			status: `phase: Running, initContainerStatuses: [{name: proxy, state: {waiting: {}}, lastState: {terminated: {exitCode: 1}}}]`,
			want:   []string{"proxy"},
		},
		"a stopped sidecar":          {status: `phase: Succeeded, initContainerStatuses: [{name: proxy, ` + failed + `}]`},
		"a failed regular container": {status: `phase: Running, containerStatuses: [{name: logger, ` + failed + `}]`, want: []string{"logger"}},
	} {
		pod := parse[corev1.Pod](t, `{spec: {initContainers: [{name: proxy, restartPolicy: Always}]}, status: {`+tc.status+`}}`)
		expectEqual(t, name, tc.want, ProblemContainers(pod, true))
	}
}
