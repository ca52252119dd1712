package ledger

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

// The bytes are a stored format.
func TestEncoding(t *testing.T) {
	const stored = "\x1a\xc8\x01\x90\x03\xac\x02\x04\x02\x06\x14\x28\x10\x06\x64\x04n1\x0aError"
	want := Ledger{
		Start: 100, End: 200, FrozenUntil: 150, FrozenAttempt: 2, UsesGPUs: true, Uncertain: true, FrozenUncertain: true,
		Intervals: []Interval{{Phase: Stopping, Start: 110, End: 130, GPUs: 8}},
		Failures:  []Failure{{Attempt: 3, Time: 150, Node: "n1", Reason: "Error"}},
	}

	if got := string(want.Encode()); got != stored {
		t.Errorf("got %q, want %q", got, stored)
	}

	var got Ledger
	if err := got.Decode([]byte(stored)); err != nil || !cmp.Equal(want, got) {
		t.Errorf("got %+v and error %v, want %+v", got, err, want)
	}

	const withoutFailures = 13
	for size := range len(stored) {
		if err := got.Decode([]byte(stored[:size])); (err == nil) != (size == withoutFailures) {
			t.Errorf("got error %v for the first %d bytes", err, size)
		}
	}
}
