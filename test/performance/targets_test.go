package main

import (
	"strings"
	"testing"
)

func TestCheckTargets(t *testing.T) {
	for name, tc := range map[string]struct {
		scenario, metric string
		values           map[string]float64
		want             string // first word of the output
	}{
		"value below maximum":       {scenario: "pods", metric: residentMemory, values: map[string]float64{currentName: 499}, want: "ok"},
		"value above maximum":       {scenario: "pods", metric: idleRequests, values: map[string]float64{currentName: 1}, want: "MISSED"},
		"previous build is ignored": {scenario: "pods", metric: idleRequests, values: map[string]float64{previousName: 9, currentName: 0}, want: "ok"},
		"metric without a target":   {scenario: "scale", metric: residentMemory, values: map[string]float64{currentName: 900}},
		"ratio above minimum":       {scenario: "life", metric: lifeRate, values: map[string]float64{"other": 100, currentName: 91}, want: "ok"},
		"ratio to the faster peer":  {scenario: "life", metric: lifeRate, values: map[string]float64{"a": 50, "b": 100, currentName: 89}, want: "MISSED"},
		"no peer":                   {scenario: "life", metric: lifeRate, values: map[string]float64{previousName: 9, currentName: 1}},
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
				t.Errorf("checkTargets() printed %q and returned %v, want result %q", out.String(), err, tc.want)
			}
		})
	}
}
