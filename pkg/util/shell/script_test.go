package shell

import (
	"strings"
	"testing"
)

func TestScript(t *testing.T) {
	for command, want := range map[string]string{
		"ash -c train":                        "train",
		"bash -o errexit -c train name":       "train",
		"/usr/bin/env -i A=b bash -lc train":  "train",
		"env python a.py --run bash -c train": "",
		"mpirun bash -c train":                "",
		"bash train":                          "",
		"":                                    "",
	} {
		if got := Script(strings.Fields(command)); got != want {
			t.Errorf("Got %q for %q, want %q", got, command, want)
		}
	}
}
