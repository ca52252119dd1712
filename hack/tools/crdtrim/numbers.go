package main

import "math"

// addInt32Bounds adds a minimum and maximum to every 32-bit integer. Before Kubernetes 1.37, the API server
// treats the format as a hint and stores out-of-range values. Typed clients then fail to decode the object and
// any list that contains it. Values that overflow 64 bits are already rejected.
func addInt32Bounds(node any) {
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
