package validation

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/trainjob/controller/test/util/golden"
)

const validationDocPath = "../../docs/reference/validation.md"

// TestRuleTablesInDocs checks that the tables in docs/reference/validation.md match the rule
// examples and the CRDs. It also checks the example messages that the page links to.
func TestRuleTablesInDocs(t *testing.T) {
	const begin, end = "<!-- BEGIN GENERATED RULES. Run make generate-docs to update. -->\n", "<!-- END GENERATED RULES -->"
	var want, examples strings.Builder
	for _, section := range ruleSections() {
		fmt.Fprintf(&want, "\n### %s\n\n| Rule | CRD | Without the webhook |\n|---|---|---|\n", section.title)
		fmt.Fprintf(&examples, "# %s\n\n", section.title)
		for _, tc := range section.cases {
			fmt.Fprintf(&want, "| %s | %s | %s |\n", tc.rule, cmp.Or(tc.crd, "–"), cmp.Or(tc.controller, "–"))
			fmt.Fprintf(&examples, "%s\n    %s\n\n", tc.rule, abbreviate(messages(tc.violation)[0]))
		}
	}
	golden.File(t, "testdata/messages.txt", strings.TrimSuffix(examples.String(), "\n"))

	want.WriteString(schemaTable(t))
	want.WriteString("\n")
	golden.Section(t, validationDocPath, begin, end, want.String())
}

var objectSizeRegexp = regexp.MustCompile(`(Invalid value: 168)\d{4}`)

// abbreviate shortens the long values in a message.
func abbreviate(text string) string {
	text = strings.ReplaceAll(text, strings.Repeat("a", 47), "aaa…")
	text = strings.ReplaceAll(text, strings.Repeat("n", 52), "nnn…")
	return objectSizeRegexp.ReplaceAllString(text, "${1}…") // The exact size depends on the rendered output.
}

// crdSchema holds the kind and the OpenAPI schema of a CRD.
type crdSchema struct {
	kind   string
	schema any
}

func loadCRDSchema(t *testing.T, resource string) crdSchema {
	t.Helper()
	data, err := os.ReadFile("../../artifacts/crds/trainer.kubeflow.org_" + resource + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	var crd struct {
		Spec struct {
			Names    struct{ Kind string }
			Versions []struct {
				Schema struct{ OpenAPIV3Schema any }
			}
		}
	}
	if err := yaml.Unmarshal(data, &crd); err != nil {
		t.Fatal(err)
	}
	return crdSchema{crd.Spec.Names.Kind, crd.Spec.Versions[0].Schema.OpenAPIV3Schema}
}

// isFromJobSet reports whether the rules at a path come from the JobSet schema.
func isFromJobSet(path string) bool { return strings.HasPrefix(path, ".spec.template.spec") }

// schemaTable lists the CEL rules of the CRDs and their messages.
func schemaTable(t *testing.T) string {
	t.Helper()
	var b strings.Builder
	b.WriteString("\n### CRD validation rules\n\n| Kind | Field | Message |\n|---|---|---|\n")
	for _, resource := range []string{"trainjobs", "trainingruntimes"} {
		crd := loadCRDSchema(t, resource)
		kind := strings.Replace(crd.kind, "TrainingRuntime", "both runtimes", 1)
		reported := map[string]bool{}
		walkCELRules(crd.schema, "", func(path string, rule celRule) {
			if isFromJobSet(path) {
				return
			}
			row := fmt.Sprintf("| %s | `%s` | %s |\n", kind, cmp.Or(strings.TrimPrefix(path+rule.fieldPath, "."), "metadata.name"), rule.message)
			if !reported[row] {
				reported[row] = true
				b.WriteString(row)
			}
		})
	}
	return b.String()
}

// TestCELRuleLength limits the length of CEL rules for readability. Longer checks should be
// implemented in the webhook.
func TestCELRuleLength(t *testing.T) {
	const maxLength = 300
	for _, resource := range []string{"trainjobs", "trainingruntimes", "clustertrainingruntimes"} {
		rules := 0
		walkCELRules(loadCRDSchema(t, resource).schema, "", func(path string, rule celRule) {
			rules++
			if len(rule.rule) > maxLength && !isFromJobSet(path) {
				t.Errorf("%s%s: CEL rule is %d characters long, want at most %d: %s", resource, path, len(rule.rule), maxLength, rule.rule)
			}
		})
		if rules == 0 {
			t.Errorf("expected at least one CEL rule in %s", resource)
		}
	}
}

type celRule struct{ rule, fieldPath, message string }

// walkCELRules calls visit for each CEL rule in a schema, in pre-order.
func walkCELRules(node any, path string, visit func(path string, rule celRule)) {
	schema, _ := node.(map[string]any)
	rules, _ := schema["x-kubernetes-validations"].([]any)
	for _, item := range rules {
		rule, _ := item.(map[string]any)
		at, _ := rule["fieldPath"].(string)
		visit(path, celRule{rule: fmt.Sprint(rule["rule"]), fieldPath: at, message: fmt.Sprint(rule["message"])})
	}
	properties, _ := schema["properties"].(map[string]any)
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		walkCELRules(properties[name], path+"."+name, visit)
	}
	if items := schema["items"]; items != nil {
		walkCELRules(items, path+"[]", visit)
	}
}
