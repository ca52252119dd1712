package logtail

import (
	"io"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
)

const maxBytes = 32 << 10

func TestReadEnd(t *testing.T) {
	const traceback = "Traceback (most recent call last):\nKeyError: 'label'\n"

	for name, tc := range map[string]struct{ log, wantEnd string }{
		"short log":        {log: "step 1\n" + traceback, wantEnd: "step 1\n" + traceback},
		"progress bars":    {log: strings.Repeat("\r 42%|████  | 42/100", 100_000) + "\n" + traceback, wantEnd: "42/100\n" + traceback},
		"one long line":    {log: strings.Repeat("█", 1<<20) + "end", wantEnd: strings.Repeat("█", 9000) + "end"},
		"binary data":      {log: strings.Repeat("\x00\xff\x9ba", 1<<16) + "\n" + traceback, wantEnd: "a\n" + traceback},
		"terminal escapes": {log: "\x1b[2J\x1b[31mred\x1b[0m\a\u202e\u009b\n", wantEnd: "red\n"},
		"credentials":      {log: "HF_TO\x1b[1mKEN=hunter2 https://a:hunter2@b\n", wantEnd: "HF_TOKEN=(masked) https://(masked)@b\n"},
		"secret whose name is cut off": {
			log:     "HF_TOKEN=" + strings.Repeat("hunter2", 100) + "\n" + strings.Repeat("\x00", 2*maxBytes+maxSecretBytes-100) + "end",
			wantEnd: "end",
		},
	} {
		t.Run(name, func(t *testing.T) {
			tail, err := readEnd(strings.NewReader(tc.log), &corev1.PodLogOptions{}, maxBytes)
			got := tail.Text
			if err != nil || !strings.HasSuffix(got, tc.wantEnd) {
				t.Errorf("got the end %q and error %v, want %.200q", got[max(len(got)-200, 0):], err, tc.wantEnd)
			}
			if len(got) > maxBytes || !utf8.ValidString(got) {
				t.Errorf("got %d bytes, want at most %d bytes of valid UTF-8", len(got), maxBytes)
			}
			if strings.ContainsAny(got, "\x00\x1b\r") || strings.Contains(got, "hunter2") {
				t.Errorf("got control characters or a secret in %.200q", got)
			}
		})
	}
}

func TestReadEndWithTimestamps(t *testing.T) {
	const log = "cut off\n" +
		"1970-01-01T00:00:01.000000000Z step\n" +
		"1970-01-01T00:00:02.000000000Z \x1b[1mHF_TOKEN=hunter2\r\n" +
		"1970-01-01T00:00:03.000000000Z 1%\r2%\n" +
		"1970-01-01T00:00:04.000000000Z 2026-01-01T00:00:00Z own timestamp\n" +
		"1970-01-01T01:00:05.000000000+01:00 step"
	want := Tail{
		Text: "cut off\nstep\nHF_TOKEN=(masked)\n1%\n2%\n2026-01-01T00:00:00Z own timestamp\nstep",
		PrintTimes: map[string]time.Time{
			"HF_TOKEN=(masked)":                  time.Unix(2, 0),
			"2026-01-01T00:00:00Z own timestamp": time.Unix(4, 0),
			"step":                               time.Unix(5, 0),
		},
	}

	got, err := readEnd(strings.NewReader(log), &corev1.PodLogOptions{Timestamps: true}, maxBytes)
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("got the error %v and this tail (-want +got):\n%s", err, diff)
	}
}

type endlessReader struct{}

func (endlessReader) Read(p []byte) (int, error) { return len(p), nil }

func TestReadEndErrors(t *testing.T) {
	for name, log := range map[string]io.Reader{
		"endless line":      endlessReader{},
		"broken connection": io.MultiReader(strings.NewReader("step 1\n"), iotest.ErrReader(io.ErrUnexpectedEOF)),
		"removed container": strings.NewReader("unable to retrieve container logs for containerd://0123"),
	} {
		t.Run(name, func(t *testing.T) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			got, err := readEnd(log, &corev1.PodLogOptions{Timestamps: true}, maxBytes)
			runtime.ReadMemStats(&after)

			if err == nil {
				t.Errorf("got %.200q, want an error", got.Text)
			}
			if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 2<<20 {
				t.Errorf("allocated %d bytes, want at most 2 MiB", allocated)
			}
		})
	}
}
