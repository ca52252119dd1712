package launch

import (
	"crypto/rand"
	"io"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
)

func TestMarkerFilter(t *testing.T) {
	const stream = "a\x00EN\x00\x00ENDb"
	for size := 1; size <= len(stream); size++ {
		var out strings.Builder
		var markers int
		filter := &markerFilter{out: &out, marker: []byte("\x00END"), onMarker: func() { markers++ }}
		for chunk := range slices.Chunk([]byte(stream), size) {
			filter.Write(chunk)
		}

		if want := "a\x00EN\x00b"; out.String() != want || markers != 1 {
			t.Errorf("in writes of %d bytes: got %q and %d markers, want %q and one", size, &out, markers, want)
		}
	}
}

func TestEndInputAtExit(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil || runtime.GOOS != "linux" {
		t.Skip("requires python3 on Linux")
	}

	idle, _ := io.Pipe()
	defer idle.Close()

	for name, tc := range map[string]struct {
		stdin  io.Reader
		script string
		code   int
		stderr string
	}{
		"the input is read":    {stdin: strings.NewReader("data"), script: "cat >&2", stderr: "data"},
		"the input is endless": {stdin: rand.Reader, script: "printf no >&2; exit 3", code: 3, stderr: "no"},
		"the input is idle":    {stdin: idle, script: "kill -9 $$", code: 137},
	} {
		t.Run(name, func(t *testing.T) {
			var stderr strings.Builder
			streams := EndInputAtExit(tc.stdin, &stderr)
			defer streams.Stdin.Close()

			args := Settings{}.Enter([]string{"sh", "-c", tc.script}, EnterOptions{ExitMarker: streams.ExitMarker})
			args[slices.Index(args, CodeDir)] = t.TempDir()
			cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
			cmd.Stdin = streams.Stdin
			cmd.Stderr = streams.Stderr

			if err := cmd.Run(); cmd.ProcessState.ExitCode() != tc.code || stderr.String() != tc.stderr {
				t.Errorf("got error %v and output %q, want exit code %d and %q", err, &stderr, tc.code, tc.stderr)
			}
			if n, _ := streams.Stdin.Read(make([]byte, 1)); n > 0 {
				t.Error("the command has left input unread")
			}
		})
	}
}
