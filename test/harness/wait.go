package harness

import (
	"testing"
	"time"
)

// Eventually fails the test unless check returns "" within the timeout; what it
// returns is what is still missing.
func Eventually(t *testing.T, timeout time.Duration, check func() string) {
	t.Helper()
	for begin := time.Now(); ; pause(t, begin) {
		missing := check()
		if missing == "" {
			return
		}
		if time.Since(begin) > timeout {
			t.Fatalf("after %v: %s", timeout, missing)
		}
	}
}

// Consistently fails the test if check returns anything but "" within the time.
func Consistently(t *testing.T, during time.Duration, check func() string) {
	t.Helper()
	for begin := time.Now(); time.Since(begin) < during; pause(t, begin) {
		if wrong := check(); wrong != "" {
			t.Fatal(wrong)
		}
	}
}

// pause waits between two checks, the longer the longer they have gone on: dozens of tests
// that wait for timers would otherwise keep the API server busy.
func pause(t *testing.T, begin time.Time) {
	t.Helper()
	select {
	case <-t.Context().Done():
		t.Fatal(t.Context().Err())
	case <-time.After(min(max(time.Since(begin)/5, 50*time.Millisecond), 400*time.Millisecond)):
	}
}
