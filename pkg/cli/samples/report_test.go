package samples

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestGroups(t *testing.T) {
	const stopped = -1
	for name, tc := range map[string]struct {
		size int
		// waiting is the share of the time that a rank waits, unless it is among the exceptions.
		waiting    float64
		exceptions map[int]float64
		want       string
	}{
		"even":                    {size: 512, waiting: 0.4, want: "0-511"},
		"30% slower":              {size: 512, waiting: 0.24, exceptions: map[int]float64{5: 0.01}, want: "5 (n0); 0-4,6-511"},
		"one of two is slower":    {size: 2, waiting: 0.24, exceptions: map[int]float64{1: 0.01}, want: "1 (n0); 0 (n0)"},
		"two hang, one is silent": {size: 16, waiting: 1, exceptions: map[int]float64{8: 0, 9: 0, 15: stopped}, want: "15 (n1); 8-9 (n1); 0-7,10-14"},
	} {
		t.Run(name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, 2))

			var workers []Worker
			for rank := range tc.size {
				waiting, found := tc.exceptions[rank]
				if !found {
					waiting = tc.waiting
				}

				worker := Worker{Rank: rank, Node: fmt.Sprint("n", rank/8), Samples: drawSamples(random, waiting)}
				if waiting == stopped {
					worker.Problem = "stopped"
				}

				workers = append(workers, worker)
			}

			var labels []string
			for _, group := range NewReport(workers).Groups {
				labels = append(labels, group.Label())
			}

			if got := strings.Join(labels, "; "); got != tc.want {
				t.Errorf("got groups %q, want %q", got, tc.want)
			}
		})
	}
}

// drawSamples returns as many samples as the default duration yields.
func drawSamples(random *rand.Rand, waiting float64) []Sample {
	wait := Sample{Position: Position{Location: "train.py:2", Activity: "in backward"}}
	work := Sample{Position: Position{Location: "train.py:1"}}
	for range 400 {
		if random.Float64() < waiting {
			wait.Count++
		} else {
			work.Count++
		}
	}

	return []Sample{wait, work}
}
