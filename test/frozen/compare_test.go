package frozen

import (
	"encoding/json"
	"testing"
)

func TestFindLosses(t *testing.T) {
	stored := toJSON(t, json.RawMessage(`{"a": {"b": 1}, "list": ["x"]}`))
	for got, want := range map[string]int{
		`{"a": {"b": 1}, "list": ["x"]}`:           0,
		`{"a": {"b": 1, "new": 2}, "list": ["x"]}`: 0,
		`{"a": {"renamed": 1}, "list": ["x"]}`:     1,
		`{"a": {"b": "1"}, "list": ["y"]}`:         2,
		`{"a": {"b": [1]}, "list": []}`:            2,
		`{}`:                                       2,
	} {
		if losses := findLosses("", stored, toJSON(t, json.RawMessage(got))); len(losses) != want {
			t.Errorf("%s: got losses %q, want %d", got, losses, want)
		}
	}
}
