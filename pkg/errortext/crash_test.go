package errortext

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestOmitOtherThreads(t *testing.T) {
	const (
		start   = "CUDA error: misaligned address\nFatal Python error: Aborted\n\n"
		other   = "Thread 0x01 (most recent call first):\n  File \"queues.py\", line 1 in _feed\n\n"
		crashed = "Current thread 0x02 (most recent call first):\n  File \"data.py\", line 2 in decode\n\n"
		main    = "Thread 0x03 (most recent call first):\n  File \"train.py\", line 3 in main\n\n"
		omitted = "(Other threads are omitted.)\n\n"
	)
	others := strings.Repeat(other, 30)

	for name, tc := range map[string]struct{ log, want string }{
		"native thread":          {log: start + others + main, want: start + omitted + main},
		"Python thread":          {log: start + others + crashed + others + main, want: start + omitted + crashed + omitted + main},
		"two processes":          {log: start + main + start + main, want: start + main + start + main},
		"stacks without a crash": {log: others + main, want: others + main},
	} {
		if diff := cmp.Diff(tc.want, OmitOtherThreads(tc.log)); diff != "" {
			t.Errorf("%s: unexpected log (-want +got):\n%s", name, diff)
		}
	}
}
