package textutil

import (
	"strings"
	"testing"
)

func TestTruncation(t *testing.T) {
	long := "a" + strings.Repeat("ä", 500) + "z"
	for name, tc := range map[string]struct{ got, want string }{
		"Truncate at the limit":       {Truncate("äää", 6), "äää"},
		"Truncate":                    {Truncate("ääää", 6), "ä..."},
		"TruncateValue":               {TruncateValue("ääää", 6), "ä…"},
		"TruncateRunes at the limit":  {TruncateRunes("äöü", 3), "äöü"},
		"TruncateRunes":               {TruncateRunes("äöüß", 3), "äö…"},
		"FirstLine":                   {FirstLine("\n one\ntwo"), "one"},
		"TruncateMiddle at the limit": {TruncateMiddle(strings.Repeat("x", 800)), strings.Repeat("x", 800)},
		"TruncateMiddle":              {TruncateMiddle(long), "a" + strings.Repeat("ä", 99) + " [...] " + strings.Repeat("ä", 299) + "z"},
	} {
		if tc.got != tc.want {
			t.Errorf("%s = %q, want %q", name, tc.got, tc.want)
		}
	}
}
