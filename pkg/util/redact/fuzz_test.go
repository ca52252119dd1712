package redact

import (
	"strings"
	"testing"
)

func FuzzSanitize(f *testing.F) {
	f.Add("HF_TOKEN=abc python train.py --password 'x y'")
	f.Add(`train(**{'hf_token': 'abc', "secret": """a"""}) os.environ["KEY"] = \"`)
	f.Add("\x1b[33mtoken\x1b[0m: Bearer abcdefghijklmnopq https://me:pw@host/?sig=1")
	f.Add("-----BEGIN RSA PRIVATE KEY-----\nabc")

	// A token in a well-known format is masked whatever surrounds it.
	token := "hf_" + strings.Repeat("Zq7", 12)

	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "Zq7") {
			t.Skip()
		}

		got := Sanitize(text + "\n\n" + token + "\n" + text)
		if strings.Contains(got, token) || strings.ContainsAny(got, "\x1b\x00\r") {
			t.Errorf("Got %q, want no token and no control characters", got)
		}
	})
}
