package archive

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// maxUntrackedBytes is the size above which files that git does not track can be a checkpoint.
const maxUntrackedBytes = 1 << 20

// untrackedGroup is a set of files that one line of IgnoreFile matches.
type untrackedGroup struct {
	pattern string
	names   []string
	bytes   int64
}

// CheckUntracked returns an error if the files that git does not track exceed 1 MiB together, unless
// IgnoreFile includes them. A script would resume from an uploaded checkpoint. Outside of a git
// repository, no file is known to be code, so the limit applies to each one.
func (d *Directory) CheckUntracked() error {
	var names []string
	for _, name := range d.paths() {
		e := d.entries[name]
		if !e.info.Mode().IsRegular() || e.isRequested || e.repository.tracks(filepath.Join(d.root, name)) {
			continue
		}
		if e.repository.isRead() || e.info.Size() > maxUntrackedBytes {
			names = append(names, name)
		}
	}

	if d.totalSize(names) <= maxUntrackedBytes {
		return nil
	}

	return d.untrackedError(d.groupUntracked(names), d.totalSize(names))
}

func (d *Directory) totalSize(names []string) (bytes int64) {
	for _, name := range names {
		bytes += d.entries[name].info.Size()
	}

	return bytes
}

// groupUntracked returns patterns that match some files and no others. Each large file gets its own,
// so that the user decides about it.
func (d *Directory) groupUntracked(names []string) []untrackedGroup {
	// A key is a directory without tracked files, a directory with an extension, or a file.
	type key struct{ dir, extension, file string }
	members := map[key][]string{}
	for _, name := range names {
		dir, _ := path.Split(name)
		k := key{file: name}
		switch top := d.findUntrackedParent(name); {
		case d.entries[name].info.Size() > maxUntrackedBytes:
		case top != "":
			k = key{dir: top}
		case path.Ext(name) != "":
			k = key{dir: dir, extension: path.Ext(name)}
		}
		members[k] = append(members[k], name)
	}

	var groups []untrackedGroup
	add := func(pattern string, names ...string) {
		groups = append(groups, untrackedGroup{pattern: pattern, names: names, bytes: d.totalSize(names)})
	}
	for k, names := range members {
		switch {
		case len(names) > 1 && k.extension == "":
			add(literalPattern(commonDirectory(names)), names...)
		case len(names) > 1 && d.countByExtension(k.dir, k.extension) == len(names): // It must match no tracked or ignored file.
			add(literalPattern(k.dir)+"*"+globEscaper.Replace(k.extension), names...)
		default:
			for _, name := range names {
				add(literalPattern(name), name)
			}
		}
	}

	return groups
}

// findUntrackedParent returns the topmost directory above a file in which its repository tracks nothing, or "".
func (d *Directory) findUntrackedParent(name string) string {
	repo := d.entries[name].repository
	for i, character := range name {
		if character != '/' {
			continue
		}

		if dir := d.entries[name[:i]]; dir.repository == repo && dir.nested == nil && !repo.tracks(filepath.Join(d.root, name[:i])) {
			return name[:i+1]
		}
	}

	return ""
}

// commonDirectory returns the deepest directory that contains all paths, which must be sorted. It ends in a slash.
func commonDirectory(names []string) string {
	dir, _ := path.Split(names[0])
	for !strings.HasPrefix(names[len(names)-1], dir) {
		dir, _ = path.Split(strings.TrimSuffix(dir, "/"))
	}

	return dir
}

// countByExtension returns how many paths in a directory have an extension, including those that are omitted.
func (d *Directory) countByExtension(dir, extension string) int {
	children, _ := os.ReadDir(filepath.Join(d.root, dir)) // Scan has read it.

	return len(slices.DeleteFunc(children, func(child os.DirEntry) bool { return !strings.EqualFold(path.Ext(child.Name()), extension) }))
}

// unwritableRegexp matches the characters of a path that a line cannot have.
var unwritableRegexp = regexp.MustCompile(`\pC|[\s\pZ]$`)

// literalPattern returns the line of IgnoreFile that matches one path.
func literalPattern(name string) string {
	return "/" + unwritableRegexp.ReplaceAllString(strings.ReplaceAll(globEscaper.Replace(name), " #", ` \#`), "?")
}

// untrackedError lists the largest groups, until the others are within the limit.
func (d *Directory) untrackedError(groups []untrackedGroup, total int64) error {
	slices.SortFunc(groups, func(a, b untrackedGroup) int {
		return cmp.Or(cmp.Compare(b.bytes, a.bytes), cmp.Compare(a.pattern, b.pattern))
	})

	var message strings.Builder
	fmt.Fprintf(&message, "directory %s has %s in files that git does not track. If one is a checkpoint, your script may resume from it.\n"+
		"To omit them, add these lines to %s. To upload them, start each line with an exclamation mark:", d.root, FormatSize(total), IgnoreFile)

	const maxListedGroups = 20
	for i, group := range groups {
		if total <= maxUntrackedBytes {
			break
		}
		if i == maxListedGroups {
			fmt.Fprintf(&message, "\n# %s more in other paths", FormatSize(total))
			break
		}

		if len(group.names) == 1 {
			fmt.Fprintf(&message, "\n# %s\n%s", FormatSize(group.bytes), group.pattern)
		} else {
			largest := slices.MaxFunc(group.names, func(a, b string) int { return cmp.Compare(d.entries[a].info.Size(), d.entries[b].info.Size()) })
			fmt.Fprintf(&message, "\n# %s in %d files, such as %s\n%s", FormatSize(group.bytes), len(group.names), largest, group.pattern)
		}
		total -= group.bytes
	}

	return errors.New(message.String())
}
