//go:build race

package harness

import (
	"bytes"
	"regexp"
	"runtime"
	"testing"
	"time"
)

// hack/test.sh builds regexp without the race detector. If the detector then misses its allocations,
// it takes them for the garbage of another goroutine, and fails this test.
func TestReusedMemoryIsNoRace(t *testing.T) {
	go func() {
		var garbage []*[2]int
		for i := range 2000 {
			garbage = append(garbage, &[2]int{i, i})
		}
		runtime.KeepAlive(garbage)
		<-t.Context().Done()
	}()
	time.Sleep(100 * time.Millisecond) // Synchronizing with the goroutine would hide the report.
	runtime.GC()

	letter := regexp.MustCompile("a")
	for range 10000 {
		if got := letter.ReplaceAllFunc([]byte("a"), bytes.ToUpper); string(got) != "A" {
			t.Fatalf("got %q, want A", got)
		}
	}
}
