package api

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// nonCanonicalJob is a TrainJob that uses non-canonical values wherever possible. These values change when
// a Go client decodes and re-encodes the object.
const nonCanonicalJob = `
metadata: {name: null, generateName: handwritten-}
spec:
  runtimeRef: {name: torch}
  trainer:
    image: ""
    command: []
    env:
    - {name: EMPTY, value: ""}
    - {name: SECRET, valueFrom: {secretKeyRef: {name: s, key: k, optional: false}}}
    - {name: CPUS, valueFrom: {resourceFieldRef: {resource: limits.cpu}}}
    resourcesPerNode:
      limits: {cpu: "0.5", memory: 0.5Gi, nvidia.com/gpu: 1}
      requests: {cpu: 0.25, memory: 100000000}
      claims: []
  initializer:
    dataset: {storageUri: "hf://d", env: [{name: EMPTY, value: ""}], secretRef: {name: s}}
    model: {env: []}
  runtimePatches:
  - manager: example.com/m
    time: "2026-01-01T12:00:00.5+02:00"
    trainingRuntimeSpec:
      template:
        metadata: {labels: {}}
        spec:
          replicatedJobs:
          - name: node
            template:
              spec:
                template:
                  metadata: {labels: {a: b}, annotations: {}}
                  spec:
                    nodeSelector: {}
                    serviceAccountName: s
                    imagePullSecrets: [{name: ""}]
                    schedulingGates: []
                    affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: []}}
                    securityContext: {runAsUser: 0, supplementalGroups: [], sysctls: [], seLinuxOptions: {level: "", role: r}, windowsOptions: {}}
                    tolerations: [{key: a, operator: "", value: ""}]
                    volumes:
                    - {name: scratch, emptyDir: {sizeLimit: 0.5Gi}}
                    - {name: data, persistentVolumeClaim: {claimName: d, readOnly: false}}
                    containers:
                    - {name: node, env: [{name: EMPTY, value: ""}], volumeMounts: [{name: data, mountPath: /d, readOnly: false, subPath: ""}]}
`

// Kueue and other Go clients decode a TrainJob, change one field and update the whole object. The resulting
// differences in serialization must not be treated as changes to immutable fields.
func TestTypedClientRoundTrip(t *testing.T) {
	t.Parallel()
	jobs := env.Trainer.TrainerV1alpha1().TrainJobs(namespace)
	for name, c := range map[string]struct {
		before string
		change func(*trainer.TrainJob)
	}{
		"add a label while running":      {`spec: {suspend: false}`, func(job *trainer.TrainJob) { job.Labels = map[string]string{"a": "b"} }},
		"clear finalizers while running": {`spec: {suspend: false}`, func(job *trainer.TrainJob) { job.Finalizers = []string{} }},
		"suspend":                        {`spec: {suspend: false}`, func(job *trainer.TrainJob) { job.Spec.Suspend = new(true) }},
		"resume":                         {`spec: {suspend: true}`, func(job *trainer.TrainJob) { job.Spec.Suspend = new(false) }},
		"add a runtime patch while suspended": {`spec: {suspend: true}`, func(job *trainer.TrainJob) {
			job.Spec.RuntimePatches = append(job.Spec.RuntimePatches, trainer.RuntimePatch{Manager: "kueue.x-k8s.io/manager"})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			created := create(t, trainJobs, nonCanonicalJob, c.before)
			job, err := jobs.Get(t.Context(), created.GetName(), metav1.GetOptions{})
			if err != nil {
				t.Fatal(err)
			}
			c.change(job)
			for range 2 { // the second update starts from the canonical form
				if job, err = jobs.Update(t.Context(), job, metav1.UpdateOptions{}); err != nil {
					t.Fatal(err)
				}
			}
			if got := job.Spec.Trainer.ResourcesPerNode.Limits.Cpu().String(); got != "500m" {
				t.Errorf("got CPU limit %s, want 500m", got)
			}
		})
	}
}

func TestTypedClientImmutableFields(t *testing.T) {
	t.Parallel()
	jobs := env.Trainer.TrainerV1alpha1().TrainJobs(namespace)
	created := create(t, trainJobs, nonCanonicalJob, `spec: {suspend: true}`)
	for field, change := range map[string]func(*trainer.TrainJob){
		"spec.trainer.env": func(job *trainer.TrainJob) { job.Spec.Trainer.Env[0].Value = "no longer empty" },
		"securityContext": func(job *trainer.TrainJob) {
			pod := job.Spec.RuntimePatches[0].TrainingRuntimeSpec.Template.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec
			pod.SecurityContext.RunAsUser = new(int64(1))
		},
	} {
		job, err := jobs.Get(t.Context(), created.GetName(), metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		change(job)
		_, err = jobs.Update(t.Context(), job, metav1.UpdateOptions{DryRun: []string{metav1.DryRunAll}})
		expectInvalid(t, err, field)
	}
}

// If a large TrainJob can be created, updates to it must stay within the CEL runtime cost limit.
func TestUpdateLargeTrainJob(t *testing.T) {
	t.Parallel()
	value := strings.Repeat("v", 3000)
	pod := `{nodeSelector: {zone: a}, tolerations: ` + repeatYAMLList(8, "{key: k%d, operator: Exists}") +
		`, containers: [{name: node, env: ` + repeatYAMLList(8, `{name: V%d, value: ""}`) + `}]}`
	jobs := repeatYAMLList(50, `{name: j%d, template: {spec: {template: {metadata: {labels: {a: b}, annotations: {a: b}}, spec: `+pod+`}}}}`)
	created := create(t, trainJobs, baseJob, `metadata: {name: null, generateName: large-}`,
		`spec: {suspend: true, trainer: {command: `+repeatYAMLList(128, value)+`, env: `+repeatYAMLList(128, "{name: V%d, value: "+value+"}")+`}}`,
		`spec: {runtimePatches: `+repeatYAMLList(8, `{manager: example.com/m%d, trainingRuntimeSpec: {template: {spec: {replicatedJobs: `+
			strings.ReplaceAll(jobs, "%d", "0")+`}}}}`)+`}`)
	client := env.Trainer.TrainerV1alpha1().TrainJobs(namespace)
	job, err := client.Get(t.Context(), created.GetName(), metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for _, suspend := range []bool{false, false, true} {
		job.Spec.Suspend = &suspend
		job.Labels = map[string]string{"a": job.ResourceVersion}
		if job, err = client.Update(t.Context(), job, metav1.UpdateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
}
