package transfer

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/trainjob/controller/pkg/cli/archive"
)

// record is an archive.FetchedFile to which a transfer appends.
type record struct {
	// dir is the file's directory, relative to the receiver's root.
	dir    string
	listed sets.Set[string]
	// file is nil after an error.
	file *os.File
}

// recordResult lists a path, so that the run command does not upload it. An error is only a warning,
// because the user still wants the copy.
func (r *receiver) recordResult(target string) {
	var err error
	if r.record == nil {
		err = r.openRecord()
	}
	for _, name := range append(r.created, target) {
		if err == nil {
			err = r.record.add(name)
		}
	}
	r.created = nil

	if err != nil {
		r.record.close()
		r.warn(fmt.Sprintf("cannot list the results (%v), so run would upload them: keep them outside of your project, or add them to %s",
			err, archive.IgnoreFile))
	}
}

// missingDirectories returns the paths from a directory to itself and to its parents, as far as they
// do not exist.
func missingDirectories(dir string) []string {
	var missing []string
	for up := "."; ; up = filepath.Join(up, "..") {
		name := filepath.Join(dir, up)
		if _, err := os.Lstat(name); !errors.Is(err, fs.ErrNotExist) || name == filepath.Dir(name) {
			return missing
		}

		missing = append(missing, up)
	}
}

// openRecord opens the record next to a single file, or in a copied directory, so that it is moved
// and deleted with that directory.
func (r *receiver) openRecord() (err error) {
	r.record = &record{dir: "."}
	if isDirectory := len(r.open) > 0; isDirectory {
		r.record.dir = r.dest.name
	}

	r.record.listed, err = archive.ReadFetched(filepath.Join(r.dest.dir, r.record.dir))
	if err != nil {
		return err
	}

	r.record.file, err = r.root.OpenFile(filepath.Join(r.record.dir, archive.FetchedFile), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o666)

	return err
}

func (r *record) add(target string) error {
	name, err := filepath.Rel(r.dir, target)
	if err != nil {
		return err
	}

	name = filepath.ToSlash(name)
	if r.file == nil || r.listed.Has(name) {
		return nil
	}

	_, err = r.file.WriteString(archive.FetchedLine(name))

	return err
}

func (r *record) close() {
	if r.file != nil {
		r.file.Close()
		r.file = nil
	}
}
