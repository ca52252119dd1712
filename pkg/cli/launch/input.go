package launch

import (
	"bytes"
	"crypto/rand"
	"io"
)

// Streams connects a command of Enter that has standard input.
type Streams struct {
	// Stdin ends when the command has exited. The caller must close it.
	Stdin  io.ReadCloser
	Stderr io.Writer
	// ExitMarker is the value for EnterOptions.
	ExitMarker string
}

// EndInputAtExit wraps the streams of a command. containerd does not report a command's exit while
// input is waiting to be read. So a process in the container announces the exit on standard error,
// and discards the input that is already on its way.
func EndInputAtExit(stdin io.Reader, stderr io.Writer) Streams {
	reader, writer := io.Pipe()
	go func() {
		_, err := io.Copy(writer, stdin)
		writer.CloseWithError(err)
	}()

	marker := "\x00" + rand.Text() // Text has no NUL, so the filter never delays a prompt.

	return Streams{
		Stdin:      reader,
		Stderr:     &markerFilter{out: stderr, marker: []byte(marker), onMarker: func() { writer.Close() }},
		ExitMarker: marker,
	}
}

// markerFilter removes a marker from a stream. The first byte of the marker must not occur in it again.
type markerFilter struct {
	out      io.Writer
	marker   []byte
	onMarker func()
	// held is the end of the previous write, if it may be the start of the marker.
	held []byte
}

func (f *markerFilter) Write(p []byte) (int, error) {
	data, rest, found := bytes.Cut(append(f.held, p...), f.marker)
	f.held = nil

	if found {
		f.onMarker()
		data = append(data, rest...)
	} else if i := bytes.LastIndexByte(data, f.marker[0]); i >= 0 && bytes.HasPrefix(f.marker, data[i:]) {
		f.held = data[i:]
		data = data[:i]
	}

	_, err := f.out.Write(data)

	return len(p), err
}
