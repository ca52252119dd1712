package archive

import (
	"cmp"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// An ignored dataset can have millions of files, so ListIgnored measures only this many.
const (
	maxMeasuredEntries      = 20_000
	maxMeasuredPerDirectory = 1000
)

// generatedRegexp matches the names of caches and of the by-products of a build.
var generatedRegexp = regexp.MustCompile(`^node_modules$|\.(egg-info|py[co])$|~$`)

// IgnoredPath is a file or a directory that is omitted because git ignores it.
type IgnoredPath struct {
	// Name is relative to the directory.
	Name string
	// Line includes the path if it is the last line of IgnoreFile.
	Line  string
	bytes int64
	// isPartial is true if bytes counts only some of the files.
	isPartial bool
}

// Size returns, for example, "2.0 MiB" or "over 2.0 MiB".
func (p IgnoredPath) Size() string {
	if p.isPartial {
		return "over " + FormatSize(p.bytes)
	}

	return FormatSize(p.bytes)
}

// IsTooLarge reports whether the path is known to exceed the limit of an upload.
func (p IgnoredPath) IsTooLarge() bool { return p.bytes > MaxBytes }

// mayBeData reports whether a program may need an ignored path. Advice to upload a credential or a
// fetched checkpoint would do harm.
func (d *Directory) mayBeData(file string, child fs.DirEntry, s scope) bool {
	if s.hidden || hasCredentialName(file) || d.isFetched(file, s) || generatedRegexp.MatchString(child.Name()) {
		return false
	}

	return !child.IsDir() || !exists(filepath.Join(file, "CACHEDIR.TAG")) // See https://bford.info/cachedir/.
}

// ListIgnored returns what git ignores, apart from environments, caches, hidden files and keys. The
// largest path comes first.
func (d *Directory) ListIgnored() []IgnoredPath {
	// The shallowest paths come first, in case the files of one directory use up the budget.
	slices.SortFunc(d.ignored, func(a, b string) int {
		return cmp.Or(cmp.Compare(strings.Count(a, "/"), strings.Count(b, "/")), cmp.Compare(a, b))
	})

	budget := maxMeasuredEntries
	paths := make([]IgnoredPath, len(d.ignored))
	for i, name := range d.ignored {
		paths[i] = IgnoredPath{Name: name, isPartial: true}
		if budget > 0 {
			var entries int
			paths[i], entries = d.measure(name)
			budget -= entries
		}
	}

	slices.SortStableFunc(paths, func(a, b IgnoredPath) int { return cmp.Compare(b.bytes, a.bytes) })

	return paths
}

// FindIgnored returns the path that a relative name leads to, and reports whether it exists, and git
// ignores it or a directory above it.
func (d *Directory) FindIgnored(name string) (IgnoredPath, bool) {
	name = path.Clean(name)
	isIgnored := slices.ContainsFunc(d.ignored, func(ignored string) bool { return strings.HasPrefix(name+"/", ignored+"/") })
	if file := filepath.Join(d.root, name); !isIgnored || !exists(file) || isHidden(file) || hasCredentialName(file) {
		return IgnoredPath{}, false
	}

	found, _ := d.measure(name)

	return found, true
}

// measure describes an ignored path, and returns how many entries it has read.
func (d *Directory) measure(name string) (p IgnoredPath, entries int) {
	p = IgnoredPath{Name: name, Line: "!" + literalPattern(name)}
	pending := []string{filepath.Join(d.root, name)}
	for ; len(pending) > 0; entries++ {
		file := pending[0]
		pending = pending[1:]

		info, err := os.Lstat(file)
		if err != nil {
			continue
		}
		if !info.IsDir() {
			p.bytes += info.Size()
			continue
		}

		if entries == 0 {
			p.Line += "/**" // With only a slash, rules such as *.bin would still apply to its files.
		}

		capacity := maxMeasuredPerDirectory - entries - len(pending)
		children := readNames(file, capacity+1)
		p.isPartial = p.isPartial || len(children) > capacity
		for _, child := range children[:min(len(children), capacity)] {
			pending = append(pending, filepath.Join(file, child))
		}
	}

	return p, entries
}

// readNames returns up to limit names in a directory, or none if it is unreadable. limit must be positive.
func readNames(dir string, limit int) []string {
	handle, err := os.Open(dir)
	if err != nil {
		return nil
	}
	defer handle.Close()

	names, _ := handle.Readdirnames(limit)

	return names
}
