package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

const (
	// MaxBytes is the maximum total size of the selected files before compression.
	MaxBytes = 256 << 20
	// MaxEntries is the maximum number of selected files and directories.
	MaxEntries = 50_000
)

// Directory is the selection of a directory's files. It holds their metadata only.
type Directory struct {
	// Files is the number of regular files.
	Files int
	// Warnings describes the links whose targets are not selected.
	Warnings []string

	root      string
	overrides *overrides
	entries   map[string]*entry // by slash-separated path below root
	bytes     int64
}

type entry struct {
	info fs.FileInfo
	// link is the target of a symbolic link.
	link string
}

// Scan selects the files in dir that neither git nor IgnoreFile ignores. It does not read their content. It returns a
// *TooLargeError if they exceed MaxBytes or MaxEntries.
func Scan(ctx context.Context, dir string) (*Directory, error) {
	root, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}

	root, err = filepath.EvalSymlinks(root)
	if err != nil {
		return nil, err
	}

	if isHome(root) && !exists(filepath.Join(root, IgnoreFile)) {
		return nil, fmt.Errorf("%s is your home directory, which can contain credentials: "+
			"change to your project's directory, or list what to omit in %s", root, IgnoreFile)
	}

	overrides, err := loadOverrides(root)
	if err != nil {
		return nil, err
	}

	d := &Directory{root: root, overrides: overrides, entries: map[string]*entry{}}
	if err := d.walk(ctx, root, findRepository(ctx, root)); err != nil {
		return nil, err
	}

	if d.bytes > MaxBytes {
		return nil, d.tooLarge(fmt.Sprintf("has %s, and the limit is %s", FormatSize(d.bytes), FormatSize(MaxBytes)))
	}

	return d, d.resolveLinks()
}

func isHome(dir string) bool {
	home, err := os.UserHomeDir()
	if err != nil {
		return false
	}

	home, err = filepath.EvalSymlinks(home)

	return err == nil && home == dir
}

// walk adds the content of dir. It reads in batches, because a dataset can have millions of files in one directory.
func (d *Directory) walk(ctx context.Context, dir string, repo *repository) error {
	handle, err := os.Open(dir)
	if err != nil {
		return unreadable(err)
	}
	defer handle.Close()

	for ctx.Err() == nil {
		children, err := handle.ReadDir(1000)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return unreadable(err)
		}

		for _, child := range children {
			if err := d.add(ctx, filepath.Join(dir, child.Name()), child, repo); err != nil {
				return err
			}
		}
	}

	return ctx.Err()
}

// add adds a file, link or directory, unless it is ignored.
func (d *Directory) add(ctx context.Context, file string, child fs.DirEntry, repo *repository) error {
	isSpecial := child.Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 // Reading a socket fails, and reading a pipe blocks.
	if isSpecial || !d.selects(file, child.Type(), repo) {
		return nil
	}

	info, err := child.Info()
	if err != nil {
		return unreadable(err)
	}

	d.entries[relative(d.root, file)] = &entry{info: info}
	if len(d.entries) > MaxEntries {
		return d.tooLarge(fmt.Sprintf("has more than %d files", MaxEntries))
	}

	switch {
	case info.Mode().IsRegular():
		d.Files++
		d.bytes += info.Size()
	case info.IsDir() && isRepository(file):
		return d.walk(ctx, file, openRepository(ctx, file))
	case info.IsDir():
		repo.loadIgnoreFile(file)
		return d.walk(ctx, file, repo)
	}

	return nil
}

// selects applies the ignore rules in order of precedence.
func (d *Directory) selects(file string, mode fs.FileMode, repo *repository) bool {
	name := relative(d.root, file)
	if !mode.IsDir() {
		if match := d.overrides.matcher.MatchDetail(name); match.Matched {
			return !match.Ignored
		}

		return !repo.ignores(file, mode)
	}

	match := d.overrides.matcher.MatchDetail(name + "/")
	switch {
	case match.Ignored:
		return false
	case match.Negate:
		repo.unignore(file)
		return true
	case isEnvironment(file):
		return false
	}

	return d.overrides.parents.Has(name) || !repo.ignores(file, mode)
}

// resolveLinks makes the links to selected files relative. Other links keep their target, which may be on a volume of the
// pod. They are not followed, because they often lead to datasets.
func (d *Directory) resolveLinks() error {
	for _, name := range d.paths() {
		e := d.entries[name]
		if e.info.Mode()&fs.ModeSymlink == 0 {
			continue
		}

		file := filepath.Join(d.root, name)
		if target, err := filepath.EvalSymlinks(file); err == nil && d.Contains(name) {
			e.link = relative(filepath.Dir(file), target)
			continue
		}

		target, err := os.Readlink(file)
		if err != nil {
			return unreadable(err)
		}

		e.link = filepath.ToSlash(target)
		d.Warnings = append(d.Warnings,
			fmt.Sprintf("%s is a link to %s, which is not uploaded: replace the link with a copy if the program needs it", name, target))
	}

	return nil
}

// Contains reports whether a path, which is relative to the directory, leads to something that is selected.
func (d *Directory) Contains(name string) bool {
	file := filepath.Join(d.root, name)
	if _, err := os.Readlink(file); err == nil && d.entries[relative(d.root, file)] == nil {
		return false
	}

	target, err := filepath.EvalSymlinks(file)
	if err != nil {
		return false
	}

	return target == d.root || d.entries[relative(d.root, target)] != nil
}

// paths returns the selected paths. A directory precedes its content.
func (d *Directory) paths() []string { return slices.Sorted(maps.Keys(d.entries)) }

func unreadable(err error) error {
	return fmt.Errorf("%w: make it readable, or add it to %s", err, IgnoreFile)
}
