package workdir

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/output"
	"github.com/trainjob/controller/pkg/cli/transfer"
	"github.com/trainjob/controller/pkg/util/shell"
)

const (
	// slowSearch is when the user learns how to shorten a search, as on a claim with a large dataset.
	slowSearch = 10 * time.Second
	// maxCandidates is the number of directories that an error lists.
	maxCandidates = 20
)

// ListRuns returns the runs in and below a directory, from a pod that mounts its claim. See
// transfer.DirectoriesCommand for name and only.
func ListRuns(
	ctx context.Context, c *cluster.Client, pod string, top *launch.Workdir, name string, only ...string,
) (runs []transfer.DirectoryRun, _ error) {
	notice := time.AfterFunc(slowSearch, func() {
		c.Warn(fmt.Sprintf("still searching directory %s: to search less, pass --workdir %s:DIR", top, top.Claim))
	})
	defer notice.Stop()

	err := ReadOutput(ctx, c, pod, transfer.DirectoriesCommand(launch.ClaimDir, top.Dir, name, only...), func(stdout io.Reader) (err error) {
		runs, err = transfer.ReceiveDirectories(stdout)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("cannot list the runs in directory %s: %w", top, err)
	}

	return runs, nil
}

// IsLocated reports whether the directory is known. Otherwise, only its claim is: see Options.Locate.
func (d *Directory) IsLocated() bool { return d.deletedJob == "" }

// Locate finds the directory of a deleted TrainJob, from a pod that mounts its claim. It does nothing
// if the directory is known.
func (o *Options) Locate(ctx context.Context, c *cluster.Client, pod string, d *Directory) error {
	if d.IsLocated() {
		return nil
	}

	runs, err := ListRuns(ctx, c, pod, &launch.Workdir{Claim: d.Settings.Workdir.Claim, Dir: "."}, d.deletedJob)
	if err != nil {
		return err
	}

	return d.selectFrom(runs, o.Suggest(c, "results", d.Settings.Workdir.Claim))
}

// selectFrom sets the directory from the runs that have the TrainJob's name. listCommand is for the error.
func (d *Directory) selectFrom(runs []transfer.DirectoryRun, listCommand string) error {
	var dirs []string
	for _, run := range runs {
		if run.Error == "" && IsValidDir(run.Directory) {
			dirs = append(dirs, run.Directory)
		}
	}
	slices.Sort(dirs)

	workdir := d.Settings.Workdir
	switch {
	case workdir.Named && slices.Contains(dirs, workdir.Dir): // The environment variable selects one of several.
	case len(dirs) == 1:
		workdir.Dir = dirs[0]
	case len(dirs) == 0:
		return fmt.Errorf("TrainJob %s not found, and no directory on claim %s has its record: check the name and the namespace, "+
			"or pass --workdir %[2]s:DIR. To list the directories, run:\n  %s", d.deletedJob, workdir.Claim, listCommand)
	default:
		var flags strings.Builder
		for _, dir := range dirs[:min(len(dirs), maxCandidates)] {
			flags.WriteString("  --workdir " + shell.Quote([]string{workdir.Claim + ":" + dir}) + "\n")
		}

		return fmt.Errorf("TrainJobs named %s have run in %d directories. Select one:\n%sTo compare them, run:\n  %s",
			d.deletedJob, len(dirs), &flags, listCommand)
	}

	d.deletedJob = ""

	return nil
}

// IsValidDir reports whether a path that a pod has reported can be printed and passed as CLAIM:DIR.
func IsValidDir(dir string) bool {
	parsed, err := launch.ParseWorkdir("claim:"+dir, "")
	// A byte that is not UTF-8 arrives as the replacement character.
	isPrintable := output.StripControlCharacters(dir) == dir && !strings.ContainsAny(dir, "\n\t\ufffd")

	return err == nil && parsed.Dir == dir && isPrintable
}
