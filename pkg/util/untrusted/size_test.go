package untrusted

import (
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"testing"

	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// repeat returns n comma-separated entries. Each %d in entry is replaced with the index.
func repeat(entry string, n int) string {
	entries := make([]string, n)
	for i := range entries {
		entries[i] = strings.ReplaceAll(entry, "%d", fmt.Sprint(i))
	}
	return strings.Join(entries, ",")
}

func jobSetWithPod(fields string) string {
	return `{"spec":{"replicatedJobs":[{"template":{"spec":{"template":{"spec":{` + fields + `}}}}}]}}`
}

func allocatedBytes(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

func TestUnmarshalSizeLimit(t *testing.T) {
	const pod = "spec.replicatedJobs.template.spec.template.spec"
	script := `"` + strings.Repeat("{,[", 500_000) + `"`
	for name, tc := range map[string]struct{ document, wantField string }{
		"empty structs":    {`{"spec":{"replicatedJobs":[` + repeat("{}", 345_000) + `]}}`, "spec.replicatedJobs"},
		"nulls":            {`{"spec":{"replicatedJobs":[` + repeat("null", 5000) + `]}}`, "spec.replicatedJobs"},
		"wrong types":      {`{"spec":{"replicatedJobs":[` + repeat("0", 5000) + `]}}`, "spec.replicatedJobs"},
		"escaped key":      {`{"\u0073pec":{"replicatedJobs":[` + repeat("{}", 5000) + `]}}`, "spec.replicatedJobs"},
		"key in any case":  {`{"ſPEC":{"replicatedJobs":[` + repeat("{}", 5000) + `]}}`, "ſPEC.replicatedJobs"},
		"strings":          {jobSetWithPod(`"containers":[{"args":[` + repeat(`""`, 300_000) + `]}]`), pod + ".containers.args"},
		"map entries":      {jobSetWithPod(`"nodeSelector":{` + repeat(`"%d":""`, 90_000) + `}`), pod + ".nodeSelector"},
		"embedded structs": {jobSetWithPod(`"volumes":[{"projected":{"sources":[` + repeat("{}", 90_000) + `]}}]`), pod + ".volumes.projected.sources"},

		"a script and many variables": {document: jobSetWithPod(
			`"containers":[{"args":[` + script + `],"env":[` + repeat(`{"name":"VARIABLE_%d","value":"some value"}`, 20_000) + `]}]`)},
		"managed fields": {document: `{"metadata":{"managedFields":[{"fieldsV1":{` + repeat(`"f:%d":{}`, 100_000) + `}}]}}`},
		"unknown fields": {document: `{"spec":{"new":[` + repeat("{}", 345_000) + `]}}`},
	} {
		t.Run(name, func(t *testing.T) {
			var err error
			var js jobset.JobSet
			allocated := allocatedBytes(func() { err = Unmarshal([]byte(tc.document), &js) })
			if tc.wantField == "" {
				if err := errors.Join(err, CheckSize(&js.Spec)); err != nil {
					t.Fatal(err)
				}
				return
			}
			if got, ok := errors.AsType[*TooLargeError](err); !ok || got.Field != tc.wantField {
				t.Errorf("got error %v, want a TooLargeError for %s", err, tc.wantField)
			}
			if allocated > 64<<20 {
				t.Errorf("allocated %d MiB to reject the document, want at most 64", allocated>>20)
			}
		})
	}
}

// isSmall relies on maxValueBytes.
func TestMaxValueBytes(t *testing.T) {
	seen := map[reflect.Type]bool{}
	var visit func(reflect.Type)
	visit = func(typ reflect.Type) {
		if seen[typ] {
			return
		}
		seen[typ] = true
		size := int(typ.Size())
		switch typ.Kind() {
		case reflect.Map:
			size = (minMapEntries + 1) * mapEntrySize(typ)
			visit(typ.Elem())
		case reflect.Pointer, reflect.Slice:
			visit(typ.Elem())
		default:
			for _, field := range jsonFields(typ) {
				visit(field)
			}
		}
		if size > maxValueBytes {
			t.Errorf("a value of type %v needs %d bytes, want at most %d", typ, size, maxValueBytes)
		}
	}
	for _, object := range []any{trainer.TrainJob{}, trainer.TrainingRuntime{}, jobset.JobSet{}} {
		visit(reflect.TypeOf(object))
	}
}

func TestYAMLLimits(t *testing.T) {
	for name, document := range map[string]string{
		"flow list":      "[" + repeat("a", maxYAMLIndicators+1) + "]",
		"flow map":       "{" + repeat("a", maxYAMLIndicators+1) + "}",
		"block list":     strings.Repeat("-\n", maxYAMLIndicators+1),
		"Unicode breaks": strings.Repeat("-\u2028", maxYAMLIndicators+1),
		"explicit keys":  strings.Repeat("?\n", maxYAMLIndicators+1),
	} {
		if err := UnmarshalYAML(document, new(any)); err == nil || !strings.Contains(err.Error(), "write it as JSON") {
			t.Errorf("%s: got error %v, want the limit for YAML", name, err)
		}
	}
	err := UnmarshalYAML("spec:\n  replicatedJobs:\n"+strings.Repeat("  -\n", 5000), &jobset.JobSet{})
	if _, ok := errors.AsType[*TooLargeError](err); !ok {
		t.Errorf("got error %v for a short document that is large when decoded, want a TooLargeError", err)
	}
}
