package api

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/yaml"

	"github.com/trainjob/controller/test/harness"
)

// fences are the blocks of YAML on a page, in a list too.
var fences = regexp.MustCompile("(?s)\n *```yaml\n(.*?)\n *```")

// pageBlocks say what an API server has to do with each block of YAML on a page, in their
// order.
var pageBlocks = map[string][]func(t *testing.T, block string){
	"deploying.md":       {elsewhere, patchesTheNetworkPolicy},
	"webhook.md":         {elsewhere},
	"preflight.md":       {elsewhere},
	"history.md":         {elsewhere},
	"progress.md":        {elsewhere},
	"frameworks.md":      slices.Repeat([]func(*testing.T, string){takenAs(trainJobs, baseJob)}, 7), // test/integration/clients runs them
	"scheduling.md":      {takenAs(clusterRuntimes, baseRuntime), takenAs(clusterRuntimes, baseRuntime)},
	"opaque-runtimes.md": {takenWhole(schema.GroupVersionResource{Group: "rbac.authorization.k8s.io", Version: "v1", Resource: "clusterroles"}), takenAs(trainJobs, baseJob)},
}

// elsewhere is for what no API server sees: a folder of kustomize, as
// test/integration/deploy.TestAnotherNamespaceIsOneLine builds one, an annotation for
// cert-manager, which test/integration/deploy has real, and the file of preflight, which
// pkg/preflight/settings reads.
func elsewhere(t *testing.T, block string) {
	t.Helper()
	var anything map[string]any
	if err := yaml.UnmarshalStrict([]byte(block), &anything); err != nil || len(anything) == 0 {
		t.Errorf("it is no YAML: %v", err)
	}
}

// takenAs merges a part of an object into the rest of one.
func takenAs(resource schema.GroupVersionResource, base string) func(*testing.T, string) {
	return func(t *testing.T, block string) {
		t.Helper()
		whole := object(t, resource, base, block)
		if resource != clusterRuntimes {
			whole.SetNamespace(namespace)
		}
		rehearse(t, resource, whole)
	}
}

func takenWhole(resource schema.GroupVersionResource) func(*testing.T, string) {
	return func(t *testing.T, block string) {
		t.Helper()
		var content map[string]any
		if err := yaml.UnmarshalStrict([]byte(block), &content); err != nil {
			t.Fatal(err)
		}
		rehearse(t, resource, &unstructured.Unstructured{Object: content})
	}
}

func rehearse(t *testing.T, resource schema.GroupVersionResource, whole *unstructured.Unstructured) {
	t.Helper()
	var err error
	options := metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}, FieldValidation: metav1.FieldValidationStrict}
	if whole.GetNamespace() == "" {
		_, err = env.Dynamic.Resource(resource).Create(t.Context(), whole, options)
	} else {
		_, err = env.Dynamic.Resource(resource).Namespace(whole.GetNamespace()).Create(t.Context(), whole, options)
	}
	if err != nil {
		t.Error(err)
	}
}

// patchesTheNetworkPolicy applies an entry of a kustomization's patches to the policy that
// is shipped.
func patchesTheNetworkPolicy(t *testing.T, block string) {
	t.Helper()
	var entries []struct{ Patch string }
	if err := yaml.Unmarshal([]byte(block), &entries); err != nil || len(entries) != 1 {
		t.Fatalf("%d entries, %v: want one", len(entries), err)
	}
	patch, err := jsonpatch.DecodePatch(toJSON(t, entries[0].Patch))
	if err != nil {
		t.Fatal(err)
	}
	shipped, err := os.ReadFile(filepath.Join(harness.SourceDir(), "artifacts", "deploy", "base", "network-policy.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	patched, err := patch.Apply(toJSON(t, string(shipped)))
	if err != nil {
		t.Fatal(err)
	}
	var whole unstructured.Unstructured
	if err := whole.UnmarshalJSON(patched); err != nil {
		t.Fatal(err)
	}
	whole.SetNamespace(namespace)
	rehearse(t, schema.GroupVersionResource{Group: "networking.k8s.io", Version: "v1", Resource: "networkpolicies"}, &whole)
}

func TestTheYAMLOfThePagesIsTaken(t *testing.T) {
	pages, err := filepath.Glob(filepath.Join(harness.SourceDir(), "docs", "*.md"))
	if err != nil || len(pages) == 0 {
		t.Fatalf("no pages: %v", err)
	}
	for _, file := range append(pages, filepath.Join(harness.SourceDir(), "README.md")) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		blocks, page := fences.FindAllStringSubmatch(string(text), -1), filepath.Base(file)
		checks := pageBlocks[page]
		if len(blocks) != len(checks) {
			t.Errorf("%s has %d blocks of YAML, and this test knows %d: say what each is", page, len(blocks), len(checks))
			continue
		}
		for i, block := range blocks {
			t.Run(page, func(t *testing.T) { checks[i](t, unindented(block[1])) })
		}
	}
}

// unindented takes away what all lines are indented by.
func unindented(block string) string {
	lines := strings.Split(block, "\n")
	least := slices.MinFunc(lines, func(a, b string) int { return indent(a) - indent(b) })
	for i := range lines {
		lines[i] = lines[i][min(indent(least), len(lines[i])):]
	}
	return strings.Join(lines, "\n")
}

func indent(line string) int { return len(line) - len(strings.TrimLeft(line, " ")) }
