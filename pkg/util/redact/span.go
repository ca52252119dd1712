package redact

import (
	"cmp"
	"slices"
	"strings"
)

// Span is the position of a secret in a text, as in text[Start:End]. The functions of this package
// return spans that are sorted, are not empty, and do not overlap.
type Span struct {
	Start int
	End   int
}

// Merge returns the union of several lists of spans in the same text.
func Merge(lists ...[]Span) []Span {
	all := slices.Concat(lists...)
	slices.SortFunc(all, func(a, b Span) int { return cmp.Compare(a.Start, b.Start) })

	var merged []Span
	for _, span := range all {
		switch last := len(merged) - 1; {
		case span.Start >= span.End:
		case last >= 0 && span.Start <= merged[last].End:
			merged[last].End = max(merged[last].End, span.End)
		default:
			merged = append(merged, span)
		}
	}

	return merged
}

// FindValues returns the positions at which text has one of the given secrets, none of which can be empty.
func FindValues(text string, secrets []string) []Span {
	var spans []Span
	for _, secret := range secrets {
		for end := 0; strings.Contains(text[end:], secret); {
			end += strings.Index(text[end:], secret) + len(secret)
			spans = append(spans, Span{Start: end - len(secret), End: end})
		}
	}

	return Merge(spans)
}

// Mask replaces each span of text with MaskedValue.
func Mask(text string, spans []Span) string {
	return replace(text, spans, func(Span) string { return MaskedValue })
}

// blankedToken is how a token starts after blank has overwritten it.
var blankedToken = strings.Repeat("\x00", 16)

// blank overwrites each span of text, so that nothing in it is recognized again, and all positions remain.
func blank(text string, spans []Span) string {
	return replace(text, spans, func(span Span) string { return strings.Repeat("\x00", span.End-span.Start) })
}

func replace(text string, spans []Span, replacement func(Span) string) string {
	if len(spans) == 0 {
		return text
	}

	var result strings.Builder
	copied := 0
	for _, span := range spans {
		result.WriteString(text[copied:span.Start])
		result.WriteString(replacement(span))
		copied = span.End
	}

	return result.String() + text[copied:]
}
