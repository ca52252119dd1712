package report

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"unicode/utf8"

	invopop "github.com/invopop/jsonschema"
	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/trainjob/controller/test/util/golden"
)

// largeReport returns a failed report with long messages that require JSON escaping.
func largeReport() Report {
	checks := []Check{{Name: "gpu", Result: Result{Status: StatusSkipped, Outcome: Skipped, Reason: "NoGPU"}}}
	for i := range 6 {
		checks = append(checks, Check{Name: fmt.Sprintf("check%d", i), Runs: 2, Result: Result{
			Status: StatusFail, Outcome: Fatal, Scope: ScopeNode, Reason: "Worst", Message: strings.Repeat("ä<", 2000), Hint: "replace it",
		}})
	}
	r := New(checks)
	r.Version, r.StartTime, r.Node, r.Index, r.NumNodes = "v1", "2026-01-02T03:04:05Z", "gpu-17", new(3), 4
	return r
}

func TestNew(t *testing.T) {
	passed := Check{Name: "api", Result: Result{Status: StatusPass, Outcome: Pass, Reason: ReasonPassed, Message: "ok"}}
	skipped := Check{Name: "gpu", Result: Result{Status: StatusSkipped, Outcome: Skipped, Reason: "NoGPU"}}
	warned := Check{Name: "dns", Result: Result{Status: StatusWarn, Outcome: Warning, Scope: ScopeCluster, Reason: "Slow", Message: "slow"}}
	rescheduled := Check{Name: "nccl", Result: Result{
		Status: StatusFail, Outcome: Reschedule, Scope: ScopeNode, Reason: "Lost", Message: "lost",
	}}
	fatal := Check{Name: "cuda", Result: Result{Status: StatusFail, Outcome: Fatal, Scope: ScopeJob, Reason: "Old", Message: "old"}}
	for want, checks := range map[string][]Check{
		"0 Skipped  AllSkipped skipped: gpu":             {skipped},
		"0 Pass  Passed passed: api; skipped: gpu":       {skipped, passed},
		"0 Warning Cluster Slow dns: slow; skipped: gpu": {skipped, passed, warned},
		"21 Reschedule Node Lost nccl: lost":             {skipped, warned, rescheduled},
		"30 Fatal Job Old cuda: old":                     {rescheduled, fatal, passed},
	} {
		r := New(checks)
		if got := fmt.Sprintf("%d %s %s %s %s", r.ExitCode, r.Outcome, r.Scope, r.Reason, r.Message); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestCompactLargeReport(t *testing.T) {
	r := largeReport()
	for _, limit := range []int{1200, 2000, 4096} {
		data, err := r.Compact(limit)
		if err != nil {
			t.Fatal(err)
		}
		if len(data) > limit || !utf8.Valid(data) || bytes.Contains(data, []byte(`\ufffd`)) {
			t.Errorf("got %d bytes, want valid UTF-8 of at most %d bytes: %s", len(data), limit, data)
		}
		compact, err := Parse(data)
		if err != nil {
			t.Fatal(err)
		}
		if len(compact.Checks) != 7 || compact.Checks[0].Status != StatusSkipped {
			t.Errorf("got checks %+v, want 7 checks with the first one skipped", compact.Checks)
		}
		if compact.Reason != r.Reason || compact.Scope != ScopeNode || compact.Hint != r.Hint || !strings.HasPrefix(compact.Message, "check0: ä<") {
			t.Errorf("got compact report %+v, want the top-level fields to be preserved", compact)
		}
	}
	if data, err := r.Compact(10); err == nil {
		t.Errorf("Compact(10) = %s, want an error", data)
	}
	if r.Checks[1].Message == "" {
		t.Error("Compact modified the original report")
	}
}

func TestParseInvalidReport(t *testing.T) {
	for _, text := range []string{"", "{}", "null", `{"apiVersion":"v1","kind":"Pod"}`, `{"kind":"PreflightReport"}`,
		`{"apiVersion":"` + APIVersion + `","kind":"PreflightReport","outcome":"Great"}`, `{"apiVersion":"` + APIVersion + `"`} {
		if r, err := Parse([]byte(text)); err == nil {
			t.Errorf("Parse(%s) = %+v, want an error", text, r)
		}
	}
}

const schemaPath = "../../../docs/reference/preflight-report.schema.json"

func TestSchemaUpToDate(t *testing.T) {
	// Allow unknown fields, because newer versions of the binary may add fields.
	reflector := invopop.Reflector{ExpandedStruct: true, AllowAdditionalProperties: true, Anonymous: true}
	if err := reflector.AddGoComments("github.com/trainjob/controller/pkg/preflight/report", "./"); err != nil {
		t.Fatal(err)
	}
	schema := reflector.Reflect(&Report{})
	schema.Title = "PreflightReport"
	data, err := json.MarshalIndent(schema, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	data = append(data, '\n')
	golden.File(t, schemaPath, string(data))
}

func TestSchemaValidReports(t *testing.T) {
	schema := compileSchema(t)
	empty := New(nil)
	empty.StartTime = "2026-01-02T03:04:05Z"
	for name, r := range map[string]Report{"large": largeReport(), "empty": empty} {
		full, err := json.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		compact, err := r.Compact(2000)
		if err != nil {
			t.Fatal(err)
		}
		for form, data := range map[string][]byte{"full": full, "compact": compact} {
			if err := validate(schema, data); err != nil {
				t.Errorf("failed to validate the %s %s report: %v", form, name, err)
			}
		}
	}
}

func TestSchemaInvalidReports(t *testing.T) {
	schema := compileSchema(t)
	valid, err := json.Marshal(largeReport())
	if err != nil {
		t.Fatal(err)
	}
	for from, to := range map[string]string{
		`"exitCode":30`:             `"exitCode":1`,
		`"outcome":"Fatal"`:         `"outcome":"Bad"`,
		`"reason":"Worst"`:          `"reason":"not camel"`,
		`"kind":"PreflightReport"`:  `"kind":"Pod"`,
		`"runs":2`:                  `"runs":0`,
		`"durationMs":0,"version"`:  `"version"`,
		`"startTime":"2026-01-02T0`: `"startTime":"yesterday `,
	} {
		invalid := strings.ReplaceAll(string(valid), from, to)
		if invalid == string(valid) {
			t.Fatalf("got report %s, want it to contain %s", valid, from)
		}
		if validate(schema, []byte(invalid)) == nil {
			t.Errorf("expected a validation error for a report with %s", to)
		}
	}
}

func compileSchema(t *testing.T) *jsonschema.Schema {
	t.Helper()
	data, err := os.ReadFile(schemaPath)
	if err != nil {
		t.Fatal(err)
	}
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	compiler := jsonschema.NewCompiler()
	compiler.AssertFormat()
	if err := compiler.AddResource("report.json", document); err != nil {
		t.Fatal(err)
	}
	return compiler.MustCompile("report.json")
}

func validate(schema *jsonschema.Schema, data []byte) error {
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(data))
	if err != nil {
		return err
	}
	return schema.Validate(document)
}
