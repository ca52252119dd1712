package archive

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"path/filepath"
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
	groups := map[string]*untrackedGroup{}
	var total int64
	for _, name := range d.paths() {
		e := d.entries[name]
		if !e.info.Mode().IsRegular() || e.isRequested || e.repository.tracks(filepath.Join(d.root, name)) {
			continue
		}
		if !e.repository.isRead() && e.info.Size() <= maxUntrackedBytes {
			continue
		}

		pattern := d.groupPattern(name)
		group := cmp.Or(groups[pattern], &untrackedGroup{pattern: pattern})
		group.names = append(group.names, name)
		group.bytes += e.info.Size()
		groups[pattern] = group
		total += e.info.Size()
	}

	if total <= maxUntrackedBytes {
		return nil
	}

	return d.untrackedError(slices.Collect(maps.Values(groups)), total)
}

// groupPattern returns a pattern for an untracked file and those that probably belong with it. That
// is its topmost directory without tracked files, or else its neighbors with the same extension.
func (d *Directory) groupPattern(name string) string {
	repo := d.entries[name].repository
	if !repo.isRead() {
		return literalPattern(name)
	}

	for i, character := range name {
		if character != '/' {
			continue
		}

		if dir := d.entries[name[:i]]; dir.repository == repo && dir.nested == nil && !repo.tracks(filepath.Join(d.root, name[:i])) {
			return literalPattern(name[:i+1])
		}
	}

	dir, _ := path.Split(name)
	if extension := path.Ext(name); extension != "" {
		return literalPattern(dir) + "*" + globEscaper.Replace(extension)
	}

	return literalPattern(name)
}

// literalPattern returns the line of IgnoreFile that matches one path.
func literalPattern(name string) string {
	return "/" + strings.ReplaceAll(globEscaper.Replace(name), " #", ` \#`)
}

// untrackedError lists the largest groups, until the others are within the limit.
func (d *Directory) untrackedError(groups []*untrackedGroup, total int64) error {
	slices.SortFunc(groups, func(a, b *untrackedGroup) int {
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
			fmt.Fprintf(&message, "\n# %s\n%s", FormatSize(group.bytes), literalPattern(group.names[0]))
		} else {
			largest := slices.MaxFunc(group.names, func(a, b string) int { return cmp.Compare(d.entries[a].info.Size(), d.entries[b].info.Size()) })
			fmt.Fprintf(&message, "\n# %s in %d files, such as %s\n%s", FormatSize(group.bytes), len(group.names), largest, group.pattern)
		}
		total -= group.bytes
	}

	return errors.New(message.String())
}
