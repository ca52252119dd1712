package api

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// placeholder marks the position of a quantity in a YAML fragment. The quantity is substituted verbatim, because YAML
// and Go would convert 2.0 to 2.
const placeholder = "QUANTITY"

// quantityFields has one example of each kind of field that holds a quantity.
var quantityFields = map[string]struct {
	resource schema.GroupVersionResource
	layer    string
}{
	"limit":               {trainJobs, `spec: {trainer: {resourcesPerNode: {limits: {cpu: QUANTITY}}}}`},
	"request":             {trainJobs, `spec: {trainer: {resourcesPerNode: {requests: {memory: QUANTITY}}}}`},
	"env divisor":         {trainJobs, `spec: {trainer: {env: [{name: A, valueFrom: {resourceFieldRef: {resource: limits.cpu, divisor: QUANTITY}}}]}}`},
	"patch volume":        {trainJobs, podPatch(`{volumes: [{name: v, emptyDir: {sizeLimit: QUANTITY}}]}`)},
	"container resources": {runtimes, templateWithPodSpec(`containers: [{name: node, image: "node:1", resources: {limits: {cpu: QUANTITY}}}]`)},
	"pod resources": {clusterRuntimes,
		templateWithPodSpec(`resources: {limits: {memory: QUANTITY}}, containers: [{name: node, image: "node:1"}]`)},
	"pod overhead": {clusterRuntimes, templateWithPodSpec(`overhead: {cpu: QUANTITY}, containers: [{name: node, image: "node:1"}]`)},
	"volume claim": {runtimes, templateWithPodSpec(`containers: [{name: node, image: "node:1"}], ` +
		`volumes: [{name: v, ephemeral: {volumeClaimTemplate: {spec: {
		accessModes: [ReadWriteOnce], resources: {requests: {storage: QUANTITY}}}}}}]`)},
}

func templateWithPodSpec(fields string) string {
	return `spec: {template: {spec: {replicatedJobs: [{name: node, template: {metadata: {labels: {trainer.kubeflow.org/trainjob-ancestor-step: trainer}},
		spec: {template: {spec: {` + fields + `}}}}}]}}}`
}

// withQuantity returns an object as JSON with the placeholder replaced by quantity.
func withQuantity(t *testing.T, resource schema.GroupVersionResource, quantity string, layers ...string) []byte {
	t.Helper()
	data, err := object(t, resource, layers...).MarshalJSON()
	if err != nil {
		t.Fatal(err)
	}
	return []byte(strings.ReplaceAll(string(data), `"`+placeholder+`"`, quantity))
}

func post(resource schema.GroupVersionResource, data []byte) *rest.Request {
	request := env.Trainer.TrainerV1alpha1().RESTClient().Post().Resource(resource.Resource).
		SetHeader("Content-Type", "application/json").Body(data)
	if resource != clusterRuntimes {
		request = request.Namespace(namespace)
	}
	return request
}

func TestQuantityFormats(t *testing.T) {
	t.Parallel()
	good := []string{`2`, `2.0`, `0.5`, `0`, `1e3`, `9007199254740993`, `"2"`, `"0.5"`, `".5"`, `"5."`, `"500m"`, `"1.5Gi"`, `"1e3"`,
		`"1E-3"`, `"+1"`, `"-0"`, `"100n"`}
	// Storing any of these quantities would break list requests for all typed clients.
	bad := []string{`true`, `false`, `[]`, `[1]`, `{}`, `{"a": 1}`, `""`, `"a"`, `"1 Gi"`, `"1GiB"`, `"0x10"`, `"--1"`, `"1e"`}
	for where, field := range quantityFields {
		t.Run(where, func(t *testing.T) {
			t.Parallel()
			base := baseJob
			if field.resource != trainJobs {
				base = baseRuntime
			}
			dryRun := func(quantity string) error {
				return post(field.resource, withQuantity(t, field.resource, quantity, base, field.layer)).Param("dryRun", "All").Do(t.Context()).Error()
			}
			for _, quantity := range good {
				if err := dryRun(quantity); err != nil {
					t.Errorf("valid quantity %s was rejected: %v", quantity, err)
				}
			}
			for _, quantity := range bad {
				if dryRun(quantity) == nil {
					t.Errorf("invalid quantity %s was accepted", quantity)
				}
			}
		})
	}
}

func TestNegativeResources(t *testing.T) {
	t.Parallel()
	for _, where := range []string{"limits", "requests"} {
		for _, quantity := range []string{`-1`, `-1.0`, `-0.5`, `"-1"`, `"-500m"`, `"-.5"`, `"-0.1"`, `"-00.01Gi"`} {
			data := withQuantity(t, trainJobs, quantity, baseJob, `spec: {trainer: {resourcesPerNode: {`+where+`: {cpu: QUANTITY}}}}`)
			expectInvalid(t, post(trainJobs, data).Param("dryRun", "All").Do(t.Context()).Error(), "spec.trainer.resourcesPerNode."+where+".cpu")
		}
	}
}

// The Kubeflow SDK sends every quantity as a float. Kueue then writes the TrainJob back in canonical form.
func TestFloatQuantityRoundTrip(t *testing.T) {
	t.Parallel()
	jobs := env.Trainer.TrainerV1alpha1().TrainJobs(namespace)
	created := &trainer.TrainJob{}
	if err := post(trainJobs, withQuantity(t, trainJobs,
		`{"cpu": 2.0, "nvidia.com/gpu": 1.0, "memory": 1.5e3, "example.com/a": 0.25, "example.com/b": null}`,
		baseJob, `metadata: {name: null, generateName: decimals-}`, `spec: {suspend: true, trainer: {resourcesPerNode: {limits: QUANTITY}}}`)).
		Do(t.Context()).Into(created); err != nil {
		t.Fatal(err)
	}
	job, err := jobs.Get(t.Context(), created.Name, metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	job.Spec.Suspend = new(false)
	if job, err = jobs.Update(t.Context(), job, metav1.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
	want := map[corev1.ResourceName]string{"cpu": "2", "nvidia.com/gpu": "1", "memory": "1500", "example.com/a": "250m"}
	limits := job.Spec.Trainer.ResourcesPerNode.Limits
	if len(limits) != len(want) {
		t.Errorf("got limits %v, want %v", limits, want)
	}
	for name, value := range want {
		if got := limits[name]; got.Cmp(resource.MustParse(value)) != 0 {
			t.Errorf("%s is %s, want %s", name, got.String(), value)
		}
	}
}

func TestServerSideApplyQuantityOwnership(t *testing.T) {
	t.Parallel()
	job := create(t, trainJobs, baseJob, `metadata: {name: null, generateName: applied-}`, `spec: {trainer: {resourcesPerNode: {}}}`)
	apply := func(manager, limits string) *trainer.TrainJob {
		t.Helper()
		data := withQuantity(t, trainJobs, limits, `metadata: {name: `+job.GetName()+`}`, `spec: {trainer: {resourcesPerNode: {limits: QUANTITY}}}`)
		applied, err := env.Trainer.TrainerV1alpha1().TrainJobs(namespace).Patch(t.Context(), job.GetName(), types.ApplyPatchType, data,
			metav1.PatchOptions{FieldManager: manager})
		if err != nil {
			t.Fatal(err)
		}
		return applied
	}
	apply("a", `{"cpu": 2.0}`)
	apply("b", `{"memory": "1Gi"}`)
	limits := apply("a", `{"example.com/a": 0.5}`).Spec.Trainer.ResourcesPerNode.Limits
	if _, cpu := limits["cpu"]; len(limits) != 2 || cpu {
		t.Errorf("got limits %v after the first field manager replaced its cpu limit, want one limit from each field manager", limits)
	}
}
