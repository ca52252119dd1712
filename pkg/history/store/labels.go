package store

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
)

// encodeLabels returns the value of the labels column. Keys and values cannot contain commas or
// equal signs, so a label is present exactly if ",key=value," is a substring.
func encodeLabels(set map[string]string) string { return "," + labels.Set(set).String() + "," }

func decodeLabels(column string) map[string]string {
	var set map[string]string
	for pair := range strings.SplitSeq(column, ",") {
		if key, value, found := strings.Cut(pair, "="); found {
			if set == nil {
				set = map[string]string{}
			}
			set[key] = value
		}
	}
	return set
}

// addLabelRequirement adds the condition for one requirement of a label selector.
func (c *conditions) addLabelRequirement(d *dialect, r labels.Requirement) {
	var substrings []any
	for _, value := range r.ValuesUnsorted() {
		substrings = append(substrings, ","+r.Key()+"="+value+",")
	}

	if len(substrings) == 0 {
		substrings = []any{"," + r.Key() + "="}
	}

	// LIKE ignores case in SQLite, and treats underscores as wildcards.
	contains := d.substringPosition + "(labels, ?) > 0"
	condition := "(" + strings.Join(slices.Repeat([]string{contains}, len(substrings)), " OR ") + ")"
	if slices.Contains([]selection.Operator{selection.NotEquals, selection.NotIn, selection.DoesNotExist}, r.Operator()) {
		condition = "NOT " + condition
	}

	c.add(condition, substrings...)
}
