package docscheck

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// exampleOrCodePattern matches a link to a Python example, or a block of Python code.
var exampleOrCodePattern = regexp.MustCompile("(?s)(artifacts/examples/[\\w/]+\\.py)\\)|```python\n(.*?)```")

// TestCheckpointGuide verifies that each block of Python code is from the example that the guide has last linked to.
func TestCheckpointGuide(t *testing.T) {
	guide := readPage(t, filepath.Join(root, "docs", "tasks", "checkpoints.md"))

	var example string
	var blocks int
	for _, match := range exampleOrCodePattern.FindAllStringSubmatch(guide, -1) {
		if link := match[1]; link != "" {
			example = link
			continue
		}

		blocks++
		if code := match[2]; !containsParagraphs(readPage(t, filepath.Join(root, example)), code) {
			t.Errorf("%s does not contain this code of the guide, followed by an empty line:\n%s", example, code)
		}
	}

	if blocks == 0 {
		t.Error("found no Python code in the guide")
	}
}

// containsParagraphs reports whether source contains code at some indentation. An empty line must follow, so that a
// statement that is added to the end of a function also counts as a difference.
func containsParagraphs(source, code string) bool {
	nonEmptyLine := regexp.MustCompile(`(?m)^.+$`)
	for depth := range 4 {
		indented := nonEmptyLine.ReplaceAllString(code, strings.Repeat("    ", depth)+"$0")
		if strings.Contains(source, "\n"+indented+"\n") {
			return true
		}
	}

	return false
}
