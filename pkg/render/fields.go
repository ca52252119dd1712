package render

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// mutableFieldRegexp matches the fields that UpdateSuspended updates.
var mutableFieldRegexp = regexp.MustCompile(`^replicatedJobs\[[^]]*]\.(podMetadata|nodeSelector|tolerations|schedulingGates)`)

// IgnoredChanges returns the patched fields that differ between live and desired but are immutable in an
// existing JobSet. desired must have been rendered with the given patches. The field names are sorted
// and have the form "replicatedJobs[node].containers[node].env[LOG_LEVEL]".
//
// Only fields in the patches are compared, so that defaults and differences between controller
// versions are not reported. A field that was removed from the patches is not reported either.
func IgnoredChanges(patches []trainer.RuntimePatch, live, desired *jobset.JobSet) []string {
	names := sets.New[string]()
	liveTree := toUnstructuredMap(live)
	desiredTree := toUnstructuredMap(desired)

	for i := range patches {
		walkPatch("", patchToUnstructuredMap(&patches[i]), liveTree, desiredTree, func(name string, _, live, desired any) {
			if !mutableFieldRegexp.MatchString(name) && !reflect.DeepEqual(live, desired) {
				names.Insert(name)
			}
		})
	}

	return sets.List(names)
}

// PatchedFields returns the values in patch that a later patch could overwrite, keyed by field
// name. See IgnoredChanges for the name format.
func PatchedFields(patch *trainer.RuntimePatch) map[string]any {
	fields := map[string]any{}
	walkPatch("", patchToUnstructuredMap(patch), nil, nil, func(name string, value, _, _ any) {
		if !strings.HasSuffix(name, "].tolerations") { // Tolerations are combined, so the list is never overwritten.
			fields[name] = value
		}
	})
	return fields
}

// mergeKeys maps the name of a list field to its merge key.
var mergeKeys = map[string]string{
	"replicatedJobs":   "name",
	"initContainers":   "name",
	"containers":       "name",
	"env":              "name",
	"volumes":          "name",
	"volumeMounts":     "mountPath",
	"imagePullSecrets": "name",
	"schedulingGates":  "name",
	"resourceClaims":   "name",
	"claims":           "name",
}

// pathReplacer shortens a JSON path by removing the nested template segments.
var pathReplacer = strings.NewReplacer(
	".spec.replicatedJobs", "replicatedJobs",
	"].template.spec.template.spec.", "].",
	"].template.spec.template.metadata", "].podMetadata",
	"].template.metadata", "].metadata",
)

// walkPatch calls visit for each leaf value in a patch, along with the corresponding values in the
// JobSets a and b. It assumes that a patch has the same structure as a JobSet.
func walkPatch(path string, patch, a, b map[string]any, visit func(name string, patch, a, b any)) {
	leaf := func(path string, patch, a, b any) {
		visit(strings.TrimPrefix(pathReplacer.Replace(path), "."), patch, a, b)
	}

	for name, value := range patch {
		switch value := value.(type) {
		case map[string]any:
			walkPatch(path+"."+name, value, asMap(a[name]), asMap(b[name]), visit)
		case []any:
			key := mergeKeys[name]
			if key == "" {
				leaf(path+"."+name, value, a[name], b[name])
				continue
			}

			itemsA := itemsByKey(a[name], key)
			itemsB := itemsByKey(b[name], key)
			for id, item := range itemsByKey(value, key) {
				itemPath := fmt.Sprintf("%s.%s[%.253v]", path, name, id) // The path is copied for each field, so limit its length.
				if name == "replicatedJobs" || name == "containers" || name == "initContainers" {
					delete(item, key)
					walkPatch(itemPath, item, itemsA[id], itemsB[id], visit)
				} else {
					leaf(itemPath, item, itemsA[id], itemsB[id])
				}
			}
		default:
			leaf(path+"."+name, value, a[name], b[name])
		}
	}
}

func itemsByKey(list any, key string) map[any]map[string]any {
	items, _ := list.([]any)
	byKey := make(map[any]map[string]any, len(items))
	for _, item := range items {
		byKey[asMap(item)[key]] = asMap(item)
	}
	return byKey
}

func asMap(value any) map[string]any {
	object, _ := value.(map[string]any)
	return object
}

func patchToUnstructuredMap(patch *trainer.RuntimePatch) map[string]any {
	if isEmptyPatch(patch) {
		return nil
	}
	return toUnstructuredMap(patch.TrainingRuntimeSpec.Template)
}

func toUnstructuredMap(object any) map[string]any {
	tree, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(object) // Cannot fail for API types.
	return tree
}
