package validation

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/test/util/builders"
)

// snapshotVariants returns missing, invalid and valid snapshots.
func snapshotVariants() map[string]*runtimesnapshot.Runtime {
	return map[string]*runtimesnapshot.Runtime{
		"no snapshot or runtime": nil,
		"no replicated jobs":     torch(func(spec *trainer.TrainingRuntimeSpec) { spec.Template.Spec.ReplicatedJobs = nil }),
		"no trainer job":         torch(func(spec *trainer.TrainingRuntimeSpec) { getReplicatedJob(spec, "node").Template.Labels = nil }),
		"two frameworks":         torch(func(spec *trainer.TrainingRuntimeSpec) { spec.MLPolicy.JAX = &trainer.JAXMLPolicySource{} }),
		"valid runtime":          torch(),
	}
}

// invalidJob is a YAML fragment with many errors that CRD validation does not catch.
const invalidJob = `
spec:
  trainer: {numProcPerNode: 2, env: [{name: PET_NNODES, value: "1"}, {name: A=B}], resourcesPerNode: {limits: {gpu: 1, cpu: 1}, requests: {cpu: 2}}}
  initializer: {model: {storageUri: "hf://m"}}
  runtimePatches:
  - manager: m
    trainingRuntimeSpec: {template: {spec: {replicatedJobs: [{name: nowhere}, ` +
	`{name: node, template: {spec: {template: {spec: {nodeSelector: {"a b": c}}}}}}]}}}
`

func TestUpdateWithExistingErrors(t *testing.T) {
	deleted := func(job *trainer.TrainJob) { job.DeletionTimestamp = &metav1.Time{Time: now} }
	finished := builders.State(trainer.TrainJobComplete, "AllJobsCompleted", now)
	for name, c := range map[string]struct {
		before, after string
		both, change  builders.TrainJobOption
	}{
		"suspend":              {before: `spec: {suspend: false}`, after: `spec: {suspend: true}`},
		"resume":               {before: `spec: {suspend: true}`, after: `spec: {suspend: false}`},
		"resume after running": {before: `spec: {suspend: true}` + "\n" + startedStatus, after: `spec: {suspend: false}` + "\n" + startedStatus},
		"suspend when unset":   {before: `spec: {suspend: null}`, after: `spec: {suspend: true}`},
		"add a label":          {change: func(job *trainer.TrainJob) { job.Labels = map[string]string{"a": "b"} }},
		"remove the finalizer": {both: deleted, change: func(job *trainer.TrainJob) { job.Finalizers = []string{} }},
		"update the status":    {change: finished},
		"patch after finishing": {both: finished, before: `spec: {suspend: true}`, after: `spec: {suspend: true}`,
			change: func(job *trainer.TrainJob) { job.Spec.RuntimePatches[0].Manager = "other" }},
		"old client drops TTL and deadline": {before: `spec: {ttlSecondsAfterFinished: 1, activeDeadlineSeconds: 1}`},
		"remove the invalid patch": {
			before: `spec: {suspend: true}`,
			after:  `spec: {suspend: true}`,
			change: func(job *trainer.TrainJob) { job.Spec.RuntimePatches = nil },
		},
		"add a valid patch": {before: `spec: {suspend: true}`, after: `spec: {suspend: true}`, change: func(job *trainer.TrainJob) {
			job.Spec.RuntimePatches = append([]trainer.RuntimePatch{{Manager: "kueue.x-k8s.io/manager"}}, job.Spec.RuntimePatches...)
		}},
		"change only a patch time": {change: func(job *trainer.TrainJob) { job.Spec.RuntimePatches[0].Time = &metav1.Time{Time: now} }},
	} {
		for what, snapshot := range snapshotVariants() {
			t.Run(what+"/"+name, func(t *testing.T) {
				old, job := makeTrainJob(invalidJob, c.before), makeTrainJob(invalidJob, c.after)
				for _, option := range []builders.TrainJobOption{c.both} {
					if option != nil {
						option(old)
						option(job)
					}
				}
				if c.change != nil {
					c.change(job)
				}
				expectValid(t, "update", ValidateUpdate(old, job, snapshot))
				expectValid(t, "update with an external runtime", ValidateExternal(old, job))
				expectValid(t, "update with an unsupported runtime", ValidateUnsupported(old, job, nil))
			})
		}
	}
}

func TestUpdateWithNewErrors(t *testing.T) {
	const suspended = `spec: {suspend: true}`
	patches := func(entries ...string) string { return `spec: {runtimePatches: [` + strings.Join(entries, ",") + `]}` }
	gpuPatch := patches(patchEntry("a", "node", `{containers: [{name: node, resources: {limits: {nvidia.com/gpu: 8}}}]}`))
	for name, c := range map[string]struct {
		before, after string
		layers        []string
		snapshot      *runtimesnapshot.Runtime
		want          []string
	}{
		"existing error at a new index": {
			patches(patchEntry("a", "node", `{}`), patchEntry("b", "nowhere", `{}`)), patches(patchEntry("b", "nowhere", `{}`)),
			[]string{suspended}, torch(), nil},
		"different error in the same entry": {
			patches(patchEntry("b", "nowhere", `{}`)), patches(patchEntry("b", "elsewhere", `{}`)), []string{suspended}, torch(),
			[]string{"runtimePatches[0]", `"elsewhere"`}},
		"removing a volume that another manager mounts": {
			patches(patchEntry("a", "node", `{volumes: [{name: v, emptyDir: {}}]}`),
				patchEntry("b", "node", `{containers: [{name: node, volumeMounts: [{name: v, mountPath: /v}]}]}`)),
			patches(patchEntry("b", "node", `{containers: [{name: node, volumeMounts: [{name: v, mountPath: /v}]}]}`)), []string{suspended}, torch(),
			[]string{"spec.runtimePatches[0]", "volumeMounts[0].name", `"v"`}},
		"invalid patch without a snapshot or runtime": {
			patches(patchEntry("a", "node", `{}`)), patches(patchEntry("a", "node", `{nodeSelector: {"a b": c}}`)), []string{suspended}, nil,
			[]string{"nodeSelector", "a b"}},
		"immutable patch field after the TrainJob starts": {
			patches(patchEntry("a", "node", `{serviceAccountName: a}`)) + "\nstatus: {jobsStatus: [{name: node}]}",
			patches(patchEntry("a", "node", `{serviceAccountName: b}`)), []string{`spec: {suspend: true}`}, torch(),
			[]string{"replicatedJobs[node].serviceAccountName cannot be changed once"}},
		"immutable patch field before the TrainJob starts": {
			patches(patchEntry("a", "node", `{serviceAccountName: a}`)), patches(patchEntry("a", "node", `{serviceAccountName: b}`)),
			[]string{suspended}, torch(), nil},
		"queue label added to a TrainJob that Kueue miscounts": {`spec: {}`, queueLabel, []string{gpuPatch}, torch(withGPURequests),
			[]string{"spec.runtimePatches", "request 16 nvidia.com/gpu, but Kueue would reserve 2"}},
		"patch that Kueue miscounts added to a waiting TrainJob": {`spec: {}`, gpuPatch, []string{suspended, queueLabel}, torch(withGPURequests),
			[]string{"spec.runtimePatches", "set both the request and the limit"}},
		"queue label added to a Kueue-compatible TrainJob": {`spec: {}`, queueLabel, nil, torch(), nil},
		"image changed": {
			`spec: {trainer: {image: a, numNodes: 1}}`, `spec: {trainer: {image: b, numNodes: 1}}`, nil, torch(),
			[]string{"spec.trainer.image", `cannot be changed to "b"`},
		},
		"long value is truncated": {
			`spec: {trainer: {}}`,
			`spec: {trainer: {command: [` + strings.Repeat("c", 90) + `, d, e]}}`,
			nil, torch(),
			[]string{`cannot be changed to ["ccc`, `…: create a new TrainJob`},
		},
		"trainer added": {`spec: {}`, `spec: {trainer: {}}`, nil, torch(), []string{"spec.trainer:"}},
		"Secret changed": {
			`spec: {initializer: {dataset: {secretRef: {name: a}}}}`,
			`spec: {initializer: {dataset: {secretRef: {name: b}}}}`, nil, torch(),
			[]string{"spec.initializer.dataset.secretRef"},
		},
		"dataset added":       {`spec: {initializer: {}}`, `spec: {initializer: {dataset: {}}}`, nil, torch(), []string{"spec.initializer.dataset:"}},
		"initializer removed": {`spec: {initializer: {model: {}}}`, `spec: {}`, nil, torch(), []string{"spec.initializer:", "cannot be changed to null"}},
	} {
		t.Run(name, func(t *testing.T) {
			review := ValidateUpdate(makeTrainJob(append(c.layers, c.before)...), makeTrainJob(append(c.layers, c.after)...), c.snapshot)
			if len(c.want) == 0 {
				expectValid(t, "update", review)
				return
			}
			if len(review.Errors) != 1 {
				t.Fatalf("got %d errors, want 1: %q", len(review.Errors), messages(review))
			}
			for _, want := range c.want {
				if text := review.Errors[0].Error(); !strings.Contains(text, want) {
					t.Errorf("got %q, want it to contain %q", text, want)
				}
			}
		})
	}
}

// TestKueueUpdateSequence replays the updates that Kueue sends to admit, evict and readmit a TrainJob.
func TestKueueUpdateSequence(t *testing.T) {
	const manager = "kueue.x-k8s.io/manager"
	empty := `spec: {runtimePatches: [{manager: ` + manager + `, trainingRuntimeSpec: {template: {spec: {}}}}]}`
	assigned := `spec: {runtimePatches: [{manager: ` + manager + `, trainingRuntimeSpec: {template: {spec: {replicatedJobs: [
		{name: node, template: {spec: {template: {
		metadata: {labels: {kueue.x-k8s.io/podset: node}, annotations: {kueue.x-k8s.io/workload: w}},
		spec: {nodeSelector: {zone: a}, tolerations: [{key: spot, operator: Exists}], schedulingGates: [{name: kueue.x-k8s.io/topology}]}}}}}]}}}}]}`
	steps := []string{
		`spec: {suspend: true}` + "\n---\n" + empty,
		`spec: {suspend: true}` + "\n---\n" + assigned,
		`spec: {suspend: false}` + "\n---\n" + assigned,
		`spec: {suspend: true}` + "\n---\n" + assigned,
		`spec: {suspend: true}` + "\n---\n" + empty,
		`spec: {suspend: true}` + "\n---\n" + assigned,
		`spec: {suspend: false}` + "\n---\n" + assigned,
	}
	before := makeTrainJob(strings.Split(steps[0], "\n---\n")...)
	expectValid(t, "create", ValidateCreate(before, torch()))
	for i, step := range steps[1:] {
		after := makeTrainJob(append(strings.Split(step, "\n---\n"), startedStatus)...)
		expectValid(t, "step "+step, ValidateUpdate(before, after, torch()))
		if i >= 1 {
			before = after
			continue
		}
		before = makeTrainJob(strings.Split(step, "\n---\n")...) // Not started yet.
	}
}
