package main

import "strings"

const (
	// anyExponent ends the generator's pattern of a quantity. Go refuses 1e1.5, and computes
	// for minutes on 1e-999999999.
	anyExponent   = `(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$`
	smallExponent = `[0-9]{1,3}))?$`
	// rfc3339 says what the format date-time leaves open and Go does not: capital letters, a
	// dot before the fraction, an offset within a day.
	rfc3339 = `^[-0-9]{10}T[:0-9]{8}(\.[0-9]+)?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$`
)

// limitTexts refuses the quantities and times that Go's types cannot read. One object with
// such a value would break the list and the watch of its kind in all namespaces.
func limitTexts(node any) {
	walk(node, func(m map[string]any) {
		pattern, _ := m["pattern"].(string)
		if number, found := strings.CutSuffix(pattern, anyExponent); found {
			m["pattern"], m["maxLength"] = number+smallExponent, 64
		}
		if m["format"] == "date-time" {
			m["pattern"] = rfc3339
			// The API server takes a list for a string that has a format. No list meets both.
			m["minItems"], m["maxItems"] = 1, 0
		}
	})
}
