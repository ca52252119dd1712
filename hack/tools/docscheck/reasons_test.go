package docscheck

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// reasonConstantPattern matches the API's constants for status.reason, status.lastFailure.reason and status.training.stall.reason.
var reasonConstantPattern = regexp.MustCompile(`(?m)^\t(?:Reason|Failure|Stall)\w+ (?:\w+ )?= "(\w+)"`)

func TestStatusReasonsAreDocumented(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs", "troubleshooting", "status-reasons.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"conditions.go", "recovery_types.go"} {
		source, err := os.ReadFile(filepath.Join(root, "apis", "trainer", "v1alpha1", name))
		reasons := reasonConstantPattern.FindAllStringSubmatch(string(source), -1)
		if len(reasons) == 0 {
			t.Fatalf("failed to find any reason constants in %s (read error: %v)", name, err)
		}
		for _, reason := range reasons {
			if !strings.Contains(string(page), "`"+reason[1]+"`") {
				t.Errorf("status-reasons.md does not list %s", reason[1])
			}
		}
	}
}
