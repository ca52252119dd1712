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
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/printers"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/util/redact"
	"github.com/trainjob/controller/pkg/util/untrusted"
)

// printer prints in the format that the --output flag selects, with kubectl's printers.
type printer struct {
	out   io.Writer
	flags *genericclioptions.PrintFlags
	// delegate is the printer for the selected format. It is set before the command runs.
	delegate printers.ResourcePrinter
	// printedText is true once a view has been printed as text.
	printedText bool
}

// addPrinter adds kubectl's output flags to a command. An invalid format is rejected before the command runs.
func (o *options) addPrinter(cmd *cobra.Command, defaultFormat string) *printer {
	p := &printer{out: o.Out, flags: genericclioptions.NewPrintFlags("").WithDefaultOutput(defaultFormat)}
	p.flags.AddFlags(cmd)
	cmd.PreRunE = func(*cobra.Command, []string) (err error) {
		p.delegate, err = p.flags.ToPrinter()
		return err
	}
	return p
}

// format returns the selected format, or "" for text.
func (p *printer) format() string {
	if !p.flags.OutputFlagSpecified() && *p.flags.TemplatePrinterFlags.TemplateArgument != "" {
		return "go-template"
	}
	return *p.flags.OutputFormat
}

// printChange prints a TrainJob that a command has changed. As text, it prints the name and the operation.
func (p *printer) printChange(job *trainer.TrainJob, operation string) error {
	job.SetGroupVersionKind(trainer.SchemeGroupVersion.WithKind(trainer.TrainJobKind))
	if p.format() == "" {
		return (&printers.NamePrinter{Operation: operation}).PrintObj(job, p.out)
	}
	if !p.flags.JSONYamlPrintFlags.ShowManagedFields {
		job.ManagedFields = nil
	}
	return p.printView(job, nil, job.Name)
}

// printView prints data that describes the named TrainJobs. Without a format, it calls text, and separates consecutive views
// with an empty line.
func (p *printer) printView(data any, text func(io.Writer) error, names ...string) error {
	switch p.format() {
	case "":
		if p.printedText {
			fmt.Fprintln(p.out)
		}
		p.printedText = true
		return text(p.out)
	case "name":
		var errs []error
		for _, name := range names {
			job := &trainer.TrainJob{ObjectMeta: metav1.ObjectMeta{Name: name}}
			job.SetGroupVersionKind(trainer.SchemeGroupVersion.WithKind(trainer.TrainJobKind))
			errs = append(errs, p.delegate.PrintObj(job, p.out))
		}
		return errors.Join(errs...)
	}

	return p.printData(p.out, data)
}

// printObject prints a Kubernetes object in the selected format.
func (p *printer) printObject(out io.Writer, object runtime.Object) error {
	return p.delegate.PrintObj(object, out)
}

// printData prints data in the selected format, which must be a structured one.
func (p *printer) printData(out io.Writer, data any) error {
	raw, err := json.Marshal(data)
	if err != nil {
		return err
	}
	// json.Marshal does not escape C1 control characters. Escape them here so that the output writer does not strip them.
	raw = untrusted.EscapeUnprintable(raw)
	return p.delegate.PrintObj(&runtime.Unknown{Raw: raw, ContentType: runtime.ContentTypeJSON}, out)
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

// controlRegexp matches ANSI control sequences, and control characters other than newline and tab.
var controlRegexp = regexp.MustCompile(`\x1b\[[0-?]*[ -/]*[@-~]|[^\P{Cc}\n\t]`)

// writer strips control characters, because much of the output is untrusted text from other users and their pods. It
// records the first error, so that callers do not need to check each write. It is safe for concurrent use.
type writer struct {
	mu  sync.Mutex
	out io.Writer
	err error
	// showsProgress is true while the cursor is on a line of printProgress. It is nil unless out is a terminal, and shared
	// between the writers of a terminal.
	showsProgress *atomic.Bool
}

// Escape sequences for a line that is redrawn.
const (
	clearLine   = "\x1b[K"
	disableWrap = "\x1b[?7l"
	enableWrap  = "\x1b[?7h"
)

// newWriter returns a Writer that prints each update of a progress bar on a line of its own.
func newWriter(out io.Writer) *writer { return &writer{out: out} }

// newWriters returns the writers for standard output and standard error. They redraw progress bars if isTerminal is true for them.
func newWriters(out, errOut io.Writer, isTerminal func(any) bool) (stdout, stderr *writer) {
	stdout = newWriter(out)
	stderr = newWriter(errOut)

	showsProgress := &atomic.Bool{}
	for _, w := range []*writer{stdout, stderr} {
		if isTerminal(w.out) {
			w.showsProgress = showsProgress
		}
	}

	return stdout, stderr
}

func (w *writer) Write(p []byte) (int, error) {
	text := stripControlCharacters(string(p))
	if w.showsProgress != nil && w.showsProgress.Swap(false) {
		text = clearLine + text
	}

	return len(p), w.writeRaw(text)
}

// printProgress prints a line. On a terminal, the next output replaces it.
func (w *writer) printProgress(line string) error {
	line = stripControlCharacters(line)
	if w.showsProgress == nil {
		return w.writeRaw(line + "\n")
	}

	defer w.showsProgress.Store(true)

	return w.writeRaw(clearLine + disableWrap + line + enableWrap + "\r")
}

func (w *writer) writeRaw(text string) error {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.err == nil && text != "" {
		_, w.err = io.WriteString(w.out, text)
	}

	return w.err
}

// Err returns the first error of a write, or nil.
func (w *writer) Err() error { return w.writeRaw("") }

// unfiltered returns the underlying writer, which does not strip control characters.
func (w *writer) unfiltered() io.Writer { return w.out }

func (w *writer) printf(format string, args ...any) { fmt.Fprintf(w, format, args...) }

// stripControlCharacters removes control characters. Unlike redact.StripControl, it preserves formatting characters such as the
// zero-width joiner, which YAML does not escape, so that printed manifests are not altered.
func stripControlCharacters(text string) string {
	return controlRegexp.ReplaceAllLiteralString(strings.ToValidUTF8(text, "\ufffd"), "")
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

func printReadErrors(out io.Writer, readErrors []string) {
	for _, readErr := range readErrors {
		fmt.Fprintln(out, "Warning: cannot read", readErr)
	}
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
