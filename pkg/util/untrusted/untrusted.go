package untrusted

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	yamlv3 "go.yaml.in/yaml/v3"
)

// Maximum number of digits in a quantity and in its exponent. These match the limits in the CRDs.
const maxDigits, maxExponentDigits = 64, 3

// CheckQuantities returns an error if a JSON document contains a number such as 1e-999999999 in a quantity
// field of T, because parsing it would compute a power of ten with that many digits. Such values are allowed
// in other fields.
func CheckQuantities[T any](document []byte) error {
	// Append a letter to each oversized number. String fields can still be decoded, but quantity fields fail to parse
	// before the value is computed.
	var marked []byte
	copied, digits := 0, 0
	for i, c := range document {
		if c >= '0' && c <= '9' {
			digits++
			continue
		}
		if digits > maxDigits || digits > maxExponentDigits && isExponent(document[:i-digits], c) {
			marked, copied = append(append(marked, document[copied:i]...), 'x'), i
		}
		digits = 0
	}
	if marked == nil {
		return nil
	}
	if err := json.Unmarshal(append(marked, document[copied:]...), new(T)); err != nil {
		return fmt.Errorf("malformed field or oversized quantity (at most %d digits and a %d-digit exponent are allowed): %w",
			maxDigits, maxExponentDigits, err)
	}
	return nil
}

// isExponent reports whether a sequence of digits could be an exponent, given the surrounding bytes. It
// returns false for most digits in UIDs and digests, so that typical documents are not decoded twice.
func isExponent(before []byte, after byte) bool {
	before = bytes.TrimRight(before, "+-")
	continues := after == '-' || after >= 'a' && after <= 'z'
	return !continues && (bytes.HasSuffix(before, []byte("e")) || bytes.HasSuffix(before, []byte("E")))
}

// CheckAliases returns an error if a YAML document contains an alias. The parser limits the number of nodes
// that aliases expand to, but not their size, so a one-megabyte document can expand to gigabytes.
func CheckAliases(document string) error {
	if !strings.Contains(document, "&") || !strings.Contains(document, "*") {
		return nil
	}
	var root yamlv3.Node
	if err := yamlv3.Unmarshal([]byte(document), &root); err != nil {
		return err
	}
	if hasAlias(&root) {
		return errors.New("YAML aliases are not allowed")
	}
	return nil
}

func hasAlias(node *yamlv3.Node) bool {
	return node.Kind == yamlv3.AliasNode || slices.ContainsFunc(node.Content, hasAlias)
}

// maxDepth is much greater than the nesting depth of any field in a runtime.
const maxDepth = 32

// IsTooDeep reports whether a decoded JSON value is too deeply nested for block-style YAML, where indentation makes the
// size grow with the nesting depth.
func IsTooDeep(value any) bool { return exceedsDepth(value, maxDepth) }

func exceedsDepth(value any, levels int) bool {
	if levels < 0 {
		return true
	}
	switch value := value.(type) {
	case map[string]any:
		for _, field := range value {
			if exceedsDepth(field, levels-1) {
				return true
			}
		}
	case []any:
		return slices.ContainsFunc(value, func(item any) bool { return exceedsDepth(item, levels-1) })
	}
	return false
}
