package errortext

import (
	_ "embed"
	"regexp"
	"strings"
)

// PatternsFile is the name under which the worker hook reads Patterns.
const PatternsFile = "error_patterns.txt"

// Patterns is the table of the patterns that classify error text.
//
//go:embed error_patterns.txt
var Patterns string

var (
	peerErrorRegexp     = compileKind("peer")
	hardwareErrorRegexp = compileKind("hardware")
	numberRegexp        = compileKind("number")
)

// compileKind returns a regular expression that matches any of the Patterns of one kind.
func compileKind(kind string) *regexp.Regexp {
	var alternatives []string
	for line := range strings.Lines(Patterns) {
		if pattern, found := strings.CutPrefix(line, kind+" "); found {
			alternatives = append(alternatives, strings.TrimSpace(pattern))
		}
	}

	return regexp.MustCompile(strings.Join(alternatives, "|"))
}

// IsPeerError reports whether text has an error that another process caused by exiting or not
// responding. Ranks often exit within the same second, so exit times alone do not identify the rank
// that failed first.
func IsPeerError(text string) bool { return peerErrorRegexp.MatchString(text) }

// IsHardwareError reports whether text has an error that shows a fault in a node's hardware.
func IsHardwareError(text string) bool { return hardwareErrorRegexp.MatchString(text) }

// IsSameError reports whether two summaries have the same error at the same line. It ignores the
// other numbers, because sizes, indexes and devices differ between ranks.
func IsSameError(summary, other string) bool {
	return numberRegexp.ReplaceAllString(summary, "$1") == numberRegexp.ReplaceAllString(other, "$1")
}
