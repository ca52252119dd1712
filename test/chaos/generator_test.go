package chaos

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
	"github.com/trainjob/controller/test/harness"
)

// fullJob is a job that says something about everything.
const fullJob = `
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

// spoiler puts hostile values into objects.
type spoiler struct{ chance *rand.Rand }

// place is a field or an element.
type place struct {
	get func() any
	set func(any)
	cut func()
}

// places of a tree.
func places(tree any) []place {
	var all []place
	switch v := tree.(type) {
	case map[string]any:
		keys := make([]string, 0, len(v))
		for key := range v {
			keys = append(keys, key)
		}
		slices.Sort(keys) // so that a seed repeats a run
		for _, key := range keys {
			all = append(all, place{
				get: func() any { return v[key] }, set: func(value any) { v[key] = value }, cut: func() { delete(v, key) },
			})
			all = append(all, places(v[key])...)
		}
	case []any:
		for i := range v {
			all = append(all, place{get: func() any { return v[i] }, set: func(value any) { v[i] = value }, cut: func() { v[i] = nil }})
			all = append(all, places(v[i])...)
		}
	}
	return all
}

// spoil changes one to three places.
func (s spoiler) spoil(tree map[string]any) {
	for range 1 + s.chance.IntN(3) {
		all := places(tree)
		if len(all) == 0 {
			return
		}
		at := all[s.chance.IntN(len(all))]
		if s.chance.IntN(8) == 0 {
			at.cut()
			continue
		}
		at.set(s.instead(at.get()))
	}
}

// instead of a value: mostly one of its type, or nobody but the schema would see it.
func (s spoiler) instead(value any) any {
	if s.chance.IntN(10) == 0 {
		return pick(s.chance, []any{nil, "", float64(0), true, []any{}, map[string]any{}, deep(100)})
	}
	switch v := value.(type) {
	case string:
		return pick(s.chance, texts(v))
	case float64, int64:
		return pick(s.chance, []any{int64(0), int64(-1), int64(math.MaxInt32), int64(math.MaxInt32) + 1, int64(math.MaxInt64), 1.5, int64(65536), int64(1)})
	case bool:
		return !v
	case []any:
		return s.list(v)
	case map[string]any:
		return s.fields(v)
	}
	return deep(3)
}

func texts(v string) []any {
	return []any{
		"", strings.Repeat("x", 63), strings.Repeat("x", 64), strings.Repeat("x", 254), strings.Repeat("ü", 70_000),
		"\x00", "a\u202eb\u0085\ufeff", "../../etc/passwd", "$(PET_NNODES)$(", "{{.Env}}", "UPPER_case", "-", "9" + v, v + "\n", " " + v,
		"kubernetes.io/" + v, "1e400", "99999999999999Gi", "-5", "0x7f", "!!binary abc", "a: &a [*a,*a]", "jobset.sigs.k8s.io/" + v, "node", "launcher", "auto", "gpu",
		"trainer.kubeflow.org/" + v, "PET_NNODES", "on", "1_000", "2001-01-01", "</script>", "%s%n", `{"a":`,
		"1e1.5", "1e-999999999", strings.ToLower(v), yamlBomb(),
	}
}

// list is one with nothing, twice the same, or very much in it.
func (s spoiler) list(v []any) any {
	switch s.chance.IntN(4) {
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

// fields is a map with one field more, or many.
func (s spoiler) fields(v map[string]any) any {
	more := map[string]any{}
	for key, value := range v {
		more[key] = value
	}
	if s.chance.IntN(2) == 0 {
		text := pick(s.chance, texts("key")).(string)
		more[text] = pick(s.chance, texts("value"))
		return more
	}
	for i := range 500 {
		more[fmt.Sprint("key-", i)] = "value"
	}
	return more
}

func deep(levels int) any {
	var value any = "bottom"
	for range levels {
		value = map[string]any{"spec": []any{value}}
	}
	return value
}

func pick(chance *rand.Rand, from []any) any { return from[chance.IntN(len(from))] }

// shipped are the specs of the runtimes of this project.
func shipped(t *testing.T) []map[string]any {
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
		t.Fatalf("only %d shipped runtimes were found", len(specs))
	}
	return specs
}

// yamlBomb is a text that a YAML parser would blow up to 9^12 values.
func yamlBomb() string {
	bomb := "---\nk0: &k0 x\n"
	for i := range 12 {
		bomb += fmt.Sprintf("k%d: &k%[1]d [%s]\n", i+1, strings.Repeat(fmt.Sprintf("*k%d,", i), 9))
	}
	return bomb
}

// opaqueSpec is that of a runtime without a schema. YAML indents each level, so depth is a
// bomb as well.
func (s spoiler) opaqueSpec() map[string]any {
	key := pick(s.chance, []any{"script", "<<", "*k0", "? x", yamlBomb()}).(string)
	return map[string]any{"image": "image:1", key: pick(s.chance, []any{yamlBomb(), "*k12", deep(50), deep(1000)})}
}

// contradictions are parts of a job's spec that are wrong only together.
var contradictions = []string{
	`trainer: {resourcesPerNode: {requests: {cpu: "2"}, limits: {cpu: "1"}}}`,
	`trainer: {env: [{name: A, value: b, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]}`,
	`trainer: {numNodes: 2, env: [{name: PET_NNODES, value: "7"}]}`,
	`trainer: {command: [tune, run], numNodes: 100000, numProcPerNode: 2147483647}`,
	`{suspend: true, activeDeadlineSeconds: 1}`,
	`{managedBy: kueue.x-k8s.io/multikueue, activeDeadlineSeconds: 1}`,
}

func parsed(t *testing.T, text string) (tree map[string]any) {
	t.Helper()
	must(t, yaml.Unmarshal([]byte(text), &tree))
	return tree
}

// input is a job and its runtime, both hostile.
type input struct {
	job, runtime *unstructured.Unstructured
	// resource of the runtime.
	resource schema.GroupVersionResource
}

// input makes the nth. The ways of being hostile take turns, so that a few inputs have them all.
func (s spoiler) input(t *testing.T, specs []map[string]any, n int) input {
	t.Helper()
	name := fmt.Sprint("h", n)
	template := runtime.DeepCopyJSON(specs[s.chance.IntN(len(specs))])
	in := input{
		job:     object(trainJobs, trainer.TrainJobKind, name, parsed(t, fullJob)),
		runtime: object(runtimes, trainer.TrainingRuntimeKind, name, map[string]any{"spec": template}), resource: runtimes,
	}
	spec := in.job.Object["spec"].(map[string]any)
	spec["runtimeRef"].(map[string]any)["name"] = name
	if s.chance.IntN(5) > 0 {
		delete(spec, "initializer") // most runtimes have none, and the job would get no further
	}
	s.spoil(template)
	switch n % 8 {
	case 0:
		in.runtime, in.resource = object(slurmRuntimes, "SlurmRuntime", name, map[string]any{"spec": s.opaqueSpec()}), slurmRuntimes
		spec["runtimeRef"] = map[string]any{"apiGroup": slurmRuntimes.Group, "kind": "SlurmRuntime", "name": name}
		s.spoil(spec)
	case 1: // around the limits of the names of pods, of labels and of objects
		length := pick(s.chance, []any{44, 48, 63, 253}).(int) + s.chance.IntN(3) - 1
		in.job.SetName(name + strings.Repeat("x", length-len(name)))
	case 2:
		maps.Copy(spec, parsed(t, contradictions[s.chance.IntN(len(contradictions))]))
	default:
		s.spoil(spec)
	}
	return in
}

func object(of schema.GroupVersionResource, kind, name string, tree map[string]any) *unstructured.Unstructured {
	o := &unstructured.Unstructured{Object: tree}
	o.SetGroupVersionKind(of.GroupVersion().WithKind(kind))
	o.SetName(name)
	return o
}
