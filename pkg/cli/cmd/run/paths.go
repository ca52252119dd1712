package run

import (
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/trainjob/controller/pkg/cli/archive"
	"github.com/trainjob/controller/pkg/cli/cluster"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/workdir"
	"github.com/trainjob/controller/pkg/util/shell"
)

// maxPathWarnings limits the warnings for a command that lists many files.
const maxPathWarnings = 5

// warnAboutPaths warns about arguments that name a file which the pods will lack, or a place whose
// files they will lose.
func (o *runOptions) warnAboutPaths(c *cluster.Client, p *plan, directory *archive.Directory) {
	var warnings []string
	for _, name := range listPossiblePaths(p.program) {
		if p.isOnLastingVolume(name) {
			continue
		}

		isTemporary := slices.ContainsFunc([]string{"/tmp", "/var/tmp"}, func(dir string) bool { return name == dir || workdir.IsBelow(name, dir) })
		if isTemporary && o.workdir != launch.NoWorkdir {
			warnings = append(warnings, fmt.Sprintf("%s is lost when its pod ends: if the program saves results there, pass %s instead",
				quoteMasked([]string{name}), p.describeLastingPath()))
		}

		if ignored, found := directory.FindIgnored(name); found {
			warnings = append(warnings, fmt.Sprintf("%s (%s) is not uploaded, because git ignores it: if the program reads it, %s",
				shell.Quote([]string{ignored.Name}), ignored.Size(), describeInclusion(ignored)))
		}

		if len(warnings) >= maxPathWarnings {
			break
		}
	}

	for _, warning := range warnings {
		c.Warn(warning)
	}
}

func describeInclusion(ignored archive.IgnoredPath) string {
	if ignored.IsTooLarge() {
		return "put it on a claim, and mount that with --volume"
	}

	return fmt.Sprintf("add the line %s to %s", ignored.Line, archive.IgnoreFile)
}

// listPossiblePaths returns the arguments of a program, and their values after "=", as clean paths.
func listPossiblePaths(program launch.Program) []string {
	words := program.Args
	if program.ShellLine() != "" {
		words = shell.Read(launch.EscapeAll(words)).Words
	}

	var paths []string
	for _, word := range words {
		if _, value, found := strings.Cut(word, "="); found && !path.IsAbs(word) {
			paths = append(paths, path.Clean(value))
		}
		paths = append(paths, path.Clean(word))
	}
	slices.Sort(paths)

	return slices.Compact(paths)
}

// isOnLastingVolume reports whether a path, which is absolute or relative to the working directory,
// is on a volume that outlasts the pods.
func (p *plan) isOnLastingVolume(name string) bool {
	if !path.IsAbs(name) {
		name = path.Join(launch.CodeDir, name)
	}

	return slices.ContainsFunc(slices.Concat(p.node().VolumeMounts, p.patch.Containers[0].VolumeMounts), func(mount corev1.VolumeMount) bool {
		volume := p.findVolume(mount.Name)
		isInside := name == mount.MountPath || workdir.IsBelow(name, mount.MountPath)

		return isInside && volume.EmptyDir == nil && volume.Ephemeral == nil
	})
}

func (p *plan) describeLastingPath() string {
	if p.workdir != nil {
		return "a relative path"
	}

	return "a path on a claim"
}
