package trainjob

import (
	"fmt"
	"strings"

	"github.com/trainjob/controller/pkg/preflight/report"
)

// Clip cuts a message to so many bytes, three dots included.
func Clip(text string, most int) string { return report.Truncate(text, most, "...") }

// ClipValue cuts a value that an error quotes to so many bytes, an ellipsis included.
func ClipValue(text string, most int) string { return report.Truncate(text, most, "…") }

// ClipRunes cuts a text to so many characters, an ellipsis included.
func ClipRunes(text string, most int) string {
	if runes := []rune(text); len(runes) > most {
		return string(runes[:most-1]) + "…"
	}
	return text
}

// FirstLine is the first line of what somebody else has written, cut where it is long.
func FirstLine(text string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	return Clip(line, 300)
}

// Abridged leaves out the middle of a long message: JobSet's admission quotes all that it
// was sent before it says what is wrong with it.
func Abridged(message string) string {
	const head, tail = 200, 600
	if len(message) <= head+tail {
		return message
	}
	return strings.ToValidUTF8(message[:head], "") + " [...] " + strings.ToValidUTF8(message[len(message)-tail:], "")
}

// Refusal says that the API server does not take an object of the job's, and that it is
// tried again: see RetryAfter.
func Refusal(kind, name string, err error) string {
	return fmt.Sprintf("%s %q cannot be written: %s; remove the cause: it is tried again within a minute", kind, name, Abridged(err.Error()))
}
