package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"
)

// FetchedFile lists the results that the cp command has copied to its directory, or below it. If a
// run uploaded them, its script would find the checkpoint of a finished run, and train no step.
const FetchedFile = ".trainjob-fetched"

// FetchedLine returns the line of a FetchedFile for a slash-separated path, which is relative to the
// file's directory.
func FetchedLine(name string) string { return strconv.Quote(name) + "\n" }

// ReadFetched returns the paths in the FetchedFile of a directory, if it has one.
func ReadFetched(dir string) (sets.Set[string], error) {
	file := filepath.Join(dir, FetchedFile)
	content, err := readSmallFile(file, MaxBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	names := sets.New[string]()
	for i, line := range strings.Split(string(content), "\n") {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}

		name, err := strconv.Unquote(line)
		if err != nil {
			return nil, fmt.Errorf("line %d of %s is not a path in double quotes: fix or remove the line", i+1, file)
		}

		names.Insert(name)
	}

	return names, nil
}

// loadFetched adds the paths in the FetchedFile of a directory.
func (d *Directory) loadFetched(dir string) error {
	names, err := ReadFetched(dir)
	for name := range names {
		d.fetchedPaths.Insert(d.overrides.fold(filepath.Join(dir, name)))
	}

	return err
}

// loadFetchedInParents adds the results of a copy that has started above the top directory.
func (d *Directory) loadFetchedInParents() {
	for dir := d.root; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		_ = d.loadFetched(filepath.Dir(dir)) // A parent such as /tmp can have another user's file.
	}
}

// isFetched reports whether a path is omitted as a result of an earlier run.
func (d *Directory) isFetched(file string, s scope) bool {
	return !s.wantsFetched && d.fetchedPaths.Has(d.overrides.fold(file)) && !s.repository.tracks(file)
}
