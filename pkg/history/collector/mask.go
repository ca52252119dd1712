package collector

import (
	"bytes"
	"encoding/json"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/util/redact"
	"github.com/trainjob/controller/pkg/util/untrusted"
)

// masker masks the secrets in objects.
type masker struct {
	// omitCommands enables masking of all commands, arguments and environment variable values.
	omitCommands bool
	// trainJobFlag is a flag whose value is the first argument of a runtime's training container, or "".
	trainJobFlag string
}

// mask masks the secrets in decoded JSON, in place where possible, and reports whether it changed
// anything. field is the name of the field that holds value. Names, training metrics and Secret
// references are not masked.
func (m masker) mask(field string, value any) (masked any, changed bool) {
	switch v := value.(type) {
	case string:
		text := redact.MaskSecrets(v)
		return text, text != v
	case map[string]any:
		return v, m.maskObject(field, v)
	case []any:
		return m.maskList(field, v)
	}

	return value, false
}

func (m masker) maskObject(field string, object map[string]any) (changed bool) {
	changed = maskCommandLine(object)
	name, _ := object["name"].(string)
	if m.trainJobFlag != "" && name == trainer.ContainerNode {
		changed = maskCommandLine(map[string]any{"command": []any{m.trainJobFlag}, "args": object["args"]}) || changed
	}

	for key, element := range object {
		text, isText := element.(string)
		switch {
		case field == "trainerStatus" && key == "metrics":
		case isText && isLabel(field, text):
			object[key] = redact.MaskLabel(text)
			changed = changed || object[key] != text
		case m.isSecretEntry(field, name, key, text):
			object[key] = redact.MaskedValue
			changed = changed || text != redact.MaskedValue
		case isText && (key == "image" || key == "imageID"):
			object[key] = redact.MaskImage(text)
			changed = changed || object[key] != text
		case !isName(key, text):
			masked, hasSecret := m.mask(key, element)
			object[key] = masked
			changed = changed || hasSecret
		}
	}

	return changed
}

func (m masker) maskList(field string, list []any) (masked []any, changed bool) {
	isCommand := field == "command" || field == "args"
	if m.omitCommands && isCommand && len(list) > 0 {
		return []any{redact.MaskedValue}, len(list) > 1 || list[0] != redact.MaskedValue
	}

	if isCommand {
		field = "" // maskCommandLine has masked the strings, but not those of a nested list.
	} else {
		changed = maskArguments(list) // An external runtime can have arguments in any list.
	}
	for i, element := range list {
		if _, isText := element.(string); !isText {
			masked, hasSecret := m.mask(field, element)
			list[i] = masked
			changed = changed || hasSecret
		}
	}

	return list, changed
}

// maskCommandLine masks the command and the arguments of an object such as a container. The value of
// a flag that ends the command is the first argument.
func maskCommandLine(object map[string]any) (changed bool) {
	command, _ := object["command"].([]any)
	args, _ := object["args"].([]any)

	line := slices.Concat(command, args)
	changed = maskArguments(line)
	copy(args, line[copy(command, line):])

	return changed
}

// maskArguments masks the strings of a list in place, as a command line.
func maskArguments(list []any) (changed bool) {
	args := make([]string, len(list))
	for i, element := range list {
		args[i], _ = element.(string)
	}

	for i, masked := range redact.MaskArguments(args) {
		if masked != args[i] {
			list[i] = masked
			changed = true
		}
	}

	return changed
}

// isLabel reports whether an entry of the object in a field is a label. Nothing has validated the
// labels of a template, so they can have any text.
func isLabel(field, text string) bool {
	return (field == "labels" || field == "matchLabels") && len(content.IsLabelValue(text)) == 0
}

// isName reports whether an entry such as podName: text is the name of an object.
func isName(key, text string) bool {
	isNameField := key == "name" || key == "namespace" || strings.HasSuffix(key, "Name")

	return isNameField && len(content.IsDNS1123Subdomain(text)) == 0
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
