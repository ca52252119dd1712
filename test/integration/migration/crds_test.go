package migration

import (
	"fmt"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
)

// expectProtectedCRDs checks that the default installation rejects the CRDs in the guide's backup, and any other that
// would erase a limit from the stored objects. It still accepts its own.
func expectProtectedCRDs(t *testing.T, shell harness.Shell) {
	t.Helper()
	const apply = "kubectl apply --server-side --force-conflicts --dry-run=server "
	harness.Eventually(t, harness.Timeout, func() string {
		out, err := shell.Try(t, apply+"-f trainer-crds.yaml")
		if err == nil || !strings.Contains(out, "would erase spec.ttlSecondsAfterFinished from all stored objects") {
			return fmt.Sprintf("got error %v and output %q, want the policy to deny Trainer's CRDs", err, out)
		}
		return ""
	})
	shell.Run(t, apply+"-k artifacts/crds")

	for resource, field := range map[string]string{"trainjobs": "backoffLimit", "trainingruntimes": "runPolicy", "clustertrainingruntimes": "runPolicy"} {
		crds := env.Dynamic.Resource(crdGVR)
		crd, err := crds.Get(t.Context(), resource+"."+trainer.GroupName, metav1.GetOptions{})
		harness.Must(t, err)

		versions, _, _ := unstructured.NestedFieldNoCopy(crd.Object, "spec", "versions")
		schema := versions.([]any)[0].(map[string]any)["schema"].(map[string]any)["openAPIV3Schema"].(map[string]any)
		spec := schema["properties"].(map[string]any)["spec"].(map[string]any)
		unstructured.RemoveNestedField(spec, "properties", field)
		dropRules(spec, []string{field})
		dropRules(schema, []string{field})

		_, err = crds.Update(t.Context(), crd, metav1.UpdateOptions{DryRun: []string{metav1.DryRunAll}})
		if !apierrors.IsInvalid(err) || !strings.Contains(err.Error(), "would erase spec."+field+" from") {
			t.Errorf("got error %v for the CRD of %s without %s, want a denial by the policy", err, resource, field)
		}
	}
}
