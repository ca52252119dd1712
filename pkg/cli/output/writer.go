package output

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"unicode"
	"unicode/utf8"
)

// controlRegexp matches ANSI control sequences, and control characters other than newline and tab.
var controlRegexp = regexp.MustCompile(`\x1b\[[0-?]*[ -/]*[@-~]|[^\P{Cc}\n\t]`)

// Writer strips control characters, because much of the output is untrusted text from other users
// and their pods. It records the first error, so that callers do not need to check each write. It
// is safe for concurrent use.
type Writer struct {
	mu  sync.Mutex
	out io.Writer
	err error
	// showsProgress is true while the cursor is on a line of PrintProgress. It is nil unless out is
	// a terminal, and shared between the writers of a terminal.
	showsProgress *atomic.Bool
}

// Escape sequences for a line that is redrawn.
const (
	clearLine   = "\x1b[K"
	disableWrap = "\x1b[?7l"
	enableWrap  = "\x1b[?7h"
)

// NewWriter returns a Writer that prints each update of a progress bar on a line of its own.
func NewWriter(out io.Writer) *Writer { return &Writer{out: out} }

// NewWriters returns the writers for standard output and standard error. They redraw progress bars
// if isTerminal is true for them.
func NewWriters(out, errOut io.Writer, isTerminal func(any) bool) (stdout, stderr *Writer) {
	stdout = NewWriter(out)
	stderr = NewWriter(errOut)

	showsProgress := &atomic.Bool{}
	for _, w := range []*Writer{stdout, stderr} {
		if isTerminal(w.out) {
			w.showsProgress = showsProgress
		}
	}

	return stdout, stderr
}

// Write writes p without its control characters. It replaces a line of PrintProgress.
func (w *Writer) Write(p []byte) (int, error) {
	text := StripControlCharacters(string(p))
	if w.showsProgress != nil && w.showsProgress.Swap(false) {
		text = clearLine + text
	}

	return len(p), w.writeRaw(text)
}

// PrintProgress prints a line. On a terminal, the next output replaces it.
func (w *Writer) PrintProgress(line string) error {
	line = StripControlCharacters(line)
	if r, ok := w.out.(*relay); ok {
		return r.printProgress(line)
	}
	if w.showsProgress == nil {
		return w.writeRaw(line + "\n")
	}

	defer w.showsProgress.Store(true)

	return w.writeRaw(clearLine + disableWrap + line + enableWrap + "\r")
}

func (w *Writer) writeRaw(text string) error {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.err == nil && text != "" {
		_, w.err = io.WriteString(w.out, text)
	}

	return w.err
}

// Err returns the first error of a write, or nil.
func (w *Writer) Err() error { return w.writeRaw("") }

// Unfiltered returns the underlying writer, which does not strip control characters.
func (w *Writer) Unfiltered() io.Writer { return w.out }

// Printf is like fmt.Fprintf. Err returns its error.
func (w *Writer) Printf(format string, args ...any) { fmt.Fprintf(w, format, args...) }

// StripControlCharacters removes control characters. Unlike redact.StripControl, it preserves
// formatting characters such as the zero-width joiner, which YAML does not escape, so that printed
// manifests are not altered.
func StripControlCharacters(text string) string {
	// Almost every line of a log has nothing to remove, and the expression is slow.
	isControl := func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\t' }
	if utf8.ValidString(text) && !strings.ContainsFunc(text, isControl) {
		return text
	}

	return controlRegexp.ReplaceAllLiteralString(strings.ToValidUTF8(text, "\ufffd"), "")
}
