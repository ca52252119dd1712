package migration

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

const removedFieldsHeading = "Check for removed fields"

// schemalessCRD returns a CRD in Trainer's API group that accepts any fields.
func schemalessCRD(kind, scope string) string {
	return fmt.Sprintf(`---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[1]ss.trainer.kubeflow.org}
spec:
  group: trainer.kubeflow.org
  names: {plural: %[1]ss, kind: %[2]s}
  scope: %[3]s
  versions:
  - {name: v1alpha1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
`, strings.ToLower(kind), kind, scope)
}

// TestRemovedFieldsCheck uses its own API server, whose CRDs accept the fields of every Trainer release.
func TestRemovedFieldsCheck(t *testing.T) {
	t.Parallel()
	old, err := harness.StartWithoutCRDs(t.Context(), cluster.APIServerOnly())
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, old.Stop()) })
	shell := old.NewShell(t)

	var crds strings.Builder
	for kind, scope := range map[string]string{"TrainJob": "Namespaced", "TrainingRuntime": "Namespaced", "ClusterTrainingRuntime": "Cluster"} {
		crds.WriteString(schemalessCRD(kind, scope))
	}
	shell.Write(t, "crds.yaml", crds.String())
	shell.Run(t, "kubectl create -f crds.yaml")

	var objects strings.Builder
	add := func(kind, name, fields string) {
		fmt.Fprintf(&objects, "---\n{apiVersion: trainer.kubeflow.org/v1alpha1, kind: %s, metadata: {name: %s}, %s}\n", kind, name, fields)
	}
	add("TrainJob", "annotations", `spec: {annotations: {a: b}}, status: {}`)
	add("TrainJob", "labels", `spec: {labels: {a: b}}, status: {conditions: [{type: Failed, status: "False"}]}`)
	add("TrainJob", "new", `spec: {podSpecOverrides: [{nodeSelector: {a: b}}]}`)
	add("TrainJob", "queued", `spec: {podTemplateOverrides: [{spec: {}}]}, status: {conditions: [{type: Suspended, status: "True"}]}`)
	add("ClusterTrainingRuntime", "two", `spec: {mlPolicy: {torch: {numProcPerNode: 2}}}`)
	add("TrainingRuntime", "cpu", `spec: {mlPolicy: {torch: {numProcPerNode: cpu}}}`)
	// The migration does not change how these objects run.
	add("TrainJob", "complete", `spec: {labels: {a: b}}, status: {conditions: [{type: Complete, status: "True"}]}`)
	add("TrainJob", "failed", `spec: {labels: {a: b}}, status: {conditions: [{type: Failed, status: "True"}]}`)
	add("TrainJob", "plain", `spec: {labels: {}, trainer: {numProcPerNode: 2}}`)
	add("ClusterTrainingRuntime", "auto", `spec: {mlPolicy: {torch: {numProcPerNode: auto}}}`)
	add("ClusterTrainingRuntime", "mpi", `spec: {mlPolicy: {mpi: {numProcPerNode: 2}}}`)
	add("TrainingRuntime", "plain", `spec: {}`)
	shell.Write(t, "objects.yaml", objects.String())
	harness.Eventually(t, harness.Timeout, func() string { // New CRDs take effect asynchronously.
		if out, err := shell.Try(t, "kubectl apply -f objects.yaml"); err != nil {
			return out
		}
		return ""
	})

	// Only Trainer v2.4 has that CRD.
	if output := shell.Run(t, harness.Guide(t, "admin/migration.md")[0].Blocks[0]); output != "" {
		t.Errorf("got output %q from the check for OptimizationJobs, want none", output)
	}

	section := harness.Guide(t, "admin/migration.md")[1]
	if section.Heading != removedFieldsHeading {
		t.Fatalf("the guide's second section with commands is %q, want %q", section.Heading, removedFieldsHeading)
	}
	want := `TrainJob default/annotations sets spec.annotations
TrainJob default/labels sets spec.labels
TrainJob default/new sets spec.podSpecOverrides
TrainJob default/queued sets spec.podTemplateOverrides
ClusterTrainingRuntime two sets numProcPerNode: 2
TrainingRuntime default/cpu sets numProcPerNode: cpu
`
	if diff := cmp.Diff(want, shell.Run(t, strings.Join(section.Blocks, ""))); diff != "" {
		t.Errorf("unexpected output (-want +got):\n%s", diff)
	}
}
