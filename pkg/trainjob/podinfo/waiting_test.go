package podinfo

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

func expectEqual[T any](t *testing.T, what string, want, got T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("Unexpected %s (-want +got):\n%s", what, diff)
	}
}

func parse[T any](t *testing.T, text string) *T {
	t.Helper()
	obj := new(T)
	if err := yaml.UnmarshalStrict([]byte(text), obj); err != nil {
		t.Fatal(err)
	}
	return obj
}

func TestGetWaitingState(t *testing.T) {
	// scheduled returns a pod on a node, with a sidecar named "proxy" and the given status.
	scheduled := func(status string) string {
		return `{metadata: {name: p, namespace: ns},
			spec: {nodeName: a, initContainers: [{name: proxy, restartPolicy: Always}, {name: fetch}]}, status: {` + status + `}}`
	}
	waiting := func(state string) string {
		return scheduled(`phase: Pending, containerStatuses: [{name: node, image: "x:1", state: {waiting: {` + state + `}}}]`)
	}
	for name, tc := range map[string]struct {
		pod string
		// want is the expected prefix of "reason | message | container", or "" for nil.
		want string
	}{
		"ready":     {pod: scheduled(`phase: Running, containerStatuses: [{name: node, ready: true, state: {running: {}}}, {name: exited}]`)},
		"failed":    {pod: `{status: {phase: Failed}}`},
		"succeeded": {pod: `{status: {phase: Succeeded}}`},
		"new":       {`{status: {conditions: [{type: Ready, status: "False"}]}}`, "WaitingForScheduler"},
		"unschedulable": {
			`{status: {conditions: [{type: PodScheduled, status: "False", message: "0/3 nodes are available: 3 Insufficient cpu. preemption: no victims."}]}}`,
			"Unschedulable | 0/3 nodes are available: 3 Insufficient cpu | .",
		},
		"gated": {`{spec: {schedulingGates: [{name: example.com/gate}]}}`, "SchedulingGated | the pod has scheduling gate example.com/gate | ."},
		"pull error": {
			waiting(`reason: ErrImagePull, message: no such host`),
			"ImagePullBackOff | container \"node\" cannot pull image x:1: no such host | .",
		},
		"pull backoff": {
			waiting(`reason: ImagePullBackOff, message: "Back-off pulling image: ErrImagePull: no such host"`),
			"ImagePullBackOff | container \"node\" cannot pull image x:1: no such host | .",
		},
		"missing Secret": {
			waiting(`reason: CreateContainerConfigError, message: secret not found`),
			"CreateContainerConfigError | container \"node\" cannot start: secret not found | .",
		},
		"closed gate": {
			waiting(`reason: CreateContainerConfigError, message: "couldn't find key TRAINJOB_TRAINING_FINISHED in ConfigMap ns/a-gate-1"`),
			"WaitingForController | it waits for the controller to confirm that training has finished | .",
		},
		"another missing key": {
			waiting(`reason: CreateContainerConfigError, message: "couldn't find key url in ConfigMap ns/a"`),
			"CreateContainerConfigError | container \"node\" cannot start: couldn't find key url",
		},
		"other error": {
			waiting(`reason: CrashLoopBackOff`),
			"CrashLoopBackOff | container \"node\" cannot start: CrashLoopBackOff | .",
		},
		"crash loop with a traceback": {
			scheduled(`containerStatuses: [{name: node, state: {waiting: {reason: CrashLoopBackOff}},
				lastState: {terminated: {exitCode: 1, message: "Traceback (most recent call last):\n  File train.py\nKeyError: 7\ntrain.py FAILED"}}}]`),
			"CrashLoopBackOff | container \"node\" exited with code 1 (KeyError: 7) and is crash looping | node",
		},
		"crash loop": {
			scheduled(`containerStatuses: [{name: node, state: {waiting: {reason: CrashLoopBackOff}},
				lastState: {terminated: {exitCode: 2, message: "loading\nno data"}}}]`),
			"CrashLoopBackOff | container \"node\" exited with code 2 (no data) and is crash looping | node",
		},
		"init container failed": {
			scheduled(`initContainerStatuses: [{name: fetch, state: {terminated: {exitCode: 1, message: "{}"}}}]`),
			"InitContainerFailed | init container \"fetch\" exited with code 1 | fetch",
		},
		"init container cannot start": {
			scheduled(`initContainerStatuses: [{name: fetch, state: {waiting: {reason: InvalidImageName}}}]`),
			"InvalidImageName | container \"fetch\" cannot pull image",
		},
		"init container running": {
			scheduled(`initContainerStatuses: [{name: proxy, state: {running: {}}}, {name: fetch, state: {running: {}}}]`),
			"InitContainerRunning | init container \"fetch\" (2 of 2) is running | fetch",
		},
		"creating":     {waiting(`reason: ContainerCreating`), "ContainerCreating | the kubelet is setting up the pod's volumes and pulling its images | ."},
		"initializing": {waiting(`reason: PodInitializing`), "ContainerCreating"},
		"no reason":    {waiting(``), "ContainerCreating"},
		"sidecar not ready": {
			scheduled(`phase: Running, initContainerStatuses: [{name: proxy, state: {running: {}}}],
				containerStatuses: [{name: node, ready: true, state: {running: {}}}]`),
			"ContainerNotReady | container \"proxy\" is running but not ready | .",
		},
		"not ready": {
			scheduled(`phase: Running, initContainerStatuses: [{name: fetch, state: {terminated: {exitCode: 0}}}],
				containerStatuses: [{name: node, state: {running: {}}}]`),
			"ContainerNotReady | container \"node\" is running but not ready | .",
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := ""
			if w := GetWaitingState(parse[corev1.Pod](t, tc.pod)); w != nil {
				got = w.Reason + " | " + w.Message + " | " + w.Container + "."
			}
			if !strings.HasPrefix(got, tc.want) || (got == "") != (tc.want == "") {
				t.Errorf("Got %q, want %q", got, tc.want)
			}
		})
	}
}
