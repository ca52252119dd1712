package runtimesnapshot

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand"
	"strings"
	"testing"
	"testing/quick"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"sigs.k8s.io/yaml"

	"github.com/trainjob/controller/test/util/builders"
)

// parseUnstructured parses JSON as a dynamic client does.
func parseUnstructured(t *testing.T, document string) *unstructured.Unstructured {
	t.Helper()
	object := map[string]any{}
	if err := utiljson.Unmarshal([]byte(document), &object); err != nil {
		t.Fatal(err)
	}
	return &unstructured.Unstructured{Object: object}
}

// parseSnapshot parses a snapshot as the controller of an external runtime would.
func parseSnapshot(t *testing.T, data string) map[string]any {
	t.Helper()
	raw, err := yaml.YAMLToJSONStrict([]byte(data))
	if err != nil {
		t.Fatalf("failed to parse snapshot: %v\n%.2000s", err, data)
	}
	object := map[string]any{}
	if err := utiljson.Unmarshal(raw, &object); err != nil {
		t.Fatal(err)
	}
	return object
}

func mustEncodeExternal(t *testing.T, object *unstructured.Unstructured) string {
	t.Helper()
	cm, err := EncodeExternal(builders.TrainJob("a"), object)
	if err != nil {
		t.Fatal(err)
	}
	return cm.Data[DataKey]
}

const slurmRuntimeJSON = `{
	"apiVersion": "slurm.example.com/v1", "kind": "SlurmRuntime",
	"metadata": {
		"name": "big", "namespace": "default", "uid": "1-2-3", "resourceVersion": "7", "generation": 3,
		"creationTimestamp": "2026-03-01T12:00:00Z", "labels": {"team": "vision"},
		"annotations": {"note": "kept", "kubectl.kubernetes.io/last-applied-configuration": "{}"},
		"finalizers": ["example.com/hold"], "managedFields": [{"manager": "kubectl"}]
	},
	"spec": %s,
	"accounts": [{"name": "a", "limits": {}}, {"name": "b"}],
	"status": {"ready": true}
}`

func TestEncodeExternalContent(t *testing.T) {
	object := parseUnstructured(t, fmt.Sprintf(slurmRuntimeJSON, `{"partition": "gpu"}`))
	before := object.DeepCopy()
	data := mustEncodeExternal(t, object)
	expectEqual(t, "input", before, object)
	expectEqual(t, "document", map[string]any{
		"apiVersion": "slurm.example.com/v1", "kind": "SlurmRuntime",
		"metadata": map[string]any{
			"name": "big", "namespace": "default",
			"labels": map[string]any{"team": "vision"}, "annotations": map[string]any{"note": "kept"},
		},
		"spec":     map[string]any{"partition": "gpu"},
		"accounts": []any{map[string]any{"name": "a", "limits": map[string]any{}}, map[string]any{"name": "b"}},
	}, parseSnapshot(t, data))
	expectEqual(t, "second encoding", data, mustEncodeExternal(t, object))
}

func TestEncodeExternalMetadata(t *testing.T) {
	job := builders.TrainJob("a")
	cm, err := EncodeExternal(job, parseUnstructured(t, fmt.Sprintf(slurmRuntimeJSON, `{}`)))
	if err != nil {
		t.Fatal(err)
	}
	want := mustEncode(t, job, FromTrainingRuntime(builders.TrainingRuntime("r", builders.PlainSpec())))
	want.Data = cm.Data
	expectEqual(t, "ConfigMap", want, cm)
}

func TestEncodeExternalEdgeCases(t *testing.T) {
	cases := map[string]string{
		"int64 limits":          `{"a": 9223372036854775807, "b": -9223372036854775808, "c": 9007199254740993}`,
		"integers beyond int64": `{"a": 18446744073709551615, "b": 123456789012345678901234567890}`,
		"floats":                `{"a": 0.1, "b": 1e-300, "c": 1.7976931348623157e308, "d": 1e21, "e": 2.5}`,
		"negative zero":         `{"a": -0.0, "b": 0}`,
		"empty values":          `{"map": {}, "list": [], "text": "", "null": null, "deep": {"list": [{}, [], null]}}`,
		"nested lists":          `{"matrix": [[1, 2], [3, [4, [5]]]]}`,
		"YAML 1.1 special values": `{"a": "yes", "b": "no", "c": "on", "d": "~", "e": "null", "f": "0x1F", "g": "0o17", "h": ` +
			`"017", "i": "1e3", "j": "1_000", "k": "12:30:45", "l": ".inf", "m": ".nan", "n": "2001-01-01", "o": "=", "p": "<<", "q": ` +
			`"true", "r": "0b11", "s": "-", "t": "!!str", "u": "&a", "v": "*a", "w": "%d"}`,
		"YAML 1.1 special keys": `{"yes": 1, "1": 2, "1.5": 3, "null": 4, "~": 5, "<<": {"a": 1}, "": 6, "a: b": 7, "true": 8, "2001-01-01": 9, "- x": 10}`,
		"whitespace and markers": `{"a": "two\nlines", "b": "ends\n", "c": "\n", "d": " leading", "e": "trailing ", "f": ` +
			`"tab\t", "g": "cr\r\n", "h": "# no comment", "i": "a #b", "j": "---", "k": "...", "l": "\n\n\nx\n\n"}`,
		"control and special characters": `{"a": "\u0000\u0001\u001f", "b": "\u007f\u0080\u009f", "c": "\u0085", "d": "\u2028\u2029", "e": ` +
			`"\ufeff", "f": "\ufffe\uffff", "g": "\ud83d\ude00", "h": "<&>", "i": "\u00a0", "\u007f": 1}`,
	}
	for name, spec := range cases {
		t.Run(name, func(t *testing.T) {
			object := parseUnstructured(t, fmt.Sprintf(slurmRuntimeJSON, spec))
			got := parseSnapshot(t, mustEncodeExternal(t, object))
			expectEqual(t, "spec", normalizeJSON(t, object.Object["spec"]), normalizeJSON(t, got["spec"]))
		})
	}
}

func TestEncodeExternalBlockStyle(t *testing.T) {
	data := mustEncodeExternal(t, parseUnstructured(t, fmt.Sprintf(slurmRuntimeJSON, `{"partition": "gpu", "limits": {"bytes": 9007199254740993}}`)))
	if want := "\nspec:\n  limits:\n    bytes: 9007199254740993\n  partition: gpu\n"; !strings.Contains(data, want) {
		t.Errorf("expected the snapshot to contain %q, got:\n%s", want, data)
	}
}

// normalizeJSON round-trips a value through JSON as the API server does, so 5.0 becomes 5 and -0.0 becomes 0.
func normalizeJSON(t *testing.T, value any) (sent any) {
	t.Helper()
	raw, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	if err := utiljson.Unmarshal(raw, &sent); err != nil {
		t.Fatal(err)
	}
	return sent
}

// randomValue returns a random JSON value.
func randomValue(r *rand.Rand, depth int) any {
	kinds := 8
	if depth <= 0 {
		kinds = 6 // Scalars only.
	}
	switch r.Intn(kinds) {
	case 0:
		return nil
	case 1:
		return r.Intn(2) == 0
	case 2:
		return int64(r.Uint64()) >> r.Intn(64)
	case 3:
		return math.Float64frombits(uint64(r.Int63n(0x7fe<<52))) * float64(1-2*r.Intn(2)) // Always finite.
	case 4, 5:
		return randomText(r)
	case 6:
		list := make([]any, r.Intn(4))
		for i := range list {
			list[i] = randomValue(r, depth-1)
		}
		return list
	}
	object := map[string]any{}
	for range r.Intn(5) {
		object[randomText(r)] = randomValue(r, depth-1)
	}
	return object
}

// randomText returns a string biased toward characters with special meaning in YAML.
func randomText(r *rand.Rand) string {
	const tricky = "0123456789.eE+-_:~#&*!|>'\"%@`{}[],? \t\n\r\\=<yn"
	var out strings.Builder
	for range r.Intn(9) {
		if r.Intn(4) > 0 {
			out.WriteByte(tricky[r.Intn(len(tricky))])
			continue
		}
		out.WriteRune(rune(r.Intn(0x10ffff)))
	}
	return strings.ToValidUTF8(out.String(), "?")
}

func TestEncodeExternalRoundTrip(t *testing.T) {
	check := func(seed int64) bool {
		r := rand.New(rand.NewSource(seed))
		object := parseUnstructured(t, fmt.Sprintf(slurmRuntimeJSON, `{}`))
		for range 6 {
			object.Object["x"+randomText(r)] = randomValue(r, 4)
		}
		want := object.DeepCopy().Object
		delete(want, "status")
		want["metadata"] = map[string]any{
			"name": "big", "namespace": "default", "labels": map[string]any{"team": "vision"}, "annotations": map[string]any{"note": "kept"},
		}
		got := parseSnapshot(t, mustEncodeExternal(t, object))
		if diff := cmp.Diff(normalizeJSON(t, want), normalizeJSON(t, got)); diff != "" {
			t.Errorf("unexpected document for seed %d (-want +got):\n%s", seed, diff)
			return false
		}
		return true
	}
	if err := quick.Check(check, &quick.Config{MaxCount: 400, Rand: rand.New(rand.NewSource(1))}); err != nil {
		t.Error(err)
	}
}

// FuzzEncodeExternal checks that arbitrary JSON round-trips without loss.
func FuzzEncodeExternal(f *testing.F) {
	f.Add(`{"a": [1, 2.5, "x", null, {}]}`)
	f.Add(`{"<<": {"a": 9223372036854775807}, "~": "\u007f\u0085"}`)
	f.Add(`{"` + strings.Repeat("k", 1023) + `": {"` + strings.Repeat("<", 200) + `": 1, "<<": "\":"}}`)
	f.Fuzz(func(t *testing.T, spec string) {
		var value any
		if err := utiljson.Unmarshal([]byte(spec), &value); err != nil {
			return
		}
		object := parseUnstructured(t, fmt.Sprintf(slurmRuntimeJSON, `{}`))
		object.Object["spec"] = value
		got := parseSnapshot(t, mustEncodeExternal(t, object))
		expectEqual(t, "spec", normalizeJSON(t, value), normalizeJSON(t, got["spec"]))
	})
}

func TestEncodeExternalTooLarge(t *testing.T) {
	large := parseUnstructured(t, fmt.Sprintf(slurmRuntimeJSON, `{}`))
	large.SetAnnotations(map[string]string{"copy": strings.Repeat("x", 200<<10), "note": "kept"})
	large.Object["spec"] = map[string]any{"script": strings.Repeat("y", MaxBytes-100<<10)}
	metadata := parseSnapshot(t, mustEncodeExternal(t, large))["metadata"].(map[string]any)
	expectEqual(t, "annotations", any(map[string]any{"note": "kept"}), metadata["annotations"])

	large.Object["spec"] = map[string]any{"script": strings.Repeat("y", MaxBytes)}
	_, err := EncodeExternal(builders.TrainJob("a"), large)
	if tooLarge := (*TooLargeError)(nil); !errors.As(err, &tooLarge) || tooLarge.Kind != "SlurmRuntime" || tooLarge.Name != "big" {
		t.Errorf("got error %v, want a TooLargeError with the runtime's kind and name", err)
	}
}
