package collect

import (
	"strings"
	"testing"
)

func TestNoSnapshotIsExpandedToBeMasked(t *testing.T) {
	if kept := maskedYAML("args: [&a long, *a, *a]"); kept != "" {
		t.Errorf("a document with aliases was read: %s", kept)
	}
	deep := strings.Repeat(`{"a":`, 500) + `{"env":[{"name":"HF_TOKEN","value":"hunter2"}]}` + strings.Repeat("}", 500)
	if kept := maskedYAML(deep); kept == "" || len(kept) > 2*len(deep) || strings.Contains(kept, "hunter2") {
		t.Errorf("of %d bytes %d are kept, or the secret is", len(deep), len(kept))
	}
}
