package main

import "strings"

// These pattern prefixes match the numeric part of a quantity string. The second prefix excludes negative numbers.
const (
	quantityPrefix    = `^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))`
	nonNegativePrefix = `^(\+?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))|-(0+(\.0*)?|\.0+))`
)

// allowNumericQuantities allows every quantity to be an integer or a decimal number, as in built-in types, because
// clients send values such as `cpu: 2.0`. The int-or-string schema from controller-gen rejects 0.5, and CEL
// rules fail on 2.0. The schema therefore has no type and uses other constraints to reject booleans, arrays
// and objects, which typed clients could not decode.
func allowNumericQuantities(node any) {
	walk(node, func(m map[string]any) {
		if !isQuantity(m) {
			return
		}
		delete(m, "anyOf")
		delete(m, "x-kubernetes-int-or-string")
		m["x-kubernetes-preserve-unknown-fields"] = true
		m["not"] = map[string]any{"enum": []any{true, false}}
		// These unsatisfiable constraints reject all arrays and objects.
		m["minItems"], m["maxItems"] = 1, 0
		m["minProperties"], m["maxProperties"] = 1, 0
	})
}

func isQuantity(m map[string]any) bool {
	pattern, _ := m["pattern"].(string)
	return m["x-kubernetes-int-or-string"] == true && strings.HasPrefix(pattern, quantityPrefix)
}

// rejectNegativeQuantities disallows negative quantities in the limits and requests of a ResourceRequirements schema.
func rejectNegativeQuantities(requirements any) {
	for _, name := range []string{"limits", "requests"} {
		quantity, ok := nestedField(requirements, "properties", name, "additionalProperties").(map[string]any)
		if !ok {
			continue
		}
		pattern, _ := quantity["pattern"].(string)
		quantity["pattern"] = nonNegativePrefix + strings.TrimPrefix(pattern, quantityPrefix)
		quantity["minimum"] = 0
	}
}
