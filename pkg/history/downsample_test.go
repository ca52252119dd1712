package history

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
)

// TestDownsampleRepeatedly adds a report every ten seconds for seven days, and downsamples as the store does.
func TestDownsampleRepeatedly(t *testing.T) {
	const (
		day  = 24 * time.Hour
		days = 7
	)
	start := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)

	for name, tc := range map[string]struct {
		first []ProgressPoint
		// suspension is the time without reports after the third day.
		suspension time.Duration
	}{
		"without interruption":  {},
		"one report dated 1970": {first: []ProgressPoint{{Time: time.Unix(0, 0)}}},
		"a long suspension":     {suspension: 100 * day},
	} {
		t.Run(name, func(t *testing.T) {
			startOfDay := func(i int) time.Time {
				if i >= 3 {
					return start.Add(time.Duration(i)*day + tc.suspension)
				}
				return start.Add(time.Duration(i) * day)
			}

			points := tc.first
			for i := range days {
				for age := time.Duration(0); age < day; age += 10 * time.Second {
					points = append(points, ProgressPoint{Time: startOfDay(i).Add(age)})
					if len(points) > 2*MaxProgressPoints {
						points = downsampled(points, MaxProgressPoints)
					}
				}
			}

			perDay := make([]int, days)
			for i := range perDay {
				for _, p := range points {
					if age := p.Time.Sub(startOfDay(i)); age >= 0 && age < day {
						perDay[i]++
					}
				}
			}
			t.Logf("points per day: %v", perDay)
			if want := MaxProgressPoints / days * 2 / 3; slices.Min(perDay) < want {
				t.Errorf("got %v points per day, want at least %d for each", perDay, want)
			}
		})
	}
}

func TestDownsampleKeepsEndsAndExtremes(t *testing.T) {
	var points []ProgressPoint
	for i, loss := range []string{"3", "3", "9", "3", "NaN", "text", "3", "1", "3", "3", "3", "3"} {
		points = append(points, ProgressPoint{Time: time.Unix(int64(i), 0), Metrics: map[string]string{"loss": loss}})
	}

	for limit, want := range map[int][]int{0: {0, 11}, 4: {0, 2, 7, 11}} {
		if got := sets.List(Downsample(points, limit)); !slices.Equal(got, want) {
			t.Errorf("got indexes %v with a limit of %d, want %v", got, limit, want)
		}
	}
}

func downsampled(points []ProgressPoint, limit int) []ProgressPoint {
	var kept []ProgressPoint
	for _, i := range sets.List(Downsample(points, limit)) {
		kept = append(kept, points[i])
	}

	return kept
}

func TestDownsampleKeepsEachMetric(t *testing.T) {
	for name, tc := range map[string]struct {
		// period is the number of reports for each evaluation.
		period   int
		min, max int
	}{
		"all 11 evaluations":      {period: 100, min: 11, max: 11},
		"two alternating metrics": {period: 2, min: 200, max: 300},
	} {
		t.Run(name, func(t *testing.T) {
			points := make([]ProgressPoint, 1100)
			for i := range points {
				points[i] = ProgressPoint{Time: time.Unix(int64(10*i), 0), Metrics: map[string]string{"loss": "1"}}
				if i%tc.period == 1 {
					points[i].Metrics = map[string]string{"eval_loss": fmt.Sprint(i)}
				}
			}

			kept := downsampled(points, MaxProgressPoints)
			evaluations := slices.DeleteFunc(slices.Clone(kept), func(p ProgressPoint) bool { return p.Metrics["eval_loss"] == "" })
			if n := len(evaluations); n < tc.min || n > tc.max || len(kept) != MaxProgressPoints {
				t.Errorf("got %d evaluations in %d points, want %d to %d in %d", n, len(kept), tc.min, tc.max, MaxProgressPoints)
			}
		})
	}
}
