package webhook

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// operation is a JSON patch operation (RFC 6902).
type operation struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Value any    `json:"value,omitempty"`
}

// add sets a field, whether or not it exists.
func add(path string, value any) operation { return operation{Op: "add", Path: path, Value: value} }

// defaultingPatch has an operation for each field that validation.DefaultTrainJob has changed,
// so that fields unknown to this program stay as they were sent.
func defaultingPatch(sent, filled *trainer.TrainJobSpec) []operation {
	return slices.Concat(
		set("/spec/activeDeadlineSeconds", sent.ActiveDeadlineSeconds, filled.ActiveDeadlineSeconds),
		set("/spec/ttlSecondsAfterFinished", sent.TTLSecondsAfterFinished, filled.TTLSecondsAfterFinished),
		set("/spec/managedBy", sent.ManagedBy, filled.ManagedBy),
		set("/spec/runtimeRef", sent.RuntimeRef, filled.RuntimeRef),
		setFields("/spec/trainer", sent.Trainer, filled.Trainer),
		setInitializer(sent.Initializer, filled.Initializer),
		setRuntimePatches(sent.RuntimePatches, filled.RuntimePatches),
	)
}

func setInitializer(sent, filled *trainer.Initializer) []operation {
	if sent == nil || filled == nil {
		return set("/spec/initializer", sent, filled)
	}
	return append(setFields("/spec/initializer/dataset", sent.Dataset, filled.Dataset),
		setFields("/spec/initializer/model", sent.Model, filled.Model)...)
}

func setRuntimePatches(sent, filled []trainer.RuntimePatch) (operations []operation) {
	if len(sent) != len(filled) { // Kueue's entry was put back
		return set("/spec/runtimePatches", sent, filled)
	}
	for i := range filled {
		if sent[i].Manager == "" {
			continue // it may be null, which takes no field; the schema refuses it
		}
		operations = append(operations, set(fmt.Sprintf("/spec/runtimePatches/%d/time", i), sent[i].Time, filled[i].Time)...)
	}
	return operations
}

// setFields is set for each field of a struct.
func setFields[T any](path string, sent, filled *T) (operations []operation) {
	if sent == nil || filled == nil {
		return set(path, sent, filled)
	}
	before, after := reflect.ValueOf(*sent), reflect.ValueOf(*filled)
	for i := range before.NumField() {
		name, _, _ := strings.Cut(before.Type().Field(i).Tag.Get("json"), ",")
		operations = append(operations, set(path+"/"+name, before.Field(i).Interface(), after.Field(i).Interface())...)
	}
	return operations
}

// set writes or removes one field as a whole, if it has changed.
func set(path string, sent, filled any) []operation {
	switch {
	case equality.Semantic.DeepEqual(sent, filled):
		return nil
	case reflect.ValueOf(filled).IsZero():
		return []operation{{Op: "remove", Path: path}}
	}
	return []operation{add(path, filled)}
}
