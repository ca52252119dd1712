package harness

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"
)

// AttackerDialer returns a dialer with a dedicated loopback source address. It skips the test on platforms other than Linux,
// because only Linux routes all of 127.0.0.0/8 to the loopback interface.
func AttackerDialer(t *testing.T) *net.Dialer {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("requires a second loopback address")
	}
	return &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}, Timeout: Timeout}
}

// FloodHandshakes opens thousands of connections to one of the controller's TLS ports and sends an incomplete 64 KiB
// ClientHello on each. It calls expectServed during and after the flood, and then ExpectBoundedMemory.
func (c *Controller) FloodHandshakes(t *testing.T, address string, expectServed func()) {
	t.Helper()
	dialer := AttackerDialer(t)
	hello := bytes.Repeat(append([]byte{22, 3, 1, 0x3f, 0xf0}, make([]byte, 0x3ff0)...), 4)
	copy(hello[5:], []byte{1, 0, 0xff, 0xff})
	connections, before := ShortOrLong(2000, 4000), c.PeakMemory(t)
	for i := range connections {
		conn, err := dialer.DialContext(t.Context(), "tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(Timeout))
		_, _ = conn.Write(hello) // fails if the server has already closed the connection
		if (i+1)%(connections/4) == 0 {
			expectServed()
		}
	}
	c.ExpectBoundedMemory(t, before)
}

// ExpectBoundedMemory fails the test if PeakMemory has grown by more than 160 MiB. The race detector multiplies
// memory usage, so only a run without it, as in CI, checks the limit.
func (c *Controller) ExpectBoundedMemory(t *testing.T, before int) {
	t.Helper()
	const limit = 160 << 20

	grown := c.PeakMemory(t) - before
	t.Logf("Peak RSS grew by %d MiB from %d MiB", grown>>20, before>>20)
	if grown > limit && !RaceEnabled {
		t.Errorf("peak RSS grew by %d MiB, want at most %d MiB", grown>>20, limit>>20)
	}
}

// PeakMemory returns the peak resident set size of the process, in bytes.
func (c *Controller) PeakMemory(t *testing.T) int {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.Pid()))
	if err != nil {
		t.Fatal(err)
	}
	_, value, _ := strings.Cut(string(status), "VmHWM:")
	var kb int
	if _, err := fmt.Sscan(value, &kb); err != nil {
		t.Fatal(err)
	}
	return kb << 10
}
