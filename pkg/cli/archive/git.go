package archive

import (
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
)

// The limits on each git command. It would wait forever for a named pipe in .git, and a few objects
// can describe a huge tree.
const (
	gitTimeout        = 30 * time.Second
	maxGitOutputBytes = 256 << 20
	maxGitErrorBytes  = 1 << 20
)

// noRepositoryRegexp matches git's errors for a .git that is only a remnant, as in the copy of a submodule.
var noRepositoryRegexp = regexp.MustCompile(`not a git repository|invalid gitfile format|no path in gitfile`)

// checkout is what git has recorded about a working tree. It is empty if git is not installed or
// finds no repository.
type checkout struct {
	// excludeFile is the path of info/exclude, which a worktree or a submodule keeps elsewhere.
	excludeFile string
	// tracked holds the folded paths of the files in the index, and of their directories.
	tracked sets.Set[string]
	// head is the ID of the current commit, or "".
	head string
	// committed maps each file and submodule in head to its object ID.
	committed map[string]string
	// submodules holds the paths of the submodules in head.
	submodules sets.Set[string]
}

// isRead reports whether git has read a repository.
func (c checkout) isRead() bool { return c.excludeFile != "" }

// readCheckout reads the repository whose working tree is root.
//
// A repository's configuration can name commands, which git runs when it reads the index or an
// object, or compares a file. So git sees that configuration only to locate the repository and
// to print settings. It reads the rest with an empty common directory, which is where it looks for the
// configuration and the hooks, and never compares files.
//
// It returns an error if git finds a repository and refuses to read it, as when another user owns it.
// Tracked files would otherwise look ignored.
func readCheckout(ctx context.Context, root string, s spelling) (checkout, error) {
	c := checkout{tracked: sets.New[string](), committed: map[string]string{}, submodules: sets.New[string]()}
	locate := func(args ...string) string {
		return strings.TrimSuffix(git(ctx, root, nil, append([]string{"rev-parse"}, args...)...), "\n")
	}

	gitDir, message := runGit(ctx, root, []string{"LC_ALL=C"}, "rev-parse", "--absolute-git-dir")
	if message != "" && !noRepositoryRegexp.MatchString(message) {
		return c, fmt.Errorf("git cannot read the repository in %s, so it is unknown which files to upload:\n%s", root, message)
	}
	if gitDir = strings.TrimSuffix(gitDir, "\n"); gitDir == "" {
		return c, nil
	}

	commonDir := locate("--git-common-dir")
	if !filepath.IsAbs(commonDir) {
		commonDir = filepath.Join(root, commonDir)
	}

	c.excludeFile = filepath.Join(commonDir, "info", "exclude")
	c.head = locate("--verify", "--quiet", "HEAD")

	empty, err := newCommonDir(locate("--show-object-format") == "sha256")
	defer os.RemoveAll(empty)
	if err != nil {
		return c, nil
	}

	env := []string{"GIT_DIR=" + gitDir, "GIT_COMMON_DIR=" + empty, "GIT_OBJECT_DIRECTORY=" + filepath.Join(commonDir, "objects")}
	for name := range strings.SplitSeq(git(ctx, root, env, "ls-files", "-z"), "\x00") {
		insertWithParents(c.tracked, s.fold(name))
	}

	for line := range strings.SplitSeq(git(ctx, root, env, "ls-tree", "-r", "-z", c.head), "\x00") {
		object, name, _ := strings.Cut(line, "\t")
		if fields := strings.Fields(object); len(fields) == 3 { // mode, type and ID
			c.committed[name] = fields[2]
			if fields[1] == "commit" {
				c.submodules.Insert(name)
			}
		}
	}

	return c, nil
}

// newCommonDir creates a temporary directory with the least that git expects of a repository.
func newCommonDir(usesSHA256 bool) (string, error) {
	dir, err := os.MkdirTemp("", "kubectl-trainjob-")
	if err != nil {
		return "", err
	}

	config := "[core]\nrepositoryFormatVersion = 1\n"
	if usesSHA256 {
		config += "[extensions]\nobjectFormat = sha256\n"
	}

	if err := os.WriteFile(filepath.Join(dir, "config"), []byte(config), 0o600); err != nil {
		return dir, err
	}

	return dir, os.Mkdir(filepath.Join(dir, "refs"), 0o700)
}

// git returns the output of a git command with additional environment variables, or "" if it fails.
func git(ctx context.Context, dir string, env []string, args ...string) string {
	output, _ := runGit(ctx, dir, env, args...)

	return output
}

// runGit is like git, but also returns the message with which git has ended at a fatal error.
func runGit(ctx context.Context, dir string, env []string, args ...string) (output, fatal string) {
	ctx, cancel := context.WithTimeout(ctx, gitTimeout)
	defer cancel()

	// The user's own configuration can enable a file system monitor by a relative path, which is in
	// the directory.
	cmd := exec.CommandContext(ctx, "git", append([]string{"-C", dir, "-c", "core.fsmonitor="}, args...)...)
	cmd.Env = append(os.Environ(), env...)
	out := &limitedBuffer{limit: maxGitOutputBytes}
	errOut := &limitedBuffer{limit: maxGitErrorBytes}
	cmd.Stdout = out
	cmd.Stderr = errOut

	const exitFatal = 128
	switch err := cmd.Run(); {
	case err == nil:
		return out.data.String(), ""
	case cmd.ProcessState.ExitCode() == exitFatal:
		return "", strings.TrimSpace(errOut.data.String())
	}

	return "", ""
}

// readSpelling returns the settings of the repository at root, or else the user's.
func readSpelling(ctx context.Context, root string) spelling {
	isSet := func(key string) bool { return git(ctx, root, nil, "config", "--bool", key) == "true\n" }

	return spelling{ignoreCase: isSet("core.ignoreCase"), precompose: isSet("core.precomposeUnicode")}
}

// userExcludeFile returns the path of the user's own ignore rules, which the repository at root can override.
func userExcludeFile(ctx context.Context, root string) string {
	if file, isSet := strings.CutSuffix(git(ctx, root, nil, "config", "--path", "core.excludesFile"), "\n"); isSet {
		if filepath.IsAbs(file) {
			return file
		}

		return filepath.Join(root, file)
	}

	if dir := os.Getenv("XDG_CONFIG_HOME"); dir != "" {
		return filepath.Join(dir, "git", "ignore")
	}

	home, _ := os.UserHomeDir() // Without one, the file does not exist.

	return filepath.Join(home, ".config", "git", "ignore")
}

// Commit returns the ID of the git commit that is checked out, or "" if the directory has no files
// in it. modified reports whether a selected file is new or differs from the commit, or a committed
// file has been deleted.
func (d *Directory) Commit() (id string, modified bool) {
	top := d.repositories[0]
	if len(d.committedFiles(top)) == 0 {
		return "", false
	}

	for _, repo := range d.repositories {
		for _, file := range d.committedFiles(repo) {
			modified = modified || !exists(file)
		}
	}

	for name, e := range d.entries {
		modified = modified || e.differsFromCommit(filepath.Join(d.root, name))
	}

	return top.head, modified
}

// committedFiles returns the absolute paths of a repository's committed files that belong in the directory.
func (d *Directory) committedFiles(repo *repository) []string {
	var files []string
	for name := range repo.committed {
		if file := filepath.Join(repo.root, name); filepath.IsLocal(relative(d.root, file)) {
			files = append(files, file)
		}
	}

	return files
}

func (e *entry) differsFromCommit(file string) bool {
	id := e.repository.committed[relative(e.repository.root, file)]
	switch {
	case e.nested != nil:
		return e.nested.head != id
	case e.info.IsDir():
		return false
	case id == "":
		return true
	case !e.info.Mode().IsRegular():
		target, err := os.Readlink(file)
		return err != nil || !isBlob(id, strings.NewReader(target), int64(len(target)))
	}

	content, err := os.Open(file)
	if err != nil {
		return true
	}
	defer content.Close()

	return !isBlob(id, content, e.info.Size())
}

// isBlob reports whether id is git's object ID for content.
func isBlob(id string, content io.Reader, size int64) bool {
	hash := sha1.New()
	if len(id) == hex.EncodedLen(sha256.Size) {
		hash = sha256.New()
	}

	fmt.Fprintf(hash, "blob %d\x00", size)
	_, err := io.Copy(hash, content)

	return err == nil && hex.EncodeToString(hash.Sum(nil)) == id
}
