package collector

import (
	"strings"
	"testing"
)

func TestMaskYAMLExpansionLimits(t *testing.T) {
	if got := (masker{}).maskYAML("args: [&a long, *a, *a]"); got != "" {
		t.Errorf("maskYAML() = %q for a document with aliases, want an empty string", got)
	}
	deep := strings.Repeat(`{"a":`, 500) + `{"env":[{"name":"HF_TOKEN","value":"hunter2"}]}` + strings.Repeat("}", 500)
	if got := (masker{}).maskYAML(deep); got == "" || len(got) > 2*len(deep) || strings.Contains(got, "hunter2") {
		t.Errorf("got %d bytes from %d bytes of input, want a masked document of at most twice the size", len(got), len(deep))
	}
}
