package timeline

import (
	"fmt"
	"time"
)

// TimeTicks returns rounded tick values that divide the range from 0 to length into at most the
// given number of intervals.
func TimeTicks(length time.Duration, intervals int) []time.Duration {
	const day = 24 * time.Hour
	minStep := length / time.Duration(intervals)
	step := (minStep/day + 1) * day
	for _, seconds := range []time.Duration{1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200} {
		if seconds*time.Second >= minStep {
			step = seconds * time.Second
			break
		}
	}

	ticks := make([]time.Duration, length/step+1)
	for i := range ticks {
		ticks[i] = time.Duration(i) * step
	}

	return ticks
}

// FormatDuration formats d with its two largest units, as in "45s", "2m 30s", "3h" or "2d 4h".
func FormatDuration(d time.Duration) string {
	s := max(int64(d.Seconds()), 0)
	values := []int64{s / 86400, s / 3600 % 24, s / 60 % 60, s % 60}
	units := "dhms"
	for len(values) > 1 && values[0] == 0 {
		values = values[1:]
		units = units[1:]
	}

	if len(values) > 1 && values[1] > 0 {
		return fmt.Sprintf("%d%c %d%c", values[0], units[0], values[1], units[1])
	}

	return fmt.Sprintf("%d%c", values[0], units[0])
}

// Format formats a time that was spent in the phase. mark precedes it, unless it is the unobserved time itself.
func (p Phase) Format(d time.Duration, mark string) string {
	if p == PhaseUnobserved {
		mark = ""
	}
	return mark + FormatDuration(d)
}
