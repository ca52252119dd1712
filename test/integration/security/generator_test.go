package security

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/yaml"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
)

// fullTrainJobYAML is a TrainJob that sets most spec fields.
const fullTrainJobYAML = `
metadata:
  labels: {team: vision}
  annotations: {note: "a job"}
spec:
  runtimeRef: {apiGroup: trainer.kubeflow.org, kind: TrainingRuntime, name: runtime}
  suspend: false
  activeDeadlineSeconds: 3600
  ttlSecondsAfterFinished: 3600
  initializer:
    dataset: {storageUri: "hf://data/set", env: [{name: A, value: b}]}
    model: {storageUri: "hf://some/model", env: [{name: A, value: b}]}
  trainer:
    image: "image:1"
    command: [torchrun, train.py]
    args: ["--epochs", "3"]
    numNodes: 2
    numProcPerNode: 2
    env: [{name: A, value: b}, {name: C, value: "$(A)"}]
    resourcesPerNode: {requests: {cpu: "1", memory: 1Gi}, limits: {nvidia.com/gpu: "2"}}
  runtimePatches:
  - manager: example.com/someone
    time: "2026-01-01T00:00:00Z"
    trainingRuntimeSpec:
      template:
        spec:
          replicatedJobs:
          - name: node
            template:
              metadata: {labels: {a: b}}
              spec:
                template:
                  spec:
                    nodeSelector: {zone: x}
                    tolerations: [{key: gpu, operator: Exists}]
                    containers: [{name: node, env: [{name: B, value: c}]}]
`

// mutator inserts malformed or malicious values into objects.
type mutator struct{ rng *rand.Rand }

// location is a map entry or list element in a JSON tree.
type location struct {
	get    func() any
	set    func(any)
	remove func()
}

// listLocations returns all locations in a tree, in a deterministic order.
func listLocations(tree any) []location {
	var all []location
	switch v := tree.(type) {
	case map[string]any:
		keys := make([]string, 0, len(v))
		for key := range v {
			keys = append(keys, key)
		}
		slices.Sort(keys) // makes runs reproducible from the seed
		for _, key := range keys {
			all = append(all, location{
				get: func() any { return v[key] }, set: func(value any) { v[key] = value }, remove: func() { delete(v, key) },
			})
			all = append(all, listLocations(v[key])...)
		}
	case []any:
		for i := range v {
			all = append(all, location{get: func() any { return v[i] }, set: func(value any) { v[i] = value }, remove: func() { v[i] = nil }})
			all = append(all, listLocations(v[i])...)
		}
	}
	return all
}

// mutate replaces or removes one to three values.
func (m mutator) mutate(tree map[string]any) {
	for range 1 + m.rng.IntN(3) {
		all := listLocations(tree)
		if len(all) == 0 {
			return
		}
		at := all[m.rng.IntN(len(all))]
		if m.rng.IntN(8) == 0 {
			at.remove()
			continue
		}
		at.set(m.newMalformedValue(at.get()))
	}
}

// newMalformedValue returns a malformed value. The type is usually preserved, so that the value passes schema validation.
func (m mutator) newMalformedValue(value any) any {
	if m.rng.IntN(10) == 0 {
		return pick(m.rng, []any{nil, "", float64(0), true, []any{}, map[string]any{}, newNestedValue(100)})
	}
	switch v := value.(type) {
	case string:
		return pick(m.rng, malformedStrings(v))
	case float64, int64:
		return pick(m.rng, []any{int64(0), int64(-1), int64(math.MaxInt32), int64(math.MaxInt32) + 1, int64(math.MaxInt64), 1.5, int64(65536), int64(1)})
	case bool:
		return !v
	case []any:
		return m.mutateList(v)
	case map[string]any:
		return m.mutateMap(v)
	}
	return newNestedValue(3)
}

func malformedStrings(v string) []any {
	return []any{
		"", strings.Repeat("x", 63), strings.Repeat("x", 64), strings.Repeat("x", 254), strings.Repeat("ü", 70_000),
		"\x00", "a\u202eb\u0085\ufeff", "../../etc/passwd", "$(PET_NNODES)$(", "{{.Env}}", "UPPER_case", "-", "9" + v, v + "\n", " " + v,
		"kubernetes.io/" + v, "1e400", "99999999999999Gi", "-5", "0x7f", "!!binary abc", "a: &a [*a,*a]",
		"jobset.sigs.k8s.io/" + v, "node", "launcher", "auto", "gpu",
		"trainer.kubeflow.org/" + v, "PET_NNODES", "on", "1_000", "2001-01-01", "</script>", "%s%n", `{"a":`,
		"1e1.5", "1e-999999999", strings.ToLower(v), billionLaughsYAML(),
	}
}

// mutateList returns a list that is empty, duplicated, very long, or contains only null.
func (m mutator) mutateList(v []any) any {
	switch m.rng.IntN(4) {
	case 0:
		return []any{}
	case 1:
		return append(slices.Clone(v), v...)
	case 2:
		if len(v) == 0 {
			return []any{nil}
		}
		long := make([]any, 0, 500)
		for range 500 {
			long = append(long, v[0])
		}
		return long
	}
	return []any{nil}
}

// mutateMap returns a copy of a map with one malformed entry or many additional entries.
func (m mutator) mutateMap(v map[string]any) any {
	more := map[string]any{}
	maps.Copy(more, v)
	if m.rng.IntN(2) == 0 {
		text := pick(m.rng, malformedStrings("key")).(string)
		more[text] = pick(m.rng, malformedStrings("value"))
		return more
	}
	for i := range 500 {
		more[fmt.Sprint("key-", i)] = "value"
	}
	return more
}

func newNestedValue(levels int) any {
	var value any = "bottom"
	for range levels {
		value = map[string]any{"spec": []any{value}}
	}
	return value
}

func pick(rng *rand.Rand, from []any) any { return from[rng.IntN(len(from))] }

// defaultRuntimeSpecs returns the specs of the runtimes in artifacts/runtimes.
func defaultRuntimeSpecs(t *testing.T) []map[string]any {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(harness.SourceDir(), "artifacts", "runtimes", "*.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var specs []map[string]any
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var object map[string]any
		if err := yaml.Unmarshal(text, &object); err != nil {
			t.Fatal(err)
		}
		if spec, ok := object["spec"].(map[string]any); ok {
			specs = append(specs, spec)
		}
	}
	if len(specs) < 5 {
		t.Fatalf("found %d default runtimes, want at least 5", len(specs))
	}
	return specs
}

// billionLaughsYAML returns a YAML document whose aliases expand to 9^12 values.
func billionLaughsYAML() string {
	bomb := "---\nk0: &k0 x\n"
	for i := range 12 {
		bomb += fmt.Sprintf("k%d: &k%[1]d [%s]\n", i+1, strings.Repeat(fmt.Sprintf("*k%d,", i), 9))
	}
	return bomb
}

// externalSpec returns a malicious spec for a schemaless external runtime. Deep nesting also inflates the YAML
// encoding, because each level is indented.
func (m mutator) externalSpec() map[string]any {
	key := pick(m.rng, []any{"script", "<<", "*k0", "? x", billionLaughsYAML()}).(string)
	return map[string]any{"image": "image:1", key: pick(m.rng, []any{billionLaughsYAML(), "*k12", newNestedValue(50), newNestedValue(1000)})}
}

// conflictingSpecs lists TrainJob spec fragments whose fields are valid individually but not in combination.
var conflictingSpecs = []string{
	`trainer: {resourcesPerNode: {requests: {cpu: "2"}, limits: {cpu: "1"}}}`,
	`trainer: {env: [{name: A, value: b, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]}`,
	`trainer: {numNodes: 2, env: [{name: PET_NNODES, value: "7"}]}`,
	`trainer: {command: [tune, run], numNodes: 100000, numProcPerNode: 2147483647}`,
	`{suspend: true, activeDeadlineSeconds: 1}`,
	`{managedBy: kueue.x-k8s.io/multikueue, activeDeadlineSeconds: 1}`,
}

func parseYAML(t *testing.T, text string) (tree map[string]any) {
	t.Helper()
	harness.Must(t, yaml.Unmarshal([]byte(text), &tree))
	return tree
}

// fuzzInput is a fuzzed TrainJob and its fuzzed runtime.
type fuzzInput struct {
	job, runtime *unstructured.Unstructured
	// resource is the API resource of the runtime.
	resource schema.GroupVersionResource
}

// newInput returns the nth input. It cycles through the mutation strategies so that short runs cover all of them.
func (m mutator) newInput(t *testing.T, specs []map[string]any, n int) fuzzInput {
	t.Helper()
	name := fmt.Sprint("h", n)
	template := runtime.DeepCopyJSON(specs[m.rng.IntN(len(specs))])
	in := fuzzInput{
		job:     newObject(trainJobs, trainer.TrainJobKind, name, parseYAML(t, fullTrainJobYAML)),
		runtime: newObject(runtimes, trainer.TrainingRuntimeKind, name, map[string]any{"spec": template}), resource: runtimes,
	}
	spec := in.job.Object["spec"].(map[string]any)
	spec["runtimeRef"].(map[string]any)["name"] = name
	if m.rng.IntN(5) > 0 {
		delete(spec, "initializer") // most runtimes have no initializer, so the TrainJob would fail early
	}
	m.mutate(template)
	switch n % 8 {
	case 0:
		in.runtime, in.resource = newObject(slurmRuntimes, "SlurmRuntime", name, map[string]any{"spec": m.externalSpec()}), slurmRuntimes
		spec["runtimeRef"] = map[string]any{"apiGroup": slurmRuntimes.Group, "kind": "SlurmRuntime", "name": name}
		m.mutate(spec)
	case 1: // near the length limits for pod names, label values and object names
		length := pick(m.rng, []any{44, 48, 63, 253}).(int) + m.rng.IntN(3) - 1
		in.job.SetName(name + strings.Repeat("x", length-len(name)))
	case 2:
		maps.Copy(spec, parseYAML(t, conflictingSpecs[m.rng.IntN(len(conflictingSpecs))]))
	default:
		m.mutate(spec)
	}
	return in
}

func newObject(resource schema.GroupVersionResource, kind, name string, tree map[string]any) *unstructured.Unstructured {
	o := &unstructured.Unstructured{Object: tree}
	o.SetGroupVersionKind(resource.GroupVersion().WithKind(kind))
	o.SetName(name)
	return o
}
