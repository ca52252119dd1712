package run

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"

	"github.com/trainjob/controller/pkg/cli/archive"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/project"
	"github.com/trainjob/controller/pkg/render/framework"
)

// codePlace is where the pods find the archive.
type codePlace int

const (
	inSecret codePlace = iota
	inImage
	onClaim
)

// packedCode is the archive of a directory.
type packedCode struct {
	*archive.Archive
	directory *archive.Directory
	place     codePlace
	// project is nil unless the directory declares one.
	project *launch.Project
	// isReused is true if the claim had the archive before this run.
	isReused bool
}

// pack returns the archive of the directory. It verifies that the archive has the files that the
// command line names, and rewrites their paths for the container.
func (o *runOptions) pack(ctx context.Context, program *launch.Program) (*packedCode, error) {
	directory, err := archive.Scan(ctx, o.dir)
	if err != nil {
		return nil, explainSizeLimit(err)
	}

	for _, warning := range directory.Warnings {
		fmt.Fprintln(o.ErrOut, "Warning:", warning)
	}

	defer func() { // Pack can find more keys.
		o.printOmitted("hidden files and keys", directory.Withheld)
		o.printOmitted("results that cp has fetched", directory.Fetched)
		o.printIgnored(directory)
	}()

	switch {
	case program.Script != "":
		program.Script, err = o.findFile(directory, "script", program.Script)
	case program.RunsAsTyped(): // A module can be installed in the image.
		err = o.checkCommand(directory, *program)
	}
	if err != nil {
		return nil, err
	}

	if o.requirements != "" {
		o.requirements, err = o.findFile(directory, "requirements file", o.requirements)
		if err != nil {
			return nil, err
		}
	}

	code, err := o.packFiles(directory, o.secretCapacity(*program))
	if err != nil {
		return nil, explainSizeLimit(err)
	}

	for _, warning := range directory.DescribeMissing() {
		fmt.Fprintln(o.ErrOut, "Warning:", warning)
	}

	if code.project, err = project.Read(os.DirFS(o.dir), directory.Contains); err != nil {
		o.Stderr.Printf("Warning: %v. If the project's package is also installed, that copy runs: to prevent that, set PYTHONPATH with -e\n", err)
	}

	return code, nil
}

// secretCapacity returns how many bytes the Secret has left for the archive.
func (o *runOptions) secretCapacity(program launch.Program) int {
	capacity := corev1.MaxSecretSize - launch.LauncherSize()
	for _, value := range o.flags.credentials {
		capacity -= len(value)
	}
	for _, env := range extractCredentials(program.Command(framework.Torch)).values { // Its escaping is the longest.
		capacity -= len(env.Value)
	}

	return capacity
}

// packFiles packs a directory, and decides where the archive goes.
func (o *runOptions) packFiles(directory *archive.Directory, secretCapacity int) (*packedCode, error) {
	limit, place := secretCapacity, inSecret
	if o.registry != "" {
		limit, place = archive.MaxBytes, inImage
	}

	compressed, err := directory.Pack(limit)
	if err == nil {
		return &packedCode{Archive: archive.NewArchive(compressed), directory: directory, place: place}, nil
	}

	usesClaim := o.registry == "" && o.workdir != "" && o.workdir != launch.NoWorkdir
	if _, isTooLarge := errors.AsType[*archive.TooLargeError](err); !isTooLarge || !usesClaim {
		return nil, err
	}

	if err := directory.CheckUntracked(); err != nil {
		return nil, err
	}

	code, err := directory.PackLater()

	return &packedCode{Archive: code, directory: directory, place: onClaim}, err
}

// explainSizeLimit adds the ways out to an *archive.TooLargeError.
func explainSizeLimit(err error) error {
	if _, isTooLarge := errors.AsType[*archive.TooLargeError](err); !isTooLarge {
		return err
	}

	return fmt.Errorf("%w\nList what training does not need in %s, and mount datasets with --volume. "+
		"With --workdir CLAIM or --registry REPOSITORY, the directory can have up to %s", err, archive.IgnoreFile, archive.FormatSize(archive.MaxBytes))
}

// isFile reports whether a path, which is absolute or relative to the directory, is a regular file.
func (o *runOptions) isFile(file string) bool {
	if !filepath.IsAbs(file) {
		file = filepath.Join(o.dir, file)
	}

	info, err := os.Stat(file)

	return err == nil && info.Mode().IsRegular()
}

// findFile returns the relative path of a file in the archive.
func (o *runOptions) findFile(directory *archive.Directory, noun, file string) (string, error) {
	dir, err := filepath.Abs(o.dir)
	if err != nil {
		return "", err
	}

	absolute := file
	if !filepath.IsAbs(file) {
		absolute = filepath.Join(dir, file)
	}

	if _, err := os.Stat(absolute); err != nil {
		return "", fmt.Errorf("%s %q not found in %s: check the path, or select another directory with --dir", noun, file, dir)
	}

	if !o.isFile(absolute) {
		return "", fmt.Errorf("%s %q is not a regular file: name a file in the directory", noun, file)
	}

	name, err := filepath.Rel(dir, absolute)
	if err != nil || !filepath.IsLocal(name) {
		return "", fmt.Errorf("%s %q is outside of %s: select a directory that contains it with --dir, and make the path relative to that",
			noun, file, dir)
	}

	name = filepath.ToSlash(name)
	if !directory.Contains(name) {
		return "", fmt.Errorf("%s %q is not uploaded: add the line !%s to %s, or replace it with a copy if it is a link",
			noun, file, name, archive.IgnoreFile)
	}

	return name, nil
}
