package harness

import (
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// UnlistableDepth is the depth of the deepest fieldsV1 that the API server stores. A JSON list of such an object cannot be parsed.
const UnlistableDepth = 9995

// NestedManagedFields returns a managedFields entry whose fieldsV1 has the given number of levels.
func NestedManagedFields(apiVersion string, depth int) metav1.ManagedFieldsEntry {
	return metav1.ManagedFieldsEntry{
		Manager:    "nested",
		Operation:  metav1.ManagedFieldsOperationUpdate,
		APIVersion: apiVersion,
		FieldsType: "FieldsV1",
		FieldsV1:   metav1.NewFieldsV1(strings.Repeat(`{"f:a":`, depth) + "{}" + strings.Repeat("}", depth)),
	}
}
