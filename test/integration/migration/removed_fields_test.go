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

// TestRemovedFieldsCheck uses its own API server, whose CRDs accept the fields of every Trainer release.
func TestRemovedFieldsCheck(t *testing.T) {
	t.Parallel()
	old, err := harness.StartWithoutCRDs(t.Context(), cluster.APIServerOnly())
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, old.Stop()) })
	shell := old.NewShell(t)

	var crds strings.Builder
	for kind, scope := range map[string]string{"TrainJob": "Namespaced", "TrainingRuntime": "Namespaced", "ClusterTrainingRuntime": "Cluster"} {
		fmt.Fprintf(&crds, `---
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

	first := harness.Guide(t, "admin/migration.md")[0]
	if first.Heading != removedFieldsHeading {
		t.Fatalf("the guide's first commands are in section %q, want %q", first.Heading, removedFieldsHeading)
	}
	want := `TrainJob default/annotations sets spec.annotations
TrainJob default/labels sets spec.labels
TrainJob default/new sets spec.podSpecOverrides
TrainJob default/queued sets spec.podTemplateOverrides
ClusterTrainingRuntime two sets numProcPerNode: 2
TrainingRuntime default/cpu sets numProcPerNode: cpu
`
	if diff := cmp.Diff(want, shell.Run(t, strings.Join(first.Blocks, ""))); diff != "" {
		t.Errorf("unexpected output (-want +got):\n%s", diff)
	}
}
