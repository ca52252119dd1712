package output

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/trainjob/controller/pkg/util/redact"
)

// FormatSeconds formats a number of seconds as a human-readable duration.
func FormatSeconds(n int64) string {
	return duration.HumanDuration(time.Duration(min(n, 1<<33)) * time.Second)
}

// FormatAge formats the time elapsed since a timestamp.
func FormatAge(at metav1.Time, now time.Time) string {
	if at.IsZero() {
		return "unknown"
	}
	return duration.HumanDuration(max(now.Sub(at.Time), 0)) // A node's clock can be ahead.
}

// TextIf returns text if cond is true, and "" otherwise.
func TextIf(cond bool, text string) string {
	if cond {
		return text
	}
	return ""
}

// ValueOrDash returns the text, or "-" for an empty cell of a table.
func ValueOrDash(text string) string { return cmp.Or(text, "-") }

// Pluralize returns the count followed by the noun, with an "s" appended unless the count is 1.
func Pluralize(n int, noun string) string {
	return fmt.Sprintf("%d %s%s", n, noun, TextIf(n != 1, "s"))
}

// CollapseWhitespace replaces each run of whitespace with one space, so that untrusted text cannot
// inject lines or table columns.
func CollapseWhitespace(text string) string {
	return strings.Join(strings.Fields(redact.StripControl(text)), " ")
}

// PrintTable prints rows in aligned columns.
func PrintTable(out io.Writer, rows [][]string) error {
	table := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	for _, row := range rows {
		for i := range row {
			row[i] = ValueOrDash(CollapseWhitespace(row[i]))
		}
		fmt.Fprintln(table, strings.Join(row, "\t"))
	}
	return table.Flush()
}

// PrintField prints a labeled line of the status, unless text is empty.
func PrintField(w *Writer, label, text string) {
	if text != "" {
		w.Printf("%-11s%s\n", label+TextIf(label != "", ":"), CollapseWhitespace(text))
	}
}

// ProgressBar draws a bar of the given width, followed by the percentage.
func ProgressBar(percentage int32, width int) string {
	full := int(min(max(percentage, 0), 100)) * width / 100
	return fmt.Sprintf("[%s%s] %d%%", strings.Repeat("#", full), strings.Repeat(".", width-full), percentage)
}
