package untrusted

import (
	"encoding/json"
	"fmt"
	"regexp"
	"unicode/utf8"

	"sigs.k8s.io/yaml"
)

// MarshalYAML is like Marshal of sigs.k8s.io/yaml, but accepts every string that the API server
// does. That function parses its own JSON as YAML, which fails for some characters and for long
// keys.
func MarshalYAML(value any) ([]byte, error) {
	document, err := json.Marshal(value)
	if err != nil {
		return nil, err
	}
	return yaml.JSONToYAML(MarkLongKeys(EscapeUnprintable(document)))
}

// EscapeUnprintable escapes the characters of a JSON document that YAML does not allow literally.
// They can only occur inside strings, so the result is the same JSON value.
func EscapeUnprintable(document []byte) []byte {
	escaped := make([]byte, 0, len(document))
	for _, r := range string(document) {
		if IsUnprintable(r) {
			escaped = fmt.Appendf(escaped, `\u%04x`, r)
		} else {
			escaped = utf8.AppendRune(escaped, r)
		}
	}
	return escaped
}

// IsUnprintable matches the characters that YAML requires to be escaped and encoding/json does not
// escape: DEL, the C1 controls, the byte order mark and two noncharacters.
func IsUnprintable(r rune) bool {
	isControl := r >= 0x7f && r <= 0x9f
	return isControl || r == 0xfeff || r == 0xfffe || r == 0xffff
}

// maxImplicitKeyLength is the length of the longest key that YAML allows without a question mark before it.
const maxImplicitKeyLength = 1024

// jsonString matches a string in compact JSON, and the colon that follows if it is a key.
var jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*":?`)

// MarkLongKeys adds the question marks that YAML requires to a compact JSON document. If it adds
// any, the result is not JSON.
func MarkLongKeys(document []byte) []byte {
	return jsonString.ReplaceAllFunc(document, func(text []byte) []byte {
		if len(text) > maxImplicitKeyLength && text[len(text)-1] == ':' {
			return append([]byte("? "), text...)
		}
		return text
	})
}
