package render

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// withDefaults applies the schema's defaults to an object, as the API server does.
func (s *crdSchema) withDefaults(object map[string]any) map[string]any {
	for name, property := range s.Properties {
		if child, ok := object[name].(map[string]any); ok {
			property.withDefaults(child)
		} else if object[name] == nil && property.Default != nil {
			object[name] = property.Default
		}
	}
	return object
}

// TestRenderCRDDefaults verifies that Render applies the CRD defaults, because a runtime snapshot
// may have been created before a default was added.
func TestRenderCRDDefaults(t *testing.T) {
	schema := specSchema(t, "trainingruntimes")
	job := trainJob(withTrainer(trainer.Trainer{
		ResourcesPerNode: &corev1.ResourceRequirements{Limits: corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("2")}},
	}))
	for _, policies := range []string{
		`{"mlPolicy":{"mpi":{}}}`,
		`{"mlPolicy":{"flux":{}}}`,
		`{"mlPolicy":{"torch":{"elasticPolicy":{"minNodes":1,"maxNodes":2}}}}`,
		`{"podGroupPolicy":{"coscheduling":{}}}`,
		`{"podGroupPolicy":{"volcano":{"networkTopology":{}}}}`,
	} {
		t.Run(policies, func(t *testing.T) {
			render := func(policies string) string {
				runtime := mpiRuntime(withoutPolicy)
				if err := json.Unmarshal([]byte(policies), &runtime.Spec); err != nil {
					t.Fatal(err)
				}
				return toJSON(t, mustRender(t, job, runtime).All())
			}
			var object map[string]any
			if err := json.Unmarshal([]byte(policies), &object); err != nil {
				t.Fatal(err)
			}
			sparse := toJSON(t, object)
			defaulted := toJSON(t, schema.withDefaults(object))
			if defaulted == sparse {
				t.Fatal("expected the CRD to define defaults for this policy")
			}
			if diff := cmp.Diff(render(defaulted), render(sparse)); diff != "" {
				t.Errorf("objects differ with and without CRD defaults (-with +without):\n%s", diff)
			}
		})
	}
}
