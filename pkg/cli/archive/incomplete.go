package archive

import (
	"bytes"
	"fmt"
	"path/filepath"

	"github.com/trainjob/controller/pkg/util/textutil"
)

// isLFSPointer reports whether git has checked out a placeholder instead of a file. See
// https://github.com/git-lfs/git-lfs/blob/main/docs/spec.md#the-pointer.
func isLFSPointer(content []byte) bool {
	return len(content) < 1024 && bytes.HasPrefix(content, []byte("version https://git-lfs.github.com/spec/v1"))
}

// DescribeMissing returns a warning for each kind of content that a clone has not fetched. It knows
// the files that have been packed.
func (d *Directory) DescribeMissing() []string {
	submodules := map[*repository][]string{}
	pointers := map[*repository][]string{}
	for _, name := range d.paths() {
		e := d.entries[name]
		file := filepath.Join(d.root, name)
		switch {
		case e.isLFSPointer && e.repository.tracks(file):
			pointers[e.repository] = append(pointers[e.repository], name)
		case e.info.IsDir() && e.nested == nil && e.repository.submodules.Has(relative(e.repository.root, file)):
			submodules[e.repository] = append(submodules[e.repository], name)
		}
	}

	var warnings []string
	for _, repo := range d.repositories {
		if names := submodules[repo]; len(names) > 0 {
			warnings = append(warnings, fmt.Sprintf("these git submodules are not initialized: %s. "+
				`If the program needs them, run "git submodule update --init --recursive" in %s`, textutil.Abbreviate(names, maxListedPaths), repo.root))
		}
		if names := pointers[repo]; len(names) > 0 {
			warnings = append(warnings, fmt.Sprintf("these files are only Git LFS pointers: %s. "+
				`If the program needs them, run "git lfs install && git lfs pull" in %s`, textutil.Abbreviate(names, maxListedPaths), repo.root))
		}
	}

	return warnings
}
