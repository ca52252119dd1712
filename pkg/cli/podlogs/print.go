package podlogs

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/output"
)

// maxLineBytes is the length at which a log line is split.
const maxLineBytes = 64 << 10

// cursorUp is the escape sequence with which tqdm returns to a progress bar that has a position.
const cursorUp = "\x1b[A"

// logPrinter prints the log of one container. It can continue with another response, without
// repeating or omitting a line.
type logPrinter struct {
	out    *output.Writer
	prefix string
	// printed is the end of what has been printed.
	printed logPosition
}

// logPosition is a position in a log. Several lines can have the same time, and one line can hold
// many updates of a progress bar.
type logPosition struct {
	time time.Time
	// bytes counts from the first line with that time.
	bytes int
}

func (p logPosition) after(other logPosition) bool {
	if p.time.Equal(other.time) {
		return p.bytes > other.bytes
	}

	return p.time.After(other.time)
}

func (p *logPrinter) hasPrinted() bool { return !p.printed.time.IsZero() }

// printLog prints the part of a container's log that the printer has not printed yet.
func printLog(ctx context.Context, c *cluster.Client, pod string, options corev1.PodLogOptions, printer *logPrinter) error {
	if printer.hasPrinted() {
		options.SinceTime = &metav1.Time{Time: printer.printed.time}
		options.SinceSeconds = nil
		options.TailLines = nil
	}

	response, err := openLog(ctx, c, pod, options)
	if err != nil {
		return err
	}
	defer response.Close()

	return printer.print(response)
}

// openLog requests a log in the format that logPrinter reads.
func openLog(ctx context.Context, c *cluster.Client, pod string, options corev1.PodLogOptions) (io.ReadCloser, error) {
	options.Timestamps = true

	return c.Core.Pods(c.Namespace).GetLogs(pod, &options).Stream(ctx)
}

// print prints a response whose lines start with timestamps. It uses one write per line, so that
// logs can be interleaved.
func (p *logPrinter) print(response io.Reader) error {
	atLineStart := true

	var position logPosition
	return forEachSegment(response, func(segment string) error {
		if atLineStart {
			stamp, text, _ := strings.Cut(segment, " ")
			if at, err := time.Parse(time.RFC3339Nano, stamp); err == nil {
				segment = text
				if at.After(position.time) { // Standard output and standard error can be slightly out of order.
					position = logPosition{time: at}
				}
			}
		}

		atLineStart = strings.HasSuffix(segment, "\n")
		position.bytes += len(segment)
		if !position.after(p.printed) {
			return nil
		}

		p.printed = position
		return p.printSegment(segment)
	})
}

// PrintFile prints a log without timestamps, as that of the pod with an index.
func (l *Selection) PrintFile(index int, log io.Reader) error {
	printer := &logPrinter{out: l.Out, prefix: fmt.Sprintf("[pod %d] ", index)}

	return forEachSegment(log, printer.printSegment)
}

// forEachSegment calls use with each result of readSegment, until the log ends or an error occurs.
func forEachSegment(log io.Reader, use func(segment string) error) error {
	reader := bufio.NewReader(log)
	for {
		segment, err := readSegment(reader)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}

		if err := use(segment); err != nil {
			return err
		}
	}
}

func (p *logPrinter) printSegment(segment string) error {
	text := strings.TrimRight(segment, "\r\n")
	isUpdate := strings.HasSuffix(segment, "\r") || strings.HasSuffix(text, cursorUp)
	if !isUpdate {
		_, err := io.WriteString(p.out, p.prefix+text+"\n")
		return err
	}

	if strings.TrimSpace(output.StripControlCharacters(text)) == "" {
		return nil
	}

	return p.out.PrintProgress(p.prefix + text)
}

// readSegment reads through the next newline or carriage return, or up to maxLineBytes. It drops a
// segment that an error interrupts, because the next response has all of it.
func readSegment(reader *bufio.Reader) (string, error) {
	var segment strings.Builder
	for segment.Len() < maxLineBytes {
		b, err := reader.ReadByte()
		if errors.Is(err, io.EOF) && segment.Len() > 0 {
			break
		}
		if err != nil {
			return "", err
		}

		segment.WriteByte(b)
		if b == '\n' {
			break
		}

		if b == '\r' {
			next, _ := reader.Peek(min(reader.Buffered(), 1)) // This neither blocks nor fails.
			if string(next) != "\n" {
				break
			}
		}
	}

	return segment.String(), nil
}
