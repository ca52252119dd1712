package render

import (
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// maxMergedItems limits the total size of the lists that a TrainJob's patches merge, because a
// strategic merge takes quadratic time.
const maxMergedItems = 2000

// unionFields hold objects that have one of several sources or types. The patch's choice replaces
// the runtime's, because Kubernetes rejects a pod that has both.
var unionFields = sets.New("volumes", "resourceClaims", "env", "valueFrom", "seccompProfile", "appArmorProfile")

// merger holds the state of applying one TrainJob's patches.
type merger struct {
	// mergedItems counts toward maxMergedItems.
	mergedItems int
}

// strategicMerge applies patch, whose fields must be a subset of target's, as a strategic merge patch.
func strategicMerge[T any](m *merger, target *T, patch any, path *field.Path) field.ErrorList {
	original := toUnstructuredMap(target)
	changes := toUnstructuredMap(patch)
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		if list, _ := original[name].([]any); len(list) == 0 {
			continue
		}

		m.mergedItems += countItems(original[name]) + countItems(changes[name])
		if m.mergedItems > maxMergedItems {
			return field.ErrorList{field.Forbidden(path.Child(name), fmt.Sprintf(
				"the patches and the runtime's lists that they merge with may have at most %d items in total: "+
					"move the items into the runtime", maxMergedItems))}
		}
	}

	retainUnionKeys("", changes)

	var result T
	merged, err := strategicpatch.StrategicMergeMapPatch(original, changes, &result)
	if err == nil {
		err = runtime.DefaultUnstructuredConverter.FromUnstructured(merged, &result)
	}
	if err != nil {
		return field.ErrorList{field.Invalid(path, field.OmitValueType{}, "cannot be merged with the runtime: "+err.Error())}
	}

	*target = result
	return nil
}

// countItems returns the number of list items in an unstructured value, at any depth.
func countItems(value any) int {
	list, _ := value.([]any)
	count := len(list)
	for _, item := range list {
		count += countItems(item)
	}

	for _, child := range asMap(value) {
		count += countItems(child)
	}

	return count
}

// retainUnionKeys adds a $retainKeys directive to the unions in a patch, so that the merge removes
// the other members. name is the field that holds value.
func retainUnionKeys(name string, value any) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			retainUnionKeys(name, item)
		}
	case map[string]any:
		var keys []any
		for key, child := range value {
			retainUnionKeys(key, child)
			keys = append(keys, key)
		}

		selectsMember := slices.ContainsFunc(keys, func(key any) bool { return key != "name" })
		if selectsMember && unionFields.Has(name) {
			value["$retainKeys"] = keys
		}
	}
}
