package validation

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/runtimesnapshot"
	"github.com/trainjob/controller/test/util/builders"
)

func TestConflictWarnings(t *testing.T) {
	const node = "replicatedJobs[node]."
	for name, c := range map[string]struct {
		a, b string
		want []string // Conflicting fields, relative to the pod spec.
	}{
		"same node selector":           {`{nodeSelector: {zone: x}}`, `{nodeSelector: {zone: x}}`, nil},
		"different node selector keys": {`{nodeSelector: {zone: x}}`, `{nodeSelector: {disk: z}}`, nil},
		"tolerations are merged":       {`{tolerations: [{key: x}]}`, `{tolerations: [{key: z}]}`, nil},
		"scheduling gates are merged":  {`{schedulingGates: [{name: x}]}`, `{schedulingGates: [{name: z}]}`, nil},
		"different service accounts":   {`{serviceAccountName: x}`, `{serviceAccountName: z}`, []string{"serviceAccountName"}},
		"different node selector values": {
			`{nodeSelector: {zone: x, disk: ssd}}`,
			`{nodeSelector: {zone: z, disk: hdd}}`,
			[]string{"nodeSelector.disk", "nodeSelector.zone"},
		},
		"different env values": {
			`{containers: [{name: node, env: [{name: A, value: x}]}]}`,
			`{containers: [{name: node, env: [{name: A, value: z}]}]}`,
			[]string{"containers[node].env[A]"},
		},
		"different env names": {
			`{containers: [{name: node, env: [{name: A, value: x}]}]}`,
			`{containers: [{name: node, env: [{name: B, value: z}]}]}`,
			nil,
		},
		"same env name in two containers": {
			`{containers: [{name: node, env: [{name: A, value: x}]}]}`,
			`{containers: [{name: other, env: [{name: A, value: z}]}]}`,
			nil,
		},
		"value and valueFrom": {
			`{containers: [{name: node, env: [{name: A, value: x}]}]}`,
			`{containers: [{name: node, env: [{name: A, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]}]}`,
			[]string{"containers[node].env[A]"},
		},
		"different volume sizes": {
			`{volumes: [{name: v, emptyDir: {sizeLimit: 1Gi}}]}`,
			`{volumes: [{name: v, emptyDir: {sizeLimit: 2Gi}}]}`,
			[]string{"volumes[v]"},
		},
		"different volumes at the same mount path": {
			`{containers: [{name: node, volumeMounts: [{name: v, mountPath: /d}]}]}`,
			`{containers: [{name: node, volumeMounts: [{name: w, mountPath: /d}]}]}`,
			[]string{"containers[node].volumeMounts[/d]"},
		},
		"different atomic lists": {
			`{affinity: {podAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, podAffinityTerm: {topologyKey: a}}]}}}`,
			`{affinity: {podAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 2, podAffinityTerm: {topologyKey: a}}]}}}`,
			[]string{"affinity.podAffinity.preferredDuringSchedulingIgnoredDuringExecution"},
		},
		"different security context fields": {`{securityContext: {runAsUser: 1}}`, `{securityContext: {runAsGroup: 2}}`, nil},
		"same security context field": {
			`{securityContext: {runAsUser: 1}}`, `{securityContext: {runAsUser: 2}}`, []string{"securityContext.runAsUser"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			var review Review
			job := makeTrainJob(`spec: {runtimePatches: [` + patchEntry("a", "node", c.a) + `, ` + patchEntry("b", "node", c.b) + `]}`)
			review.warnAboutConflicts(job.Spec.RuntimePatches)
			var got []string
			for _, text := range review.Warnings {
				path, found := strings.CutPrefix(text, "spec.runtimePatches: managers a and b both set "+node)
				path, rest, _ := strings.Cut(path, ": ")
				if !found || rest != "the later entry takes precedence" {
					t.Errorf("unexpected warning format: %s", text)
				}
				got = append(got, path)
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("unexpected fields (-want +got):\n%s", diff)
			}
		})
	}
}

func TestKueueResourceWarning(t *testing.T) {
	const queued = `metadata: {labels: {kueue.x-k8s.io/queue-name: q}}`
	for name, c := range map[string]struct {
		layers []string
		want   string // The omitted device, or "" for no warning.
	}{
		"not managed by Kueue":   {[]string{`spec: {trainer: {resourcesPerNode: {limits: {cpu: 1}}}}`}, ""},
		"no resourcesPerNode":    {[]string{queued, `spec: {trainer: {numNodes: 1}}`}, ""},
		"no trainer":             {[]string{queued}, ""},
		"device limit is set":    {[]string{queued, `spec: {trainer: {resourcesPerNode: {limits: {nvidia.com/gpu: 1}}}}`}, ""},
		"device request is set":  {[]string{queued, `spec: {trainer: {resourcesPerNode: {requests: {nvidia.com/gpu: 1}}}}`}, ""},
		"device is omitted":      {[]string{queued, `spec: {trainer: {resourcesPerNode: {requests: {memory: 1Gi}}}}`}, "nvidia.com/gpu"},
		"only memory is omitted": {[]string{queued, `spec: {trainer: {resourcesPerNode: {limits: {nvidia.com/gpu: 2}}}}`}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			review := ValidateCreate(makeTrainJob(c.layers...), torch(withLimits("nvidia.com/gpu", "4", "memory", "8Gi")))
			switch {
			case c.want == "":
				expectValid(t, "create", review)
			case len(review.Errors) > 0 || len(review.Warnings) != 1 || !strings.Contains(review.Warnings[0], "omits the runtime's "+c.want):
				t.Errorf("got %q, want one warning about %s", messages(review), c.want)
			}
		})
	}
}

// queuePatch sets the queue label on the JobSet.
const queuePatch = `spec: {runtimePatches: [{manager: m,
	trainingRuntimeSpec: {template: {metadata: {labels: {kueue.x-k8s.io/queue-name: q}}}}}]}`

func withTemplateQueue(spec *trainer.TrainingRuntimeSpec) {
	spec.Template.Labels = map[string]string{trainer.LabelKueueQueueName: "q"}
}

func TestJobSetQueueWarningOnUpdate(t *testing.T) {
	const suspended = `spec: {suspend: true}`
	review := ValidateUpdate(makeTrainJob(suspended), makeTrainJob(suspended, queuePatch), torch())
	if len(review.Errors) > 0 || len(review.Warnings) != 1 || !strings.Contains(review.Warnings[0], "whenever Kueue suspends it") {
		t.Errorf("got %q, want one warning about Kueue", messages(review))
	}

	expectValid(t, "queued", ValidateUpdate(makeTrainJob(suspended, queueLabel), makeTrainJob(suspended, queueLabel, queuePatch), torch()))
}

func TestKueueMergeWarning(t *testing.T) {
	const (
		queued = `metadata: {labels: {kueue.x-k8s.io/queue-name: q}}`
		limit  = `{limits: {nvidia.com/gpu: 8}}`
		both   = `{requests: {nvidia.com/gpu: 8}, limits: {nvidia.com/gpu: 8}}`

		setBoth       = "requests 8 nvidia.com/gpu, but Kueue 0.20 counts 1 toward quota; set both the request and the limit to 8"
		changeRuntime = " toward quota; set the resources in the runtime instead"
	)
	launcherIsNode := func(spec *trainer.TrainingRuntimeSpec) { spec.MLPolicy.MPI.RunLauncherAsNode = new(true) }

	for name, c := range map[string]struct {
		runtime   *runtimesnapshot.Runtime
		resources string
		// want has a substring of each warning.
		want []string
	}{
		"a limit above the runtime's request": {runtime: torch(withGPURequests), resources: limit, want: []string{setBoth}},
		"a request and a limit":               {runtime: torch(withGPURequests), resources: both},
		"the runtime's own number":            {runtime: torch(withGPURequests), resources: `{limits: {nvidia.com/gpu: 1}}`},
		"the runtime has only a limit":        {runtime: torch(withLimits("nvidia.com/gpu", "1")), resources: limit},
		"the runtime has no GPUs":             {runtime: torch(), resources: limit},
		"MPI": {
			runtime:   makeRuntime(builders.MPISpec(), launcherIsNode, withGPURequests),
			resources: limit,
			want:      []string{"launcher " + setBoth, "node " + setBoth},
		},

		"no mlPolicy": {runtime: torch(withoutMLPolicy), resources: both, want: []string{"counts 0" + changeRuntime}},
		"no mlPolicy, and fewer GPUs in the runtime": {
			runtime: torch(withoutMLPolicy, withLimits("nvidia.com/gpu", "2")), resources: limit, want: []string{"counts 2" + changeRuntime},
		},
		"no mlPolicy, and as many GPUs in the runtime": {runtime: torch(withoutMLPolicy, withLimits("nvidia.com/gpu", "8")), resources: limit},
		"no mlPolicy, and no devices":                  {runtime: torch(withoutMLPolicy), resources: `{limits: {cpu: 8}}`},
	} {
		t.Run(name, func(t *testing.T) {
			spec := `spec: {trainer: {resourcesPerNode: ` + c.resources + `}}`
			expectValid(t, "without a queue", ValidateCreate(makeTrainJob(spec), c.runtime))

			review := ValidateCreate(makeTrainJob(queued, spec), c.runtime)
			if len(review.Errors) > 0 || !slices.EqualFunc(review.Warnings, c.want, strings.Contains) {
				t.Errorf("got %q, want only warnings that contain %q", messages(review), c.want)
			}
		})
	}
}

// The webhook truncates a longer warning, and the advice is at its end.
func TestRecoveryWarningsAreNotTruncated(t *testing.T) {
	const maxLength = 256
	for _, tc := range append(recoveryWarningRules(), recoveryRuntimeWarningRules()...) {
		for _, warning := range tc.violation.Warnings {
			if len(warning) > maxLength {
				t.Errorf("got %d characters, want at most %d: %s", len(warning), maxLength, warning)
			}
		}
	}
}
