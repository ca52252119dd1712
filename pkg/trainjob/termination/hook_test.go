package termination

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseHookResult(t *testing.T) {
	for name, tc := range map[string]struct {
		message string
		want    *HookResult
	}{
		"exception": {
			message: hookPrefix + `{"kind": "Exception", "rank": 5, "time": 7}` + "\nValueError: x\nTraceback\n",
			want:    &HookResult{Kind: KindException, Rank: new(int32(5)), Time: 7, Message: "ValueError: x\nTraceback"},
		},
		"hang with a field that the controller ignores": {
			message: hookPrefix + `{"kind": "Hang", "rank": 0, "podIndex": 0, "stop": true}` + "\ntext",
			want:    &HookResult{Kind: KindHang, Rank: new(int32(0)), PodIndex: new(int32(0)), Message: "text"},
		},
		"log":                  {message: "ValueError: x"},
		"no prefix":            {message: `{"kind": "Hang"}`},
		"unknown kind":         {message: hookPrefix + `{"kind": "Disruption"}`},
		"truncated header":     {message: hookPrefix + `{"kind": "Hang", "proc`},
		"negative rank":        {message: hookPrefix + `{"kind": "Hang", "rank": -1}`},
		"negative rank of pod": {message: hookPrefix + `{"kind": "Hang", "podIndex": -1}`},
		"rank out of range":    {message: hookPrefix + `{"kind": "Hang", "podIndex": 4294967296}`},
		"long header":          {message: hookPrefix + `{"kind": "Hang", "a": "` + strings.Repeat("a", 300) + `"}`},
	} {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, ParseHookResult(tc.message)); diff != "" {
				t.Errorf("unexpected result (-want +got):\n%s", diff)
			}
		})
	}
}
