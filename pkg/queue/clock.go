package queue

import (
	"sync"
	"time"

	"k8s.io/utils/clock"
)

// forwardClock is a clock that goes on by what the wall clock says or by what has passed for
// the process, whichever is more. What is due at a time of day is due after a suspended
// machine wakes up or its clock is put forward, although timers have stood still; and
// what waits for a second does not wait for an hour when the clock is put back by one.
//
// Timers and tickers are the clock's own. The delaying queue looks at the time at least
// every ten seconds.
type forwardClock struct {
	clock.WithTicker

	mu   sync.Mutex
	seen time.Time // by the clock
	now  time.Time
}

func newForwardClock(of clock.WithTicker) *forwardClock {
	now := of.Now()
	return &forwardClock{WithTicker: of, seen: now, now: now.Round(0)}
}

// Now is a time to be compared with others of this clock only.
func (c *forwardClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.WithTicker.Now()
	wall, process := now.Round(0).Sub(c.seen.Round(0)), now.Sub(c.seen)
	c.now, c.seen = c.now.Add(max(wall, process, 0)), now
	return c.now
}

// Since is the time that has passed by this clock.
func (c *forwardClock) Since(t time.Time) time.Duration { return c.Now().Sub(t) }
