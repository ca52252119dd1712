package untrusted

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utiljson "k8s.io/apimachinery/pkg/util/json"
)

// annotationPruned holds the TooLargeError of a pruned object. It exists only in memory. A tenant that sets it on an object
// affects only that object.
const annotationPruned = "trainer.kubeflow.org/too-large"

// maxPrunedFieldBytes is the decoded size of the largest list, map or string that a pruned object keeps.
const maxPrunedFieldBytes = 128 << 10

// Prune returns the JSON document of an API object unchanged if decoding it into the type of example needs at most
// MaxDecodedBytes. Otherwise, it returns the document without its large lists, maps and strings, so that the object can
// still be listed, given a status and deleted. For an unstructured example, it keeps only the metadata.
//
// A pruned object must not be used to create or replace other objects, or itself. PrunedError recognizes it.
func Prune(document []byte, example any) []byte {
	if IsSmall(document) {
		return document
	}
	t := reflect.TypeOf(example)
	kept := t
	if _, ok := example.(*unstructured.Unstructured); ok {
		t, kept = objectType, reflect.TypeFor[metav1.PartialObjectMetadata]()
	}
	tooLarge := checkDocument(document, t, MaxDecodedBytes)
	if tooLarge == nil {
		return document
	}
	// Errors mean that the document is not an API object. In that case, decoding the result fails or finds no kind.
	var object map[string]any
	pruned, _ := json.Marshal(pruneObject(document, kept))
	if utiljson.Unmarshal(pruned, &object) != nil || object == nil {
		return nil
	}
	if unstructured.SetNestedField(object, tooLarge.Error(), "metadata", "annotations", annotationPruned) != nil {
		return nil
	}
	pruned, _ = json.Marshal(object)
	return pruned
}

// PruneHidesChange reports whether an update of an object of type T sets a field of its spec to a value that is too large
// for Prune to keep. Such an update cannot be validated. Both documents must use the same encoding for equal values.
func PruneHidesChange[T any](oldDocument, document []byte) bool {
	var old, current struct {
		Spec map[string]json.RawMessage `json:"spec"`
	}
	if Unmarshal(oldDocument, &old) != nil || Unmarshal(document, &current) != nil {
		return true
	}
	spec := fieldType(reflect.TypeFor[T](), "spec")
	for key, value := range current.Spec {
		if !bytes.Equal(value, old.Spec[key]) && !survivesPruning(value, fieldType(spec, key)) {
			return true
		}
	}
	return false
}

func survivesPruning(value []byte, t reflect.Type) bool {
	return len(value) <= maxPrunedFieldBytes && checkDocument(value, t, maxPrunedFieldBytes) == nil
}

// pruneObject returns the small fields of a valid JSON object, or nil if t is not a struct or a pointer to one.
func pruneObject(document []byte, t reflect.Type) map[string]any {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	decoder := json.NewDecoder(bytes.NewReader(document))
	if token, _ := decoder.Token(); token != json.Delim('{') || len(jsonFields(t)) == 0 {
		return nil
	}
	fields, seen := map[string]any{}, map[string]bool{}
	for decoder.More() {
		key := nextKey(decoder)
		var value json.RawMessage
		_ = decoder.Decode(&value) // The document is valid.
		field := fieldType(t, key)
		if field == nil || seen[foldCase(key)] {
			continue
		}
		seen[foldCase(key)] = true
		if survivesPruning(value, field) {
			fields[key] = value
		} else if nested := pruneObject(value, field); nested != nil {
			fields[key] = nested
		}
	}
	return fields
}

// PrunedError returns an error that explains why the object with the given annotations was pruned, or nil if it was not.
func PrunedError(annotations map[string]string) error {
	if message, pruned := annotations[annotationPruned]; pruned {
		return fmt.Errorf("%.300s", message)
	}
	return nil
}
