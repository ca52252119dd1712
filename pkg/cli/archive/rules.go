package archive

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/git-pkgs/gitignore"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	"golang.org/x/text/unicode/norm"
)

const maxIgnoreFileBytes = 10 << 20

// carriageReturnRegexp matches a line ending that git does not recognize. It does not match Icon\r\r or
// Icon[\r], which are common patterns for a file that macOS creates.
var carriageReturnRegexp = regexp.MustCompile(`\r[^]\r]`)

// decodeRules returns the content of an ignore file in UTF-8. A pattern that cannot be decoded is an
// error, because it would exclude nothing, and can name a secret.
func decodeRules(file string, content []byte) (string, error) {
	decoded, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), content)
	if err != nil {
		return "", fmt.Errorf("failed to decode %s (%w): save it as UTF-8", file, err)
	}

	// A line of UTF-8 at the end of UTF-16 decodes to other letters, together with its line ending.
	if newline := []byte("\n"); bytes.HasSuffix(content, newline) && !bytes.HasSuffix(decoded, newline) {
		return "", fmt.Errorf("the last line of %s is not in UTF-16, like the others: save the file as UTF-8, and retype the lines that >> has appended", file)
	}

	for i, line := range strings.Split(string(decoded), "\n") {
		if strings.Contains(line, "\x00") {
			return "", fmt.Errorf("line %d of %s has a zero byte: save the file as UTF-8, and retype any lines that PowerShell's >> has appended", i+1, file)
		}
		if carriageReturnRegexp.MatchString(line) {
			return "", fmt.Errorf("line %d of %s ends with CR: save the file with LF or CRLF line endings", i+1, file)
		}
		if !strings.HasPrefix(line, "#") && strings.ContainsRune(line, utf8.RuneError) {
			return "", fmt.Errorf("line %d of %s has an invalid character in %q: save the file as UTF-8", i+1, file, line)
		}
	}

	return string(decoded), nil
}

// spelling holds the settings with which git treats two spellings of a path as the same.
type spelling struct {
	// ignoreCase is core.ignoreCase, which git sets in a repository on macOS or Windows.
	ignoreCase bool
	// precompose is core.precomposeUnicode. On macOS, a file's name can have é as e and an accent.
	precompose bool
}

// fold returns the one spelling in which a path or a pattern is compared.
func (s spelling) fold(text string) string {
	if s.precompose {
		text = norm.NFC.String(text)
	}
	if !s.ignoreCase {
		return text
	}

	folded := []byte(strings.ReplaceAll(text, "[:upper:]", "[:lower:]"))
	for i, c := range folded {
		if 'A' <= c && c <= 'Z' { // Git folds only ASCII.
			folded[i] += 'a' - 'A'
		}
	}

	return string(folded)
}

// rules is a list of patterns with the syntax of .gitignore. The last one that matches a path applies.
type rules struct {
	spelling
	matcher *gitignore.Matcher
}

func newRules(s spelling) *rules { return &rules{spelling: s, matcher: gitignore.New("")} }

// add appends lines that apply in a slash-separated directory, which is "" for the top one.
func (r *rules) add(lines, dir string) { r.matcher.AddPatterns([]byte(r.fold(lines)), r.fold(dir)) }

// match returns the pattern that applies to a slash-separated path.
func (r *rules) match(name string, isDir bool) gitignore.MatchResult {
	if isDir {
		name += "/"
	}

	return r.matcher.MatchDetail(r.fold(name))
}
