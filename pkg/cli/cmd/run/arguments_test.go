package run

import (
	"slices"
	"strings"
	"testing"
)

func TestExtractCredentials(t *testing.T) {
	for _, tc := range []struct {
		command []string
		want    string
	}{
		{command: []string{"train", "--stop_token", "END", "$(A)"}, want: "train --stop_token END $$(A)"},
		{command: []string{"train", "--hub_token", "a $(B)$$", "--db-password=k7&'V"}, want: "train --hub_token $(1) --db-password=$(2)"},
		{command: []string{"train", "--db=$A+postgres://me:p@ss@db/$B"}, want: "train --db=$$A+postgres://$(1)@db/$$B"},
		{command: []string{"sh", "-c", `HF_TOKEN=a train --password "b c" $C`}, want: `sh -c HF_TOKEN=$(1) train --password "$(2)" $$C`},
		{command: []string{"sh", "-c", `t --password=k7'&'V --token 'a'"b"; ls`}, want: `sh -c t --password=$(1) --token $(2); ls`},
		{command: []string{"sh", "-c", "train --auth me:hf_" + strings.Repeat("aB3", 12)}, want: "sh -c train --auth $(1)"},
		{command: []string{"sh", "-c", "SLACK_SECRET=https://hooks.slack.com/services/T0/B0/x train"}, want: "sh -c SLACK_SECRET=$(1) train"},
		{command: []string{"sh", "-c", `a --token 'b' (masked) --token 'b'`}, want: `sh -c a --token '$(1)' (masked) --token '$(2)'`},
	} {
		hidden := extractCredentials(tc.command)
		if got := strings.ReplaceAll(strings.Join(hidden.escaped, " "), argumentEnvPrefix, ""); got != tc.want {
			t.Errorf("%q: got %s, want %s", tc.command, got, tc.want)
		}

		expansions := []string{"$$", "$"}
		for _, env := range hidden.values {
			expansions = append(expansions, "$("+env.Name+")", env.Value)
		}

		var received []string
		for _, arg := range hidden.escaped {
			received = append(received, strings.NewReplacer(expansions...).Replace(arg))
		}
		if !slices.Equal(received, tc.command) {
			t.Errorf("the program receives %q, want %q", received, tc.command)
		}
	}
}

func TestQuoteMasked(t *testing.T) {
	for want, args := range map[string][]string{
		"t.py --token (masked) --password=(masked) 'a b'": {"t.py", "--token", "a'b", "--password=k7&V q", "a b"},
		"'HF_TOKEN=(masked) python t.py'":                 {"HF_TOKEN=abc python t.py"},
		"t.py '(masked)'":                                 {"t.py", "(masked)"},
	} {
		if got := quoteMasked(args); got != want {
			t.Errorf("quoteMasked(%q) = %s, want %s", args, got, want)
		}
	}
}
