package jobset

import "time"

// slowWaitTimeout is how long the controller waits for another component before an event names it.
const slowWaitTimeout = time.Minute

// slowWait tracks a wait for another component. The zero value means that there is none.
type slowWait struct {
	since  time.Time
	warned bool
}

// advance starts or continues the wait. It returns the time until the warning is due, or zero.
// warn is true once for each wait.
func (w *slowWait) advance(now time.Time) (remaining time.Duration, warn bool) {
	if w.since.IsZero() {
		w.since = now
	}
	if remaining := slowWaitTimeout - now.Sub(w.since); remaining > 0 {
		return remaining, false
	}

	warn = !w.warned
	w.warned = true

	return 0, warn
}
