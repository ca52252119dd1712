package docscheck

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var modelLimitPattern = regexp.MustCompile(`"limit: (.+)"`)

// TestModelLimitsAreDocumented verifies that users can look up each outcome that the model accepts.
func TestModelLimitsAreDocumented(t *testing.T) {
	page := readPage(t, filepath.Join(root, "docs", "reference", "recovery.md"))
	limits := modelLimitPattern.FindAllStringSubmatch(readPage(t, filepath.Join(root, "test", "model", "limits.go")), -1)
	if len(limits) == 0 {
		t.Fatal("found no limits in the model")
	}

	for _, limit := range limits {
		isRow := strings.Contains(page, "\n| "+limit[1]+" |")
		isItem := strings.Contains(page, "\n- **"+limit[1])
		if !isRow && !isItem {
			t.Errorf("recovery.md has no row or item that starts with %q", limit[1])
		}
	}
}
