package logtail

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/trainjob/controller/pkg/util/redact"
)

const (
	// maxStreamBytes limits the response. By default, the kubelet rotates a log at 10 MiB.
	maxStreamBytes = 64 << 20
	// maxSecretBytes is the length of the longest secret that is expected within a line.
	maxSecretBytes = 4 << 10
)

// ErrUnavailable means that reading the log again cannot succeed.
var ErrUnavailable = errors.New("the log is not available")

// kubeletErrorRegexp matches the errors that the kubelet sends with status 200 if the container has
// been removed.
var kubeletErrorRegexp = regexp.MustCompile(
	`^(unable to retrieve container logs for|failed to try resolving symlinks in path|failed to open log file) .*$`)

// Tail is the end of a log.
type Tail struct {
	// Text has no timestamps.
	Text string
	// PrintTimes maps a line of Text to the last time at which it was printed, by the node's clock.
	// It is empty unless timestamps were requested. It omits the updates of a progress bar, which
	// share the timestamp of the first one.
	PrintTimes map[string]time.Time
}

// Read returns at most the last maxBytes of a container's log, as valid UTF-8 without control
// characters and with credentials masked. It returns an error, rather than the middle of the log,
// if it does not reach the end.
//
// Set options.TailLines to reduce the transfer. options.LimitBytes would select the beginning of those lines.
func Read(ctx context.Context, pods corev1client.PodInterface, pod string, options *corev1.PodLogOptions, maxBytes int) (Tail, error) {
	stream, err := pods.GetLogs(pod, options).Stream(ctx)
	if err != nil {
		return Tail{}, err
	}
	defer stream.Close()

	return readEnd(stream, options, maxBytes)
}

func readEnd(log io.Reader, options *corev1.PodLogOptions, maxBytes int) (Tail, error) {
	// Keep more than is returned, because a secret is recognized by the text that precedes it.
	end := &window{size: 2*maxBytes + maxSecretBytes}

	total, err := io.Copy(end, io.LimitReader(log, maxStreamBytes))
	if err != nil {
		return Tail{}, fmt.Errorf("failed to read the log: %w", err)
	}
	if total == maxStreamBytes {
		return Tail{}, fmt.Errorf("%w: its last lines exceed %d MiB", ErrUnavailable, maxStreamBytes>>20)
	}

	text := string(end.bytes())
	var printTimes map[string]time.Time
	if options.Timestamps {
		text, printTimes = cutTimestamps(text)
	}

	text = sanitize(text)
	if kubeletErrorRegexp.MatchString(text) {
		return Tail{}, fmt.Errorf("%w: the container has been removed", ErrUnavailable)
	}

	if total > int64(end.size) || len(text) > maxBytes {
		text = skipPartialLine(text[max(len(text)-maxBytes, 0):])
	}

	return Tail{Text: strings.Clone(strings.ToValidUTF8(text, "")), PrintTimes: printTimes}, nil
}

func sanitize(text string) string {
	return redact.SanitizeLog(strings.ToValidUTF8(text, "\ufffd"))
}

// cutTimestamps removes the timestamp that the kubelet puts before each line, and returns the times
// of the sanitized lines.
func cutTimestamps(log string) (string, map[string]time.Time) {
	var text strings.Builder
	printTimes := map[string]time.Time{}

	for line := range strings.Lines(log) {
		timestamp, content, _ := strings.Cut(line, " ")
		printed, err := time.Parse(time.RFC3339Nano, timestamp)
		if err != nil {
			text.WriteString(line) // The start of the line is cut off, or it is an error of the kubelet.
			continue
		}

		text.WriteString(content)
		if shown := strings.TrimSuffix(sanitize(content), "\n"); !strings.Contains(shown, "\n") {
			printTimes[shown] = printed
		}
	}

	return text.String(), printTimes
}

// Shorten returns at most the last maxBytes of the text of a Tail.
func Shorten(log string, maxBytes int) string {
	if len(log) <= maxBytes {
		return log
	}

	return strings.ToValidUTF8(skipPartialLine(log[len(log)-maxBytes:]), "")
}

// skipPartialLine removes the first line or, if that is very long, enough of it to remove the rest
// of a secret.
func skipPartialLine(text string) string {
	limit := min(len(text), maxSecretBytes)
	if i := strings.IndexByte(text[:limit], '\n'); i >= 0 {
		return text[i+1:]
	}

	return text[limit:]
}

// window is a writer that retains the last size bytes.
type window struct {
	size int
	data []byte
}

func (w *window) Write(p []byte) (int, error) {
	if len(w.data) >= 2*w.size {
		w.data = append(w.data[:0], w.bytes()...)
	}
	w.data = append(w.data, p...)

	return len(p), nil
}

func (w *window) bytes() []byte { return w.data[max(len(w.data)-w.size, 0):] }
