package collector

import (
	"bytes"
	"encoding/json"
	"path"
	"strings"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/util/redact"
	"github.com/trainjob/controller/pkg/util/untrusted"
)

// masker masks the secrets in objects.
type masker struct {
	// omitCommands enables masking of all commands, arguments and environment variable values.
	omitCommands bool
}

// mask masks the secrets in decoded JSON, in place where possible, and reports whether it changed
// anything. field is the name of the field that holds value. Training metrics and Secret references
// are not masked.
func (m masker) mask(field string, value any) (masked any, changed bool) {
	// maskChild returns a map value or slice element with its secrets masked.
	maskChild := func(field string, element any, secret bool) any {
		if secret {
			changed = changed || element != redact.MaskedValue
			return redact.MaskedValue
		}
		element, ok := m.mask(field, element)
		changed = changed || ok
		return element
	}

	switch v := value.(type) {
	case string:
		text := redact.MaskSecrets(v)
		return text, text != v
	case map[string]any:
		name, _ := v["name"].(string)
		for key, element := range v {
			if field == "trainerStatus" && key == "metrics" {
				continue
			}
			text, _ := element.(string)
			v[key] = maskChild(key, element, m.isSecretEntry(field, name, key, text))
		}
	case []any:
		isCommand := field == "command" || field == "args"
		if m.omitCommands && isCommand && len(v) > 0 {
			return []any{redact.MaskedValue}, len(v) > 1 || v[0] != redact.MaskedValue
		}

		previous := ""
		for i, element := range v {
			text, _ := element.(string)
			v[i] = maskChild(field, element, isSecretArgument(previous, text))
			previous = text
		}
	}

	return value, changed
}

// isSecretEntry reports whether the entry key: text of a JSON object must be masked entirely. field
// is the name of the field that holds the object, and name is the object's "name" entry, such as
// the name of an environment variable.
func (m masker) isSecretEntry(field, name, key, text string) bool {
	if key == "value" && text != "" {
		isOmitted := m.omitCommands && field == "env"
		if isOmitted || redact.IsSecret(name, text) {
			return true
		}
	}

	if field == "annotations" {
		isOmitted := m.omitCommands && key == trainer.AnnotationRunCommand
		return isOmitted || key == corev1.LastAppliedConfigAnnotation || redact.IsSecret(path.Base(key), text)
	}

	return false
}

// isSecretArgument reports whether a command-line argument is the value of a preceding flag such as --token.
func isSecretArgument(previous, argument string) bool {
	followsFlag := strings.HasPrefix(previous, "-") && !strings.ContainsAny(previous, "= ") && !strings.HasPrefix(argument, "--")
	return followsFlag && redact.IsSecret(previous, argument)
}

// maskObject returns a copy of object with secrets masked, or object itself if it contains none.
func maskObject[T any](m masker, object *T) (*T, error) {
	text, err := json.Marshal(object)
	if err != nil {
		return nil, err
	}

	var value any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber() // float64 would lose precision on large integers

	if err := decoder.Decode(&value); err != nil {
		return nil, err
	}

	value, found := m.mask("", value)
	if !found {
		return object, nil
	}
	if text, err = json.Marshal(value); err != nil {
		return nil, err
	}

	clean := new(T)
	return clean, history.Unmarshal(text, clean)
}

// maskYAML returns a runtime snapshot with secrets masked. It returns "" if the document cannot be
// parsed safely, to avoid storing unmasked secrets.
func (m masker) maskYAML(document string) string {
	var root map[string]any
	if untrusted.UnmarshalYAML(document, &root) != nil {
		return ""
	}
	if kind := root["kind"]; m.omitCommands && kind != trainer.TrainingRuntimeKind && kind != trainer.ClusterTrainingRuntimeKind {
		return "" // an external runtime can have commands in any field
	}

	value, found := m.mask("", root)
	if !found {
		return document
	}

	marshal := untrusted.MarshalYAML
	if untrusted.IsTooDeep(value) {
		marshal = json.Marshal
	}

	text, err := marshal(value)
	if err != nil {
		return ""
	}

	return string(text)
}
