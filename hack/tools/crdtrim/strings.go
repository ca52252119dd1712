package main

import "strings"

const (
	// unboundedExponentPattern is the suffix of controller-gen's quantity pattern. It is too permissive: ParseQuantity
	// rejects 1e1.5 and takes minutes to parse 1e-999999999.
	unboundedExponentPattern = `(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$`
	boundedExponentPattern   = `[0-9]{1,3}))?$`
	// rfc3339Pattern adds the constraints that Go's time parser enforces beyond the date-time format: uppercase letters, a
	// period before the fraction, and an offset of less than 24 hours.
	rfc3339Pattern = `^[-0-9]{10}T[:0-9]{8}(\.[0-9]+)?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$`
)

// addStringConstraints makes the schema reject quantities and timestamps that Go cannot parse. A single object with
// such a value would break list and watch requests for its kind in all namespaces.
func addStringConstraints(node any) {
	walk(node, func(m map[string]any) {
		pattern, _ := m["pattern"].(string)
		if number, found := strings.CutSuffix(pattern, unboundedExponentPattern); found {
			m["pattern"], m["maxLength"] = number+boundedExponentPattern, 64
		}
		if m["format"] == "date-time" {
			m["pattern"] = rfc3339Pattern
			// The API server accepts an array for a string field that has a format. These unsatisfiable constraints reject all arrays.
			m["minItems"], m["maxItems"] = 1, 0
		}
	})
}
