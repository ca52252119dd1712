package output

import "strings"

// Relay returns a Writer that starts each line with prefix, and passes it on to w. It hands each
// write to schedule, which can delay it, but must keep the order.
func (w *Writer) Relay(prefix string, schedule func(write func())) *Writer {
	return NewWriter(&relay{target: w, prefix: prefix, schedule: schedule})
}

// relay is the output of a Writer that Relay has returned. That Writer serializes the calls of Write.
type relay struct {
	target   *Writer
	prefix   string
	schedule func(write func())
	// inLine is true if the last write did not end with a newline.
	inLine bool
}

func (r *relay) Write(p []byte) (int, error) {
	var text strings.Builder
	for line := range strings.Lines(string(p)) {
		text.WriteString(TextIf(!r.inLine, r.prefix))
		text.WriteString(line)
		r.inLine = !strings.HasSuffix(line, "\n")
	}

	r.schedule(func() { r.target.Printf("%s", text.String()) })

	return len(p), r.target.Err()
}

func (r *relay) printProgress(line string) error {
	r.schedule(func() { _ = r.target.PrintProgress(r.prefix + line) }) // The target records its error.

	return r.target.Err()
}
