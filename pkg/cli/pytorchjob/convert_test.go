package pytorchjob

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/render"
	"github.com/trainjob/controller/test/util/golden"
)

const plainPod = `{containers: [{name: pytorch, image: x, command: [python, train.py]}]}`

// replicas returns pytorchReplicaSpecs with a Master and two Workers.
func replicas(masterPod, workerPod string) string {
	return fmt.Sprintf(`pytorchReplicaSpecs: {Master: {template: {spec: %s}}, Worker: {replicas: 2, template: {spec: %s}}}`, masterPod, workerPod)
}

// uniform returns pytorchReplicaSpecs in which all replicas have the same pod.
func uniform(pod string) string { return replicas(pod, pod) }

// only returns pytorchReplicaSpecs with one replica type.
func only(replicaType string, count int, pod string) string {
	return fmt.Sprintf(`pytorchReplicaSpecs: {%s: {replicas: %d, template: {spec: %s}}}`, replicaType, count, pod)
}

// withContainer returns uniform replicas whose container has the given fields.
func withContainer(fields string) string {
	return uniform(`{containers: [{name: pytorch, image: x, ` + fields + `}]}`)
}

func manifest(spec string) string {
	return `{apiVersion: kubeflow.org/v1, kind: PyTorchJob, metadata: {name: bert}, spec: {` + spec + `}}`
}

func convertYAML(t *testing.T, text string) (*Result, error) {
	t.Helper()
	data, err := yaml.YAMLToJSON([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return PyTorchJob(data, Options{})
}

func mustConvert(t *testing.T, text string) *Result {
	t.Helper()
	result, err := convertYAML(t, text)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestGolden(t *testing.T) {
	for name, text := range map[string]string{
		"shared-runtime": manifest(uniform(plainPod)),
		"different-templates": manifest(replicas(plainPod,
			`{containers: [{name: pytorch, image: x, args: ["--server=bert-worker-1"], resources: {limits: {nvidia.com/gpu: 1}}}]}`)),
		"elastic": manifest(`pytorchReplicaSpecs: {Worker: {replicas: 2, template: {spec: ` + plainPod + `}}},
			elasticPolicy: {minReplicas: 1, maxReplicas: 4, maxRestarts: 9, nProcPerNode: 2, rdzvBackend: etcd, rdzvHost: etcd,
				rdzvConf: [{key: a, value: b}, {key: c, value: d}],
				metrics: [{type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 80}}}]}`),
		"state-across-restarts": manifest(uniform(`{
			initContainers: [{name: clean, image: x, volumeMounts: [{name: output, mountPath: /output}, {name: cache, mountPath: /cache}]},
				{name: proxy, image: x, restartPolicy: Always}],
			containers: [{name: pytorch, image: x, volumeMounts: [{name: output, mountPath: /output}, {name: cache, mountPath: /cache},
				{name: local, mountPath: /local}, {name: shm, mountPath: /dev/shm}]}],
			tolerations: [{key: node.kubernetes.io/unreachable, operator: Exists}],
			volumes: [{name: output, persistentVolumeClaim: {claimName: output}}, {name: cache, emptyDir: {}},
				{name: local, hostPath: {path: /mnt}}, {name: shm, emptyDir: {medium: Memory, sizeLimit: 1Gi}}]}`)),
		"from-cluster": `{apiVersion: kubeflow.org/v1, kind: PyTorchJob, status: {startTime: now},
			metadata: {name: bert, namespace: nlp, uid: u, resourceVersion: "7", labels: {kueue.x-k8s.io/queue-name: q},
				annotations: {team: nlp, kubectl.kubernetes.io/last-applied-configuration: x}},
			spec: {nprocPerNode: "4", runPolicy: {suspend: true, backoffLimit: 2, ttlSecondsAfterFinished: 600,
				cleanPodPolicy: None, schedulingPolicy: {queue: research, priorityClass: high}}, ` +
			uniform(`{containers: [{name: logs, image: logs}, {name: pytorch, image: x, command: [torchrun, train.py],
				ports: [{name: pytorchjob-port, containerPort: 23456}], resources: {limits: {nvidia.com/gpu: 4}},
				env: [{name: CPUS, valueFrom: {resourceFieldRef: {containerName: pytorch, resource: limits.cpu}}}]}]}`) + `}}`,
	} {
		t.Run(name, func(t *testing.T) {
			result := mustConvert(t, strings.ReplaceAll(text, "\t", " "))
			got, err := yaml.Marshal(result)
			if err != nil {
				t.Fatal(err)
			}
			golden.File(t, "testdata/"+name+".yaml", string(got))
		})
	}
}

// expandEnv resolves a container's environment as the kubelet does. Every field reference resolves
// to the given value.
func expandEnv(container corev1.Container, fieldValue string) map[string]string {
	values := map[string]string{}
	for _, env := range container.Env {
		value := env.Value
		if env.ValueFrom != nil {
			value = fieldValue
		}
		for name, earlier := range values {
			value = strings.ReplaceAll(value, "$("+name+")", earlier)
		}
		values[env.Name] = value
	}
	return values
}

func TestEveryContainerGetsTheRendezvous(t *testing.T) {
	result := mustConvert(t, manifest(uniform(`{containers: [{name: pytorch, image: x, command: [python]}, {name: logs, image: x}]}`)))
	objects, err := render.Render(result.Job, render.Runtime{Spec: result.Runtime.Spec})
	if err != nil {
		t.Fatal(err)
	}
	for _, container := range objects.JobSet.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec.Containers {
		env := expandEnv(container, "2")
		got := []string{env["RANK"], env["WORLD_SIZE"], env["MASTER_ADDR"], env["MASTER_PORT"]}
		if diff := cmp.Diff([]string{"2", "3", "bert-node-0-0.bert", "23456"}, got); diff != "" {
			t.Errorf("unexpected environment of container %s (-want +got):\n%s", container.Name, diff)
		}
	}
}

func TestListOrder(t *testing.T) {
	const (
		volumes        = `{containers: [{name: pytorch, image: x}], volumes: [%s, %s]}`
		env            = `{containers: [{name: pytorch, image: x, env: [%s, %s]}]}`
		initContainers = `{containers: [{name: pytorch, image: x}], initContainers: [%s, %s]}`
	)

	for _, tc := range []struct {
		pod, a, b  string
		wantMerged bool
	}{
		{pod: volumes, a: `{name: a, emptyDir: {}}`, b: `{name: b, emptyDir: {}}`, wantMerged: true},
		{pod: env, a: `{name: A}`, b: `{name: B}`, wantMerged: true},
		{pod: env, a: `{name: A}`, b: `{name: B, value: $(A)}`},
		{pod: initContainers, a: `{name: a, image: x}`, b: `{name: b, image: x}`},
	} {
		result := mustConvert(t, manifest(replicas(fmt.Sprintf(tc.pod, tc.a, tc.b), fmt.Sprintf(tc.pod, tc.b, tc.a))))
		if merged := result.Job.Spec.Trainer != nil; merged != tc.wantMerged {
			t.Errorf("with %s and %s swapped, merged = %t, want %t", tc.a, tc.b, merged, tc.wantMerged)
		}
	}
}

func TestSharedMemory(t *testing.T) {
	for fields, wantMounts := range map[string]int{
		`serviceAccountName: a`: 1,
		`hostIPC: true`:         0,
		`volumes: [{name: dshm, hostPath: {path: /mnt}}]`: 0,
	} {
		result := mustConvert(t, manifest(uniform(`{containers: [{name: pytorch, image: x}], `+fields+`}`)))
		pod := result.Runtime.Spec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec
		if mounts := pod.Containers[0].VolumeMounts; len(mounts) != wantMounts {
			t.Errorf("with %s, got mounts %v, want %d", fields, mounts, wantMounts)
		}
	}
}

func TestHostnames(t *testing.T) {
	for argument, want := range map[string]string{
		"--master=bert-master-0:23456":            "--master=bert-node-0-0.bert:23456",
		"bert-worker-0,bert-worker-1.nlp.svc":     "bert-node-0-1.bert,bert-node-0-2.bert.nlp.svc",
		"${HOST:-bert-master-0}":                  "${HOST:-bert-node-0-0.bert}",
		"albert-master-0 my-bert-worker-0":        "albert-master-0 my-bert-worker-0",
		"tcp://bert-master-0/bert-master-0":       "tcp://bert-node-0-0.bert/bert-master-0",
		"s3://bert-master-0/a ./bert-master-0.pt": "s3://bert-master-0/a ./bert-master-0.pt",
		"bert-worker-logs bert-master":            "bert-worker-logs bert-master",
		"bert-worker-$i-0.bert":                   "bert-worker-$i-0.bert",
		"${JOB}-master-0-0.${JOB}":                "${JOB}-master-0-0.${JOB}",
	} {
		got := mustConvert(t, manifest(withContainer(fmt.Sprintf("args: [%q]", argument)))).Job.Spec.Trainer.Args[0]
		if got != want {
			t.Errorf("converted %q to %q, want %q", argument, got, want)
		}
	}
}

func TestBackoffLimit(t *testing.T) {
	for policy, want := range map[string]int32{"Never": 0, "OnFailure": 4, "ExitCode": 4} {
		spec := `runPolicy: {backoffLimit: 4}, pytorchReplicaSpecs: {master: {restartPolicy: ` + policy + `, template: {spec: ` + plainPod + `}}}`
		if got := *mustConvert(t, manifest(spec)).Job.Spec.BackoffLimit; got != want {
			t.Errorf("backoffLimit for restartPolicy %s = %d, want %d", policy, got, want)
		}
	}
}

func TestGenerateName(t *testing.T) {
	text := strings.Replace(manifest(withContainer(`workingDir: /src, args: [bert-worker-1]`)), "name: bert", "generateName: bert-", 1)
	result := mustConvert(t, text)
	want := trainer.RuntimeRef{Name: result.Runtime.Name, Kind: new(trainer.TrainingRuntimeKind)}
	if job := result.Job; job.GenerateName != "bert-" || !strings.HasPrefix(want.Name, "bert-") || !cmp.Equal(want, job.Spec.RuntimeRef) {
		t.Errorf("got TrainJob %+v and runtime %q, want the prefix bert- for both", job, want.Name)
	}
	if got := result.Job.Spec.Trainer.Args[0]; got != "bert-worker-1" {
		t.Errorf("got argument %q, want it unchanged", got)
	}
}

func TestWarnings(t *testing.T) {
	const container = "spec.pytorchReplicaSpecs.Master.template.spec.containers[0]"
	plain := uniform(plainPod)
	// Each key is the start of a warning.
	for want, spec := range map[string]string{
		container + ".args[0]: if bert-worker is part of a host name":         withContainer(`args: [bert-worker]`),
		container + ".args[0]: reads the pod's name":                          withContainer(`args: ["echo $HOSTNAME | tee log"]`),
		container + ".args[0]: overrides torchrun's rendezvous":               withContainer(`args: [--rdzv_backend=etcd]`),
		container + ".env[0]: the container gets the TrainJob's value":        withContainer(`env: [{name: PET_NNODES, value: "9"}]`),
		"spec.pytorchReplicaSpecs.Master.template: MASTER_PORT is still 1234": withContainer(`ports: [{name: pytorchjob-port, containerPort: 1234}]`),
		"spec.pytorchReplicaSpecs: replicas with restartPolicy Never":         strings.Replace(plain, "Master: {", "Master: {restartPolicy: Never, ", 1),
		"spec.runPolicy.cleanPodPolicy: the TrainJob completes when all pods": plain,
		"spec.runPolicy.cleanPodPolicy: finished pods remain":                 plain + `, runPolicy: {cleanPodPolicy: All}`,
		"spec.runPolicy.schedulingPolicy: the pods are not gang-scheduled":    `runPolicy: {schedulingPolicy: {minAvailable: 1}}, ` + only("Master", 1, plainPod),
		"spec.runPolicy.schedulingPolicy.minAvailable: the pods now start once 2": plain +
			`, elasticPolicy: {minReplicas: 2, maxReplicas: 3}, runPolicy: {schedulingPolicy: {queue: q}}`,
		"spec.pytorchReplicaSpecs.Master.template.metadata.annotations[a.io/pytorch]: no longer applies": strings.ReplaceAll(
			plain, "template: {", "template: {metadata: {annotations: {a.io/pytorch: x}}, "),
		"in the TrainJob, spec.runtimeRef.name: the pods of replicatedJob node do not use the cluster's DNS": uniform(
			`{hostNetwork: true, containers: [{name: pytorch, image: x}]}`),
	} {
		warnings := mustConvert(t, manifest(spec)).Warnings
		if !slices.ContainsFunc(warnings, func(warning string) bool { return strings.HasPrefix(warning, want) }) {
			t.Errorf("got warnings %q, want one that starts with %q", warnings, want)
		}
	}
}

func TestErrors(t *testing.T) {
	const specs = "spec.pytorchReplicaSpecs"
	plain, different := uniform(plainPod), replicas(plainPod, strings.Replace(plainPod, "image: x", "image: other", 1))
	// Each key is the start of the error.
	for want, text := range map[string]string{
		"cannot convert TFJob in kubeflow.org/v1":                `{apiVersion: kubeflow.org/v1, kind: TFJob}`,
		"cannot convert PyTorchJob in kubeflow.org/v1beta2":      `{apiVersion: kubeflow.org/v1beta2, kind: PyTorchJob}`,
		`unknown field "spec.backoffLimit"`:                      manifest(plain + `, backoffLimit: 1`),
		specs + ": Required value":                               manifest(``),
		specs + `.Chief: Invalid value`:                          manifest(strings.Replace(plain, "Master", "Chief", 1)),
		specs + ".Master.replicas: Invalid value: 2":             manifest(strings.Replace(plain, "Master: {", "Master: {replicas: 2, ", 1)),
		specs + ".Master.template.spec.containers: Required":     manifest(uniform(`{}`)),
		specs + `.Master.restartPolicy: Invalid value: "Always"`: manifest(strings.Replace(plain, "Master: {", "Master: {restartPolicy: Always, ", 1)),
		specs + `.Master.template.spec.containers[0].resources.limits.cpu: Invalid value: "$CPUS"`: manifest(
			withContainer(`resources: {limits: {cpu: $CPUS}}`)),
		specs + ".Worker.template: Forbidden: may not differ from the Master in an": manifest(different + `, elasticPolicy: {}`),
		specs + ".Worker.template: Forbidden":                                       manifest(different + `, runPolicy: {schedulingPolicy: {queue: q}}`),
		specs + ".Master.template.spec.containers[pytorch].image: Required":         manifest(uniform(`{containers: [{name: pytorch}]}`)),
		`spec.nprocPerNode: Invalid value: "gpu"`:                                   manifest(plain + `, nprocPerNode: gpu`),
		"spec.elasticPolicy.maxReplicas: Required value: only 2 of the 3":           manifest(plain + `, elasticPolicy: {}`),
		`spec.runPolicy.cleanPodPolicy: Invalid value: "running"`:                   manifest(plain + `, runPolicy: {cleanPodPolicy: running}`),
		"spec.runPolicy.schedulingPolicy: Forbidden: the pods name no":              manifest(plain + `, runPolicy: {schedulingPolicy: {minAvailable: 3}}`),
		"spec.runPolicy.schedulingPolicy: Forbidden": manifest(
			plain + `, runPolicy: {schedulingPolicy: {scheduleTimeoutSeconds: 9}}`),
		"spec.runPolicy.schedulingPolicy.minAvailable: Invalid value: 1": manifest(
			plain + `, runPolicy: {schedulingPolicy: {queue: q, minAvailable: 1}}`),
		"spec.elasticPolicy: Invalid value: 3":          manifest(plain + `, elasticPolicy: {maxReplicas: 2}`),
		"spec.elasticPolicy.standalone: Invalid value":  manifest(plain + `, elasticPolicy: {standalone: true}`),
		"spec.runPolicy.managedBy: Invalid value":       manifest(plain + `, runPolicy: {managedBy: example.com/other}`),
		"in the TrainJob, metadata.name: Invalid value": strings.Replace(manifest(plain), "bert", strings.Repeat("a", 55), 1),
	} {
		if _, err := convertYAML(t, text); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got error %v, want one that starts with %q", err, want)
		}
	}
}
