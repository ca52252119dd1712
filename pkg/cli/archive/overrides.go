package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/trainjob/controller/pkg/cli/launch"
)

// IgnoreFile is the file in the top directory whose patterns override those of git. It has the
// syntax of .gitignore.
const IgnoreFile = ".trainjobignore"

// defaultPatterns precede the patterns of IgnoreFile, which can negate them.
const defaultPatterns = ".git\n.DS_Store\n__pycache__/\n.ipynb_checkpoints/\n" + launch.LogDir + "/\n" + FetchedFile + "\n"

// windowsPathRegexp matches a pattern whose first backslash is a separator. In the syntax of
// .gitignore, a backslash only escapes a special character.
var windowsPathRegexp = regexp.MustCompile(strings.Join([]string{
	`^!?\.\\[^#]`,                  // .\data, but not .\#*, which matches the lock files of Emacs
	`^[^#\\][^\\]*\\([\pL\pN_]|$)`, // data\raw or data\, but not a comment
	`^([^#\\][^\\]*)?[^#\\/!]\\\*`, // data\*.txt, but not /\*scratch\*, where no name precedes it
}, "|"))

// patternErrors lists the patterns that git accepts, although they do not match what their author means.
var patternErrors = []struct {
	regexp *regexp.Regexp
	fix    string
}{
	{regexp: windowsPathRegexp, fix: "separate directories with / and omit a leading dot, as in /data/raw (for a literal asterisk, write [*])"},
	{regexp: regexp.MustCompile(`^!?[\s\pZ]`), fix: "remove the white space before the path"},
	{regexp: regexp.MustCompile(`[^\\][\s\pZ]#|/#\s`), fix: `move the comment to a line of its own (for a literal #, write \#)`},
	{regexp: regexp.MustCompile(`(^!?|/)\.\.?(/| *$)|//`), fix: "write the path from the top directory without ., .. or //, as in /data/raw"},
	{regexp: regexp.MustCompile(`(\t|[^\PZ ]) *$`), fix: "remove the white space after the path"},
	{regexp: regexp.MustCompile(`^!?/?(".*"|'.*')/? *$`), fix: "remove the quotes"},
}

// listRegexp matches a list in another syntax: *.{ckpt,bin}, several paths in a line, or an item of
// a YAML list. It does not match *.py,cover, which is in many ignore files, or lr=0.1,* for Hydra's directories.
var listRegexp = regexp.MustCompile(`(^|[^\\])\{[^}]*,[^}]*\}|[^\\],( |\*\.)|/,|^- `)

// overrides holds the patterns that take precedence over git's.
type overrides struct {
	*rules
	// parents holds the folded directories that lead to a negated path, such as data for !data/vocab.txt.
	parents sets.Set[string]
}

func loadOverrides(ctx context.Context, root string, s spelling) (*overrides, error) {
	file := filepath.Join(root, IgnoreFile)
	content, err := readSmallFile(file, maxIgnoreFileBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	text, err := decodeRules(file, content)
	if err != nil {
		return nil, err
	}

	o := &overrides{rules: newRules(s), parents: sets.New[string]()}
	o.add(defaultPatterns, "")
	for i, line := range strings.Split(text, "\n") {
		if err := o.addLine(ctx, root, line); err != nil {
			return nil, fmt.Errorf("invalid pattern %#q in line %d of %s: %w", strings.TrimRight(line, "\r"), i+1, IgnoreFile, err)
		}
	}

	return o, nil
}

// addLine adds a line of the IgnoreFile in root. The error describes how to fix it.
func (o *overrides) addLine(ctx context.Context, root, line string) error {
	pattern := strings.TrimRight(line, "\r")
	trimmed := strings.TrimSpace(pattern)
	if trimmed == "" || strings.HasPrefix(trimmed, "#") {
		return nil
	}

	for _, e := range patternErrors {
		if e.regexp.MatchString(pattern) {
			return errors.New(e.fix)
		}
	}

	// Unlike the patterns above, this can be the name of a file, such as "Smith, John.csv".
	if listRegexp.MatchString(pattern) && !matchesAnyFile(ctx, root, pattern, o.spelling) {
		return cmp.Or(ctx.Err(), errors.New(`it matches no file: write one path per line, without braces, commas or a dash `+
			`(for a literal character, write \{, \, or \-)`))
	}

	isAbsolute := strings.HasPrefix(strings.TrimPrefix(pattern, "!"), filepath.ToSlash(root)+"/")
	if isAbsolute && !exists(filepath.Join(root, root)) {
		return fmt.Errorf("remove %s from the start, because a path begins at the top directory", root)
	}

	o.add(line, "")
	if errs := o.matcher.Errors(); len(errs) > 0 {
		return errors.New(errs[0].Message)
	}

	if negated, found := strings.CutPrefix(trimmed, "!"); found {
		insertWithParents(o.parents, o.fold(escapeRegexp.ReplaceAllString(path.Dir(strings.Trim(negated, "/")), "$1")))
	}

	return nil
}

// matchesAnyFile reports whether a pattern matches a file or a directory in root.
func matchesAnyFile(ctx context.Context, root, pattern string, s spelling) (found bool) {
	r := newRules(s)
	r.add(strings.TrimPrefix(pattern, "!"), "")
	_ = filepath.WalkDir(root, func(file string, child fs.DirEntry, err error) error {
		found = err == nil && r.match(relative(root, file), child.IsDir()).Ignored
		if found {
			return fs.SkipAll
		}
		return ctx.Err()
	})

	return found
}

// escapeRegexp matches a character that a pattern makes literal.
var escapeRegexp = regexp.MustCompile(`\\(.)`)

// wildcardPart returns the end of a path that a matching pattern does not spell out, or "" if the
// pattern has the path's base name.
func wildcardPart(pattern, name string) string {
	const wildcards = "*?["
	pattern = strings.Trim(strings.TrimPrefix(strings.TrimSpace(pattern), "!"), "/")
	if !strings.ContainsAny(escapeRegexp.ReplaceAllString(path.Base(pattern), ""), wildcards) {
		return ""
	}
	literalDir, _ := path.Split(pattern[:strings.IndexAny(pattern, wildcards)])

	return strings.TrimPrefix(name, literalDir)
}

func insertWithParents(paths sets.Set[string], name string) {
	for name != "." && name != "" && !paths.Has(name) {
		paths.Insert(name)
		name = path.Dir(name)
	}
}
