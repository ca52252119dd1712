package cli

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

// formatSeconds formats a number of seconds as a human-readable duration.
func formatSeconds(n int64) string {
	return duration.HumanDuration(time.Duration(min(n, 1<<33)) * time.Second)
}

// formatAge formats the time elapsed since a timestamp.
func formatAge(at metav1.Time, now time.Time) string {
	if at.IsZero() {
		return "unknown"
	}
	return duration.HumanDuration(max(now.Sub(at.Time), 0)) // A node's clock can be ahead.
}

// textIf returns text if cond is true, and "" otherwise.
func textIf(cond bool, text string) string {
	if cond {
		return text
	}
	return ""
}

func valueOrDash(text string) string { return cmp.Or(text, "-") }

// pluralize returns the count followed by the noun, with an "s" appended unless the count is 1.
func pluralize(n int, noun string) string {
	return fmt.Sprintf("%d %s%s", n, noun, textIf(n != 1, "s"))
}

// collapseWhitespace replaces each run of whitespace with one space, so that untrusted text cannot inject lines or table columns.
func collapseWhitespace(text string) string {
	return strings.Join(strings.Fields(redact.StripControl(text)), " ")
}

// printTable prints rows in aligned columns.
func printTable(out io.Writer, rows [][]string) error {
	table := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	for _, row := range rows {
		for i := range row {
			row[i] = valueOrDash(collapseWhitespace(row[i]))
		}
		fmt.Fprintln(table, strings.Join(row, "\t"))
	}
	return table.Flush()
}

// printField prints a labeled line of the status, unless text is empty.
func printField(w *writer, label, text string) {
	if text != "" {
		w.printf("%-11s%s\n", label+textIf(label != "", ":"), collapseWhitespace(text))
	}
}

// progressBar draws a bar of the given width, followed by the percentage.
func progressBar(percentage int32, width int) string {
	full := int(min(max(percentage, 0), 100)) * width / 100
	return fmt.Sprintf("[%s%s] %d%%", strings.Repeat("#", full), strings.Repeat(".", width-full), percentage)
}
