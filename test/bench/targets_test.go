package main

import (
	"strings"
	"testing"
)

func TestCheckTargets(t *testing.T) {
	const deletion = deadlineToDeletion + " p99"
	for name, tc := range map[string]struct {
		scenario, metric string
		values           map[string]float64
		want             string // first word of the output
	}{
		"a maximum is met":          {scenario: "pods", metric: residentMemory, values: map[string]float64{currentName: 499}, want: "ok"},
		"a maximum is missed":       {scenario: "pods", metric: idleRequests, values: map[string]float64{currentName: 1}, want: "MISSED"},
		"previous build is ignored": {scenario: "pods", metric: idleRequests, values: map[string]float64{previousName: 9, currentName: 0}, want: "ok"},
		"another scenario's metric": {scenario: "scale", metric: residentMemory, values: map[string]float64{currentName: 900}},
		"a minimum ratio is met":    {scenario: "burst", metric: "rate", values: map[string]float64{previousName: 100, currentName: 91}, want: "ok"},
		"a minimum ratio is missed": {scenario: "burst", metric: "rate", values: map[string]float64{previousName: 100, currentName: 89}, want: "MISSED"},
		"a maximum ratio is met":    {scenario: "timers", metric: deletion, values: map[string]float64{previousName: 14, currentName: 7}, want: "ok"},
		"a maximum ratio is missed": {scenario: "timers", metric: deletion, values: map[string]float64{previousName: 14, currentName: 8}, want: "MISSED"},
		"no previous build":         {scenario: "timers", metric: deletion, values: map[string]float64{currentName: 8}},
	} {
		t.Run(name, func(t *testing.T) {
			r := &results{}
			for subjectName, value := range tc.values {
				r.recorder(tc.scenario, subjectName, 10).add(tc.metric, "", value)
			}
			var out strings.Builder
			err := r.checkTargets(&out)
			got, _, _ := strings.Cut(strings.TrimSpace(out.String()), " ")
			if got != tc.want || (err != nil) != (tc.want == "MISSED") {
				t.Errorf("got %q and error %v, want %q", out.String(), err, tc.want)
			}
		})
	}
}
