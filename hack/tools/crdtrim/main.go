// Command crdtrim post-processes the CRDs that controller-gen writes, in place.
//
// Runtimes embed JobSetSpec, from which crdtrim removes transition rules and the descriptions of deeply nested
// pod fields. The rules would make parts of a runtime immutable, and the descriptions would cause the CRD to
// exceed the 262,144-byte annotation limit of client-side `kubectl apply` (descriptions.go).
//
// TrainJobs use corev1.EnvVar, which cannot be annotated with validation markers, so crdtrim adds the constraints that
// Pod validation enforces. CEL rules would exceed the cost budget, because the schema allows 13 million
// environment variables in the patches of one TrainJob.
//
// It also allows numeric quantities, as in built-in types (quantities.go), bounds 32-bit integers
// (numbers.go), and restricts quantity and timestamp strings to values that Go can parse (strings.go).
package main

import (
	"fmt"
	"os"
	"strings"

	"sigs.k8s.io/yaml"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: crdtrim FILE...")
		os.Exit(2)
	}
	for _, file := range os.Args[1:] {
		if err := trimFile(file); err != nil {
			fmt.Fprintf(os.Stderr, "crdtrim: %s: %v\n", file, err)
			os.Exit(1)
		}
	}
}

func trimFile(file string) error {
	raw, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	var crd map[string]any
	if err := yaml.Unmarshal(raw, &crd); err != nil {
		return err
	}
	if err := trim(crd); err != nil {
		return err
	}
	out, err := yaml.Marshal(crd)
	if err != nil {
		return err
	}
	return os.WriteFile(file, append([]byte("---\n"), out...), 0o644)
}

func trim(crd map[string]any) error {
	versions, ok := nestedField(crd, "spec", "versions").([]any)
	if !ok {
		return fmt.Errorf("invalid CRD: spec.versions is missing")
	}
	for _, v := range versions {
		version, ok := v.(map[string]any)
		if !ok {
			return fmt.Errorf("spec.versions contains a %T, want an object", v)
		}
		spec := nestedField(version, "schema", "openAPIV3Schema", "properties", "spec", "properties")
		dropTransitionRules(nestedField(spec, "template", "properties", "spec"))
		if nestedField(spec, "runtimePatches") != nil {
			limitEnvVars(spec)
		}
		describeMetadata(spec)
		trimPodDescriptions(spec)
		allowNumericQuantities(spec)
		limitStrings(spec)
		limitNumbers(nestedField(version, "schema"))
		rejectNegativeQuantities(nestedField(spec, "trainer", "properties", "resourcesPerNode"))
	}
	return nil
}

// dropTransitionRules removes every validation rule that references oldSelf.
func dropTransitionRules(node any) {
	walk(node, func(m map[string]any) {
		rules, ok := m["x-kubernetes-validations"].([]any)
		if !ok {
			return
		}
		var kept []any
		for _, r := range rules {
			if rule, ok := r.(map[string]any); ok && strings.Contains(fmt.Sprint(rule["rule"]), "oldSelf") {
				continue
			}
			kept = append(kept, r)
		}
		if len(kept) == 0 {
			delete(m, "x-kubernetes-validations")
			return
		}
		m["x-kubernetes-validations"] = kept
	})
}

// limitEnvVars applies the Pod API's constraints to the name and valueFrom of environment variables.
func limitEnvVars(node any) {
	walk(node, func(m map[string]any) {
		name, hasName := nestedField(m, "env", "items", "properties", "name").(map[string]any)
		source, hasSource := nestedField(m, "env", "items", "properties", "valueFrom").(map[string]any)
		if !hasName || !hasSource {
			return
		}
		name["minLength"] = 1
		name["pattern"] = "^[ -<>-~]*$" // printable ASCII characters other than '='
		source["minProperties"], source["maxProperties"] = 1, 1
	})
}

func walk(node any, visit func(map[string]any)) {
	switch n := node.(type) {
	case map[string]any:
		visit(n)
		for _, child := range n {
			walk(child, visit)
		}
	case []any:
		for _, child := range n {
			walk(child, visit)
		}
	}
}

func nestedField(node any, path ...string) any {
	for _, key := range path {
		m, ok := node.(map[string]any)
		if !ok {
			return nil
		}
		node = m[key]
	}
	return node
}
