// Package timeutil parses the durations that users type.
package timeutil

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// ParseDuration parses a Go duration or a whole number of days, as in "7d".
func ParseDuration(text string) (time.Duration, error) {
	if number, found := strings.CutSuffix(text, "d"); found {
		if days, err := strconv.ParseInt(number, 10, 32); err == nil {
			text = fmt.Sprintf("%dh", 24*days)
		}
	}

	return time.ParseDuration(text)
}
