package webhook

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/trainjob/controller/pkg/trainjob"
)

// What API servers are sure to pass on to the user: of each warning, and of all.
const (
	maxWarning  = 256
	maxWarnings = 4096
)

// limitWarnings makes single lines of the warnings and leaves out what is too much.
func limitWarnings(warnings []string) []string {
	var kept []string
	total := 0
	for i, warning := range warnings {
		warning = trainjob.ClipRunes(strings.Join(strings.Fields(warning), " "), maxWarning)
		if total += utf8.RuneCountInString(warning); total > maxWarnings-maxWarning {
			return append(kept, fmt.Sprintf("and %d more warnings", len(warnings)-i))
		}
		kept = append(kept, warning)
	}
	return kept
}
