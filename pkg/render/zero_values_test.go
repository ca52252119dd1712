package render

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// crdSchema is the subset of an OpenAPI schema that describes the fields and their defaults.
type crdSchema struct {
	Type        string                `json:"type"`
	Default     any                   `json:"default"`
	Format      string                `json:"format"`
	IntOrString bool                  `json:"x-kubernetes-int-or-string"`
	Properties  map[string]*crdSchema `json:"properties"`
	Items       *crdSchema            `json:"items"`
	MapKeys     []string              `json:"x-kubernetes-list-map-keys"`
}

// specSchema returns the schema of a resource's spec.
func specSchema(t *testing.T, resource string) *crdSchema {
	t.Helper()
	text, err := os.ReadFile("../../artifacts/crds/trainer.kubeflow.org_" + resource + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	var crd struct {
		Spec struct {
			Versions []struct {
				Schema struct {
					OpenAPIV3Schema *crdSchema `json:"openAPIV3Schema"`
				} `json:"schema"`
			} `json:"versions"`
		} `json:"spec"`
	}
	if err := yaml.Unmarshal(text, &crd); err != nil {
		t.Fatal(err)
	}
	return crd.Spec.Versions[0].Schema.OpenAPIV3Schema.Properties["spec"]
}

// leafPaths returns the paths of all booleans and numbers, with "*" for the items of a list.
func (s *crdSchema) leafPaths(at []string) [][]string {
	var all [][]string
	switch {
	case s.IntOrString:
	case s.Type == "boolean" || s.Type == "integer" || s.Type == "number":
		return [][]string{append([]string{}, at...)}
	case s.Items != nil:
		return s.Items.leafPaths(append(at, "*"))
	}
	for name, property := range s.Properties {
		all = append(all, property.leafPaths(append(slices.Clip(at), name))...)
	}
	return all
}

// itemNames maps each list field to the name of its item in the test runtime. A patch must use the
// same name to match the item.
var itemNames = map[string]string{"replicatedJobs": "node", "containers": "node", "initContainers": "init"}

// document returns a minimal JSON document that sets the field at path to value.
func (s *crdSchema) document(path []string, value any) any {
	if len(path) == 0 {
		return value
	}
	if path[0] != "*" {
		return map[string]any{path[0]: s.Properties[path[0]].withFieldName(path[0]).document(path[1:], value)}
	}
	item := s.Items.document(path[1:], value)
	if fields, ok := item.(map[string]any); ok {
		for _, key := range s.MapKeys {
			if _, given := fields[key]; !given {
				fields[key] = cmp.Or(itemNames[s.Format], "k")
			}
		}
	}
	return []any{item}
}

// withFieldName returns a copy of the schema. For a list, it stores the field name in Format.
func (s *crdSchema) withFieldName(name string) *crdSchema {
	copied := *s
	if copied.Items != nil {
		copied.Format = name
	}
	return &copied
}

// valuesAt returns the values at a path, with nil for omitted fields.
func valuesAt(tree any, path []string) []any {
	switch node := tree.(type) {
	case nil:
		return []any{nil}
	case map[string]any:
		if len(path) > 0 {
			return valuesAt(node[path[0]], path[1:])
		}
	case []any:
		var all []any
		for _, item := range node {
			if path[0] == "*" {
				all = append(all, valuesAt(item, path[1:])...)
			}
		}
		return all
	}
	return []any{tree}
}

func isZero(value any) bool { return value == nil || value == false || value == 0.0 }

// TestZeroValuePatches sets each boolean and numeric field that a patch supports, and resets it to
// zero with a second patch. As in Kubeflow Trainer, a zero value has no effect if the API type
// cannot distinguish it from an omitted field.
func TestZeroValuePatches(t *testing.T) {
	root := specSchema(t, "trainjobs").Properties["runtimePatches"].Items.Properties["trainingRuntimeSpec"]
	tried := map[string]bool{}
	for _, path := range root.leafPaths(nil) {
		name := strings.Join(path, ".")
		if strings.Contains(name, "metadata.") {
			continue // Only labels and annotations are applied.
		}
		tried[name[strings.Index(name, "template.spec.template.spec.")+len("template.spec.template.spec."):]] = true
		t.Run(name, func(t *testing.T) {
			var on, off any = true, false
			leaf := root
			for _, part := range path {
				if part == "*" {
					leaf = leaf.Items
				} else {
					leaf = leaf.Properties[part]
				}
			}
			if leaf.Type != "boolean" {
				on, off = 1, 0
			}
			set, unset := patchedJobSet(t, root.document(path, on)), patchedJobSet(t, root.document(path, on), root.document(path, off))
			// The JobSet has the same paths as the patch, without the leading "template".
			has, had := valuesAt(unset, path[1:]), valuesAt(set, path[1:])
			if len(had) == 0 || isZero(had[len(had)-1]) {
				t.Fatalf("the first patch was not applied: got %v", had)
			}
			if strings.Contains(name, ".tolerations.") {
				has = has[:1] // The first toleration applies.
			}
			alone := valuesAt(patchedJobSet(t, root.document(path, off)), path[1:])
			wantZero := alone[len(alone)-1] != nil
			if len(has) == 0 || isZero(has[len(has)-1]) != wantZero {
				t.Errorf("after patching with %v: got %v, want a zero value: %t", off, has, wantZero)
			}
		})
	}
	for _, known := range []string{
		"containers.*.volumeMounts.*.readOnly", "initContainers.*.volumeMounts.*.readOnly",
		"volumes.*.persistentVolumeClaim.readOnly", "volumes.*.gcePersistentDisk.partition", "terminationGracePeriodSeconds",
	} {
		if !tried[known] {
			t.Errorf("expected field %s in the schema", known)
		}
	}
	t.Logf("checked %d boolean and numeric fields", len(tried))
}

// patchedJobSet applies patches to a minimal JobSet and returns it as unstructured JSON.
func patchedJobSet(t *testing.T, specs ...any) any {
	t.Helper()
	var patches []trainer.RuntimePatch
	for i, spec := range specs {
		text, err := json.Marshal(map[string]any{"manager": fmt.Sprint("example.com/", i), "trainingRuntimeSpec": spec})
		if err != nil {
			t.Fatal(err)
		}
		var patch trainer.RuntimePatch
		if err := json.Unmarshal(text, &patch); err != nil {
			t.Fatal(err)
		}
		patches = append(patches, patch)
	}
	js := &jobset.JobSet{}
	pod := corev1.PodSpec{Containers: []corev1.Container{{Name: "node"}}, InitContainers: []corev1.Container{{Name: "init"}}}
	js.Spec.ReplicatedJobs = []jobset.ReplicatedJob{{Name: "node"}}
	js.Spec.ReplicatedJobs[0].Template.Spec.Template.Spec = pod
	if errs := applyPatches(js, patches); len(errs) > 0 {
		t.Fatal(errs.ToAggregate())
	}
	text, err := json.Marshal(js)
	if err != nil {
		t.Fatal(err)
	}
	var tree any
	if err := json.Unmarshal(text, &tree); err != nil {
		t.Fatal(err)
	}
	return tree
}
