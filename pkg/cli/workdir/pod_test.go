package workdir

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/output"
)

func decodeYAML[T any](t *testing.T, text string) *T {
	t.Helper()

	object := new(T)
	if err := yaml.UnmarshalStrict([]byte(text), object); err != nil {
		t.Fatal(err)
	}

	return object
}

const trainingTemplate = `
metadata:
  labels:
    team: a
    azure.workload.identity/use: "true"
    trainer.kubeflow.org/trainjob-ancestor-step: trainer
    jobset.sigs.k8s.io/jobset-name: a
    kueue.x-k8s.io/podset: node
    scheduling.x-k8s.io/pod-group: a
    pod-group.scheduling.sigs.k8s.io/name: a
  annotations:
    gke-gcsfuse/volumes: "true"
    linkerd.io/inject: disabled
    sidecar.istio.io/inject: "true"
    k8s.v1.cni.cncf.io/networks: rdma
    vault.hashicorp.com/agent-inject: "true"
spec:
  tolerations: [{key: spot, operator: Exists}]
  containers:
  - name: node
    resources: {limits: {cpu: 1, hugepages-2Mi: 2Mi, nvidia.com/gpu: 8}}
    volumeMounts:
    - {name: trainjob-claim-1, mountPath: /trainjob/workdir}
    - {name: trainjob-claim-2, mountPath: /data, readOnly: true}
    - {name: trainjob-claim-2, mountPath: /trainjob/code/out}
    - {name: trainjob-claim-3, mountPath: /cache}
    - {name: software, mountPath: /opt}
    - {name: software, mountPath: /scratch, subPathExpr: $(POD)}
    - {name: token, mountPath: /token}
  volumes:
  - {name: trainjob-claim-1, persistentVolumeClaim: {claimName: results}}
  - {name: trainjob-claim-2, persistentVolumeClaim: {claimName: data}}
  - {name: trainjob-claim-3, persistentVolumeClaim: {claimName: cache}}
  - {name: software, nfs: {server: a, path: /}}
  - {name: token, secret: {secretName: token}}
`

func TestHelperPodMetadata(t *testing.T) {
	pod := Helper{Command: "cp"}.newPod(decodeYAML[corev1.PodTemplateSpec](t, trainingTemplate), nil)
	want := decodeYAML[corev1.Pod](t, `
metadata:
  labels: {team: a, azure.workload.identity/use: "true", trainer.kubeflow.org/helper: cp}
  annotations: {gke-gcsfuse/volumes: "true", linkerd.io/inject: disabled}
spec:
  tolerations: [{key: spot, operator: Exists}, {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}]`)

	diff := cmp.Diff([]any{want.Labels, want.Annotations, want.Spec.Tolerations}, []any{pod.Labels, pod.Annotations, pod.Spec.Tolerations})
	if diff != "" {
		t.Errorf("unexpected labels, annotations or tolerations (-want +got):\n%s", diff)
	}
}

func TestHelperPodStartsWithoutSecret(t *testing.T) {
	template := decodeYAML[corev1.PodTemplateSpec](t, `
spec:
  containers:
  - name: node
    env:
    - {name: PATH, value: /opt/bin}
    - {name: TOKEN, valueFrom: {secretKeyRef: {name: run, key: TOKEN}}}
    - {name: PYTHONPATH, valueFrom: {secretKeyRef: {name: run, key: PYTHONPATH}}}`)
	want := decodeYAML[[]corev1.EnvVar](t, `
- {name: PATH, value: /opt/bin}
- {name: PYTHONPATH, valueFrom: {secretKeyRef: {name: run, key: PYTHONPATH, optional: true}}}`)

	if diff := cmp.Diff(*want, (Helper{Command: "cp"}).newPod(template, nil).Spec.Containers[0].Env); diff != "" {
		t.Errorf("unexpected variables (-want +got):\n%s", diff)
	}
}

func TestHelperPodMounts(t *testing.T) {
	for writable, want := range map[bool]string{
		false: "[/trainjob/code/out:ro /opt:ro /trainjob/workdir:ro]",
		true:  "[/data:ro /trainjob/code/out /cache /opt /trainjob/workdir /trainjob/readonly:ro /trainjob/home]",
	} {
		pod := Helper{Writable: writable}.newPod(decodeYAML[corev1.PodTemplateSpec](t, trainingTemplate), &launch.Workdir{Claim: "results"})

		var mounts []string
		for _, mount := range pod.Spec.Containers[0].VolumeMounts {
			mounts = append(mounts, mount.MountPath+output.TextIf(mount.ReadOnly, ":ro"))
		}
		if got := fmt.Sprint(mounts); got != want {
			t.Errorf("with writable %t: got mounts %s, want %s", writable, got, want)
		}
	}
}

func TestRelaxPlacement(t *testing.T) {
	const (
		pool      = "{key: pool, operator: In, values: [gpu]}"
		arch      = "{key: kubernetes.io/arch, operator: In, values: [arm64]}"
		required  = "requiredDuringSchedulingIgnoredDuringExecution"
		preferred = "preferredDuringSchedulingIgnoredDuringExecution"
	)

	for name, tc := range map[string]struct{ training, want string }{
		"a selector keeps its platform": {
			training: "nodeSelector: {pool: gpu, kubernetes.io/os: linux}",
			want: "{nodeSelector: {kubernetes.io/os: linux}, " +
				"affinity: {nodeAffinity: {" + preferred + ": [{weight: 100, preference: {matchExpressions: [" + pool + "]}}]}}}",
		},
		"an affinity keeps its platform": {
			training: "affinity: {nodeAffinity: {" + required + ": {nodeSelectorTerms: [{matchExpressions: [" + pool + ", " + arch + "]}]}}}",
			want: "{nodeSelector: {}, affinity: {nodeAffinity: {" + required + ": {nodeSelectorTerms: [{matchExpressions: [" + arch + "]}]}, " +
				preferred + ": [{weight: 100, preference: {matchExpressions: [" + pool + ", " + arch + "]}}]}}}",
		},
		"an alternative without a platform allows all nodes": {
			training: "affinity: {nodeAffinity: {" + required + ": {nodeSelectorTerms: " +
				"[{matchExpressions: [" + pool + "]}, {matchExpressions: [" + arch + "]}]}}}",
			want: "{nodeSelector: {}, affinity: {nodeAffinity: {" + preferred + ": " +
				"[{weight: 100, preference: {matchExpressions: [" + pool + "]}}, {weight: 100, preference: {matchExpressions: [" + arch + "]}}]}}}",
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := &corev1.PodSpec{}
			got.NodeSelector, got.Affinity = relaxPlacement(decodeYAML[corev1.PodSpec](t, tc.training))
			if diff := cmp.Diff(decodeYAML[corev1.PodSpec](t, tc.want), got); diff != "" {
				t.Errorf("unexpected placement (-want +got):\n%s", diff)
			}
		})
	}
}

func TestRunsLauncher(t *testing.T) {
	pod := decodeYAML[corev1.Pod](t, `
spec: {containers: [{name: node, command: [upload]}]}
status: {containerStatuses: [{name: node, state: {running: {}}}]}`)
	if runsLauncher(pod) {
		t.Error("got true for the pod of another step")
	}

	pod.Spec.Containers[0].Command = launch.Settings{}.Wrapper()
	if !runsLauncher(pod) {
		t.Error("got false for a training pod")
	}

	pod.Spec.Containers[0].Command = append([]string{"/bin/sh", "-c", `exec "$@"`, "sh"}, pod.Spec.Containers[0].Command...)
	if !runsLauncher(pod) {
		t.Error("got false for a training pod whose command the controller has wrapped")
	}
}

func TestRemoveDevicePlacement(t *testing.T) {
	template := decodeYAML[corev1.PodTemplateSpec](t, `
spec:
  tolerations: [{key: example.com/spot, operator: Exists}, {key: nvidia.com/gpu, operator: Exists}]
  containers:
  - name: node
    resources: {limits: {example.com/rdma: 1}}`)
	pod := Helper{Command: "cp"}.newPod(template, nil)

	removeDevicePlacement(&pod.Spec, &template.Spec)

	want := []corev1.Toleration{{Key: "example.com/spot", Operator: corev1.TolerationOpExists}}
	if diff := cmp.Diff(want, pod.Spec.Tolerations); diff != "" {
		t.Errorf("unexpected tolerations (-want +got):\n%s", diff)
	}
}
