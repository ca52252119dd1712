package validation

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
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
