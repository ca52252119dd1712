package workerhook

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseResult(t *testing.T) {
	for name, tc := range map[string]struct {
		message string
		want    *Result
	}{
		"exception": {
			message: headerPrefix + `{"kind": "Exception", "rank": 5, "time": 7}` + "\nValueError: x\nTraceback\n",
			want:    &Result{Kind: KindException, Rank: new(int32(5)), Time: 7, Message: "ValueError: x\nTraceback"},
		},
		"hang with a field that the controller ignores": {
			message: headerPrefix + `{"kind": "Hang", "rank": 0, "podIndex": 0, "stop": true}` + "\ntext",
			want:    &Result{Kind: KindHang, Rank: new(int32(0)), PodIndex: new(int32(0)), Message: "text"},
		},
		"log":                  {message: "ValueError: x"},
		"no prefix":            {message: `{"kind": "Hang"}`},
		"unknown kind":         {message: headerPrefix + `{"kind": "Disruption"}`},
		"truncated header":     {message: headerPrefix + `{"kind": "Hang", "proc`},
		"negative rank":        {message: headerPrefix + `{"kind": "Hang", "rank": -1}`},
		"negative rank of pod": {message: headerPrefix + `{"kind": "Hang", "podIndex": -1}`},
		"rank out of range":    {message: headerPrefix + `{"kind": "Hang", "podIndex": 4294967296}`},
		"long header":          {message: headerPrefix + `{"kind": "Hang", "a": "` + strings.Repeat("a", 300) + `"}`},
	} {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, ParseResult(tc.message)); diff != "" {
				t.Errorf("unexpected result (-want +got):\n%s", diff)
			}
		})
	}
}
