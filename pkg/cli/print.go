package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/cli-runtime/pkg/printers"

	"github.com/trainjob/controller/pkg/util/untrusted"
)

// outputUsage is the help text for the output formats that printAs supports.
const outputUsage = "Output format. One of: (json, yaml, jsonpath=TEMPLATE)."

// printAs writes data with one of kubectl's printers, or as text if no format is given.
func printAs(out io.Writer, format string, data any, text func(io.Writer) error) error {
	if format == "" || format == "text" {
		return text(out)
	}
	printer, err := newPrinter(format)
	if err != nil {
		return fmt.Errorf("invalid --output value %q: %w", format, err)
	}
	raw, err := json.Marshal(data)
	if err != nil {
		return err
	}
	// json.Marshal does not escape C1 control characters. Escape them here so that the output writer does not strip them.
	raw = c1ControlRegexp.ReplaceAllFunc(raw, func(c []byte) []byte { return fmt.Appendf(nil, `\u%04x`, []rune(string(c))[0]) })
	return printer.PrintObj(&runtime.Unknown{Raw: raw, ContentType: runtime.ContentTypeJSON}, out)
}

func newPrinter(format string) (printers.ResourcePrinter, error) {
	switch name, template, _ := strings.Cut(format, "="); {
	case format == "json":
		return &printers.JSONPrinter{}, nil
	case format == "yaml":
		return &printers.YAMLPrinter{}, nil
	case name == "jsonpath" && template != "":
		printer, err := printers.NewJSONPathPrinter(template)
		if err == nil {
			printer.AllowMissingKeys(true)
		}
		return printer, err
	}
	return nil, errors.New("must be json, yaml or jsonpath=TEMPLATE")
}

// formatSeconds formats a number of seconds as a human-readable duration.
func formatSeconds(n int64) string {
	return duration.HumanDuration(time.Duration(min(n, 1<<33)) * time.Second)
}

// formatAge formats the time elapsed since a timestamp.
func formatAge(at metav1.Time, now time.Time) string {
	if at.IsZero() {
		return "unknown"
	}
	return duration.HumanDuration(now.Sub(at.Time))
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

var (
	// controlRegexp matches ANSI control sequences, and control characters other than newline and tab.
	controlRegexp   = regexp.MustCompile(`\x1b\[[0-?]*[ -/]*[@-~]|[^\P{Cc}\n\t]`)
	c1ControlRegexp = regexp.MustCompile(`[\x7f-\x9f]`)
)

// writer strips control characters, because much of the output is untrusted text from other users and their pods. It
// records the first error, so that callers do not need to check each write. It is safe for concurrent use.
type writer struct {
	mu  sync.Mutex
	out io.Writer
	err error
}

func (w *writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil && len(p) > 0 {
		_, w.err = io.WriteString(w.out, stripControlCharacters(string(p)))
	}
	return len(p), w.err
}

func (w *writer) printf(format string, args ...any) { fmt.Fprintf(w, format, args...) }

// stripControlCharacters removes control characters. Unlike untrusted.StripControl, it preserves formatting characters such as the
// zero-width joiner, which YAML does not escape, so that printed manifests are not altered.
func stripControlCharacters(text string) string {
	return controlRegexp.ReplaceAllLiteralString(strings.ToValidUTF8(text, "\ufffd"), "")
}

// collapseWhitespace replaces each run of whitespace with one space, so that untrusted text cannot inject lines or table columns.
func collapseWhitespace(text string) string {
	return strings.Join(strings.Fields(untrusted.StripControl(text)), " ")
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

func printReadErrors(out io.Writer, readErrors []string) {
	for _, readErr := range readErrors {
		fmt.Fprintln(out, "Warning: cannot read", readErr)
	}
}
