package transfer

import (
	"path/filepath"
	"regexp"
	"strings"
)

// gitHeadBytes is the length of the longest match of gitHeadRegexp.
const gitHeadBytes = 40

var (
	// gitRegexp matches the names that Windows or macOS treat as .git, once invisibleRegexp has been removed.
	gitRegexp       = regexp.MustCompile(`(?i)/(\.git|git~1)[. ]*[/:]`)
	invisibleRegexp = regexp.MustCompile(`\p{Cf}`)
	// gitHeadRegexp matches the start of a HEAD that git accepts: a reference or an object ID.
	// See https://git-scm.com/docs/gitrepository-layout.
	gitHeadRegexp = regexp.MustCompile(`^(ref:|[[:xdigit:]]{40})`)
)

// isInGitDirectory reports whether a local path is a .git, or is below one.
func isInGitDirectory(file string) bool {
	if absolute, err := filepath.Abs(file); err == nil {
		file = absolute
	}

	return gitRegexp.MatchString("/" + invisibleRegexp.ReplaceAllString(filepath.ToSlash(file), "") + "/")
}

// hasName reports whether any file system can treat the last element of a local path as name.
func hasName(file, name string) bool {
	return strings.EqualFold(invisibleRegexp.ReplaceAllString(filepath.Base(file), ""), name)
}

// renameGitHead returns the target for a file or link that git would accept as a HEAD. With that name,
// it makes its directory a bare repository, whose configuration can make even git status run a command.
func (r *receiver) renameGitHead(target, name string) string {
	if isNamedByUser := name == "."; isNamedByUser || !hasName(target, "HEAD") {
		return target
	}

	r.warn(name + " is copied as " + name + ".remote, because git would run the commands in that repository's configuration: " +
		"rename it if you trust the repository")

	return target + ".remote"
}
