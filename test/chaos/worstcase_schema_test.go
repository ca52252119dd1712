package chaos

import (
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/trainjob/controller/test/harness"
)

// worstCaseBytes is the size of a filled list or map. With the rest of the object, it fits in a ConfigMap.
// The API server needs seconds for each such object, so the sample is smaller.
var worstCaseBytes = harness.ShortOrLong(300_000, 1_000_000)

// openAPISchema holds the parts of an OpenAPI v3 schema that determine the smallest valid value.
type openAPISchema struct {
	Ref                  string                    `json:"$ref"`
	AllOf                []*openAPISchema          `json:"allOf"`
	Type                 string                    `json:"type"`
	Format               string                    `json:"format"`
	Enum                 []any                     `json:"enum"`
	Required             []string                  `json:"required"`
	Properties           map[string]*openAPISchema `json:"properties"`
	AdditionalProperties *openAPISchema            `json:"additionalProperties"`
	Items                *openAPISchema            `json:"items"`
	MaxItems             *int                      `json:"maxItems"`
	MaxProperties        *int                      `json:"maxProperties"`
	ListMapKeys          []string                  `json:"x-kubernetes-list-map-keys"`
	Kinds                []schema.GroupVersionKind `json:"x-kubernetes-group-version-kind"`
}

// fetchSchema returns the schema that the API server publishes for a kind, with all references resolved.
func fetchSchema(t *testing.T, kind schema.GroupVersionKind) *openAPISchema {
	t.Helper()
	url := path.Join("/openapi/v3/apis", kind.Group, kind.Version)
	if kind.Group == "" {
		url = "/openapi/v3/api/v1"
	}
	var document struct {
		Components struct{ Schemas map[string]*openAPISchema }
	}
	eventually(t, func() string { // The schema of a new CRD is published asynchronously.
		data, err := env.Core.Discovery().RESTClient().Get().AbsPath(url).DoRaw(t.Context())
		if err != nil {
			return err.Error()
		}
		must(t, json.Unmarshal(data, &document))
		return ""
	})
	var resolve func(*openAPISchema) *openAPISchema
	resolve = func(s *openAPISchema) *openAPISchema {
		switch {
		case s == nil:
			return nil
		case s.Ref != "":
			return resolve(document.Components.Schemas[path.Base(s.Ref)])
		case s.Type == "" && len(s.AllOf) == 1:
			return resolve(s.AllOf[0])
		}
		s.Items, s.AdditionalProperties = resolve(s.Items), resolve(s.AdditionalProperties)
		for name, property := range s.Properties {
			s.Properties[name] = resolve(property)
		}
		return s
	}
	for _, s := range document.Components.Schemas {
		if slices.Contains(s.Kinds, kind) {
			return resolve(s)
		}
	}
	t.Fatalf("the API server publishes no schema for %v", kind)
	return nil
}

// collections returns the paths of all lists and maps in a schema, except those in the status, which tenants cannot write.
// In a path, a list stands for its first item.
func (s *openAPISchema) collections(prefix string) (paths []string) {
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		property, fieldPath := s.Properties[name], prefix+name
		if fieldPath == "status" {
			continue
		}
		if property.Items != nil || property.AdditionalProperties != nil {
			paths = append(paths, fieldPath)
		}
		if property.Items != nil {
			property = property.Items
		}
		paths = append(paths, property.collections(fieldPath+".")...)
	}
	return paths
}

// smallest returns the smallest value that a schema allows. Values for different i have different keys.
func (s *openAPISchema) smallest(i int) any {
	switch {
	case len(s.Enum) > 0:
		return s.Enum[0]
	case s.Format == "date-time":
		return "2026-01-01T00:00:00Z"
	case s.Format == "byte":
		return ""
	case s.Type == "string":
		return shortName(i)
	case s.Type == "boolean":
		return false
	case s.Type == "array":
		return []any{s.Items.smallest(i)}
	case s.Type != "object":
		return int64(i + 1)
	}
	value := map[string]any{}
	for _, name := range slices.Concat(s.Required, s.ListMapKeys) {
		value[name] = s.Properties[name].smallest(i)
	}
	if s.Properties["imagePullPolicy"] != nil { // Pod validation requires an image, although the schema does not.
		value["image"] = "a"
	}
	if value["manager"] != nil {
		value["manager"] = "a.io/" + shortName(i)
	}
	return value
}

func shortName(i int) string { return "a" + strconv.FormatInt(int64(i), 36) }

// filling describes how to fill a list or map.
type filling struct {
	// empty selects entries such as {}, in any number, even if the schema does not allow them.
	empty bool
	// maxEntries limits the number of entries if it is not zero.
	maxEntries int
	// longNames gives the list items on the path a name of 200 kB.
	longNames bool
}

// fill returns a copy of base with entries added to the list or map at fieldPath, and the number of those entries.
func (s *openAPISchema) fill(base map[string]any, fieldPath string, f filling) (filled map[string]any, entries int) {
	filled = runtime.DeepCopyJSON(base)
	parent, names := filled, strings.Split(fieldPath, ".")
	for _, name := range names[:len(names)-1] {
		if s = s.Properties[name]; parent[name] == nil {
			parent[name] = s.smallest(0)
		}
		if s.Items == nil {
			parent = parent[name].(map[string]any)
			continue
		}
		parent, s = parent[name].([]any)[0].(map[string]any), s.Items
		if f.longNames && parent["name"] != nil {
			parent["name"] = strings.Repeat("x", 200_000)
		}
	}
	name := names[len(names)-1]
	s = s.Properties[name]
	list, _ := parent[name].([]any)
	object, _ := parent[name].(map[string]any)
	if object == nil {
		object = map[string]any{}
	}
	for size := len(toJSON(filled)); size < worstCaseBytes && (f.maxEntries == 0 || entries < f.maxEntries); entries++ {
		if !f.empty && (s.MaxItems != nil && len(list) >= *s.MaxItems || s.MaxProperties != nil && len(object) >= *s.MaxProperties) {
			break
		}
		var entry any
		switch {
		case s.Items == nil:
			entry = s.AdditionalProperties.smallest(0)
			object[shortName(entries)] = entry
			size += len(shortName(entries)) + len(`"":`)
		case f.empty:
			entry = map[string]any{"object": map[string]any{}, "string": "", "integer": int64(0)}[s.Items.Type]
			list = append(list, entry)
		default:
			entry = s.Items.smallest(entries + 1)
			list = append(list, entry)
		}
		size += len(toJSON(entry)) + len(",")
	}
	if parent[name] = object; s.Items != nil {
		parent[name] = list
	}
	return filled, entries
}

func toJSON(value any) []byte {
	data, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return data
}
