package cp

import "testing"

func TestSplitSource(t *testing.T) {
	for source, want := range map[string][2]string{
		"gpt:out":             {"gpt", "out"},
		"trainjob/gpt:out":    {"trainjob/gpt", "out"},
		"gpt:out/09:30":       {"gpt", "out/09:30"},
		":ckpt:1":             {"", "ckpt:1"},
		"out":                 {"", "out"},
		"out/09:30:00":        {"", "out/09:30:00"},
		"outputs/run:1":       {"", "outputs/run:1"},
		"./ckpt:1":            {"", "./ckpt:1"},
		"2027-01-05T09:30.pt": {"", "2027-01-05T09:30.pt"},
	} {
		if name, file := splitSource(source); [2]string{name, file} != want {
			t.Errorf("splitSource(%q) = %q, %q, want %q", source, name, file, want)
		}
	}
}
