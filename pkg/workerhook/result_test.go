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
			message: headerPrefix + `{"kind": "Exception", "processRank": 5, "time": 7}` + "\nValueError: x\nTraceback\n",
			want:    &Result{Kind: KindException, ProcessRank: new(int32(5)), Time: 7, Message: "ValueError: x\nTraceback"},
		},
		"hang with a field that the controller ignores": {
			message: headerPrefix + `{"kind": "Hang", "processRank": 0, "podRank": 0, "stop": true}` + "\ntext",
			want:    &Result{Kind: KindHang, ProcessRank: new(int32(0)), PodRank: new(int32(0)), Message: "text"},
		},
		"log":                  {message: "ValueError: x"},
		"no prefix":            {message: `{"kind": "Hang"}`},
		"unknown kind":         {message: headerPrefix + `{"kind": "Disruption"}`},
		"truncated header":     {message: headerPrefix + `{"kind": "Hang", "proc`},
		"negative rank":        {message: headerPrefix + `{"kind": "Hang", "processRank": -1}`},
		"negative rank of pod": {message: headerPrefix + `{"kind": "Hang", "podRank": -1}`},
		"rank out of range":    {message: headerPrefix + `{"kind": "Hang", "podRank": 4294967296}`},
		"long header":          {message: headerPrefix + `{"kind": "Hang", "a": "` + strings.Repeat("a", 300) + `"}`},
	} {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, ParseResult(tc.message)); diff != "" {
				t.Errorf("unexpected result (-want +got):\n%s", diff)
			}
		})
	}
}
