package history

import (
	"slices"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
)

// TestDownsampleRepeatedly adds a report every ten seconds, and downsamples as the store does.
func TestDownsampleRepeatedly(t *testing.T) {
	const day = 24 * time.Hour
	start := time.Unix(0, 0)

	for _, days := range []int{2, 7, 30} {
		var points []ProgressPoint
		for age := time.Duration(0); age < time.Duration(days)*day; age += 10 * time.Second {
			if points = append(points, ProgressPoint{Time: start.Add(age)}); len(points) <= 2*MaxProgressPoints {
				continue
			}

			var kept []ProgressPoint
			for _, i := range sets.List(Downsample(points, MaxProgressPoints)) {
				kept = append(kept, points[i])
			}
			points = kept
		}

		perDay := make([]int, days)
		for _, p := range points {
			perDay[p.Time.Sub(start)/day]++
		}
		if want := MaxProgressPoints / days / 3; slices.Min(perDay) < want {
			t.Errorf("got %v points per day, want at least %d for each", perDay, want)
		}
	}
}
