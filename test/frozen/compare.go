package frozen

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"
)

// ExpectWhole fails the test unless the JSON encoding of got has every value of the JSON encoding of
// stored. Objects in got can have additional fields.
func ExpectWhole(t *testing.T, what string, stored, got any) {
	t.Helper()

	for _, loss := range findLosses("", toJSON(t, stored), toJSON(t, got)) {
		t.Errorf("%s does not open whole: %s", what, loss)
	}
}

func toJSON(t *testing.T, value any) (decoded any) {
	t.Helper()

	data, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(data, &decoded); err != nil {
		t.Fatal(err)
	}

	return decoded
}

// findLosses describes each value of stored that got lacks or has changed.
func findLosses(path string, stored, got any) (losses []string) {
	switch stored := stored.(type) {
	case nil:
	case map[string]any:
		fields, ok := got.(map[string]any)
		if !ok {
			return []string{fmt.Sprintf("%s is %v, want an object", path, got)}
		}
		for _, name := range slices.Sorted(maps.Keys(stored)) {
			losses = append(losses, findLosses(path+"."+name, stored[name], fields[name])...)
		}
	case []any:
		items, _ := got.([]any)
		if len(items) != len(stored) {
			return []string{fmt.Sprintf("%s has %d items, want %d", path, len(items), len(stored))}
		}
		for i := range stored {
			losses = append(losses, findLosses(fmt.Sprintf("%s[%d]", path, i), stored[i], items[i])...)
		}
	default:
		if stored != got {
			return []string{fmt.Sprintf("%s is %v, want %v", path, got, stored)}
		}
	}

	return losses
}
