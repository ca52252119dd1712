package main

import "math"

// limitNumbers gives every number of 32 bits its bounds. API servers before Kubernetes 1.37
// take a format for a hint and store what is beyond it, and then no program with Go types
// can read that object, nor any list that it is in. Beyond 64 bits they store nothing.
func limitNumbers(node any) {
	walk(node, func(m map[string]any) {
		if m["format"] != "int32" && (m["x-kubernetes-int-or-string"] != true || isQuantity(m)) {
			return
		}
		if _, limited := m["maximum"]; !limited {
			m["maximum"] = math.MaxInt32
		}
		if _, limited := m["minimum"]; !limited {
			m["minimum"] = math.MinInt32
		}
	})
}
