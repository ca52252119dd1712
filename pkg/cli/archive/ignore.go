package archive

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"

	"github.com/git-pkgs/gitignore"
	"k8s.io/apimachinery/pkg/util/sets"
)

// IgnoreFile is the file in the top directory whose patterns override those of git. It has the syntax of .gitignore.
const IgnoreFile = ".trainjobignore"

// defaultPatterns precede the patterns of IgnoreFile, which can negate them.
const defaultPatterns = ".git\n.env\n__pycache__/\n.ipynb_checkpoints/\n"

// overrides holds the patterns that take precedence over git's.
type overrides struct {
	matcher *gitignore.Matcher
	// parents holds the directories that lead to a negated path, such as data for !data/vocab.txt.
	parents sets.Set[string]
}

func loadOverrides(root string) (*overrides, error) {
	patterns, err := os.ReadFile(filepath.Join(root, IgnoreFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	o := &overrides{matcher: gitignore.New(""), parents: sets.New[string]()}
	o.matcher.AddPatterns([]byte(defaultPatterns), "")
	o.matcher.AddPatternsWithSource(patterns, "", IgnoreFile)
	if errs := o.matcher.Errors(); len(errs) > 0 {
		return nil, errs[0]
	}

	for line := range strings.Lines(string(patterns)) {
		if negated, found := strings.CutPrefix(strings.TrimSpace(line), "!"); found {
			insertWithParents(o.parents, path.Dir(strings.Trim(negated, "/")))
		}
	}

	return o, nil
}

func insertWithParents(paths sets.Set[string], name string) {
	for name != "." && name != "" && !paths.Has(name) {
		paths.Insert(name)
		name = path.Dir(name)
	}
}

// repository holds the ignore rules of one git repository or submodule, or of a directory outside of any.
type repository struct {
	root    string
	matcher *gitignore.Matcher
	// tracked holds the files in git's index and their directories. Ignore rules do not apply to them.
	tracked sets.Set[string]
}

func openRepository(ctx context.Context, root string) *repository {
	r := &repository{root: root, matcher: gitignore.New(root), tracked: sets.New[string]()}

	// In a worktree or a submodule, only git knows where the exclude file is.
	if exclude := git(ctx, root, "rev-parse", "--path-format=absolute", "--git-path", "info/exclude"); exclude != "" && isRepository(root) {
		r.matcher.AddFromFile(strings.TrimSpace(exclude), "")
		r.matcher.AddFromFile(filepath.Join(root, ".gitignore"), "") // The last match wins.
	}

	for name := range strings.SplitSeq(git(ctx, root, "ls-files", "-z"), "\x00") {
		insertWithParents(r.tracked, name)
	}

	return r
}

// git returns the output of a git command. It is empty if git is not installed or dir is not in a repository.
func git(ctx context.Context, dir string, args ...string) string {
	// core.fsmonitor names a command, which a downloaded repository must not be able to run.
	out, err := exec.CommandContext(ctx, "git", append([]string{"-C", dir, "-c", "core.fsmonitor="}, args...)...).Output()
	if err != nil {
		return ""
	}

	return string(out)
}

// findRepository returns the rules that apply in dir, which include those of its parents up to the repository's root.
func findRepository(ctx context.Context, dir string) *repository {
	var below []string
	root := dir
	for !isRepository(root) {
		if root == filepath.Dir(root) {
			return openRepository(ctx, dir)
		}

		below = append([]string{root}, below...)
		root = filepath.Dir(root)
	}

	r := openRepository(ctx, root)
	for _, child := range below {
		if r.ignores(child, fs.ModeDir) {
			// The directory is not part of that repository, such as a project below a repository of dotfiles.
			return openRepository(ctx, dir)
		}

		r.loadIgnoreFile(child)
	}

	return r
}

func (r *repository) loadIgnoreFile(dir string) {
	r.matcher.AddFromFile(filepath.Join(dir, ".gitignore"), relative(r.root, dir))
}

func (r *repository) ignores(file string, mode fs.FileMode) bool {
	name := relative(r.root, file)
	return !r.tracked.Has(name) && r.matcher.MatchPath(name, mode.IsDir())
}

var globEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`)

// unignore negates the rules that match dir or a parent. The rules for the files in it still apply.
func (r *repository) unignore(dir string) {
	name := relative(r.root, dir)
	if parent := filepath.Dir(dir); parent != r.root && r.matcher.Match(path.Dir(name)+"/") {
		r.unignore(parent)
		r.matcher.AddPatterns([]byte("/*"), path.Dir(name)) // The siblings stay ignored.
	}

	r.matcher.AddPatterns([]byte("!/"+globEscaper.Replace(name)+"/"), "")
}

func isRepository(dir string) bool { return exists(filepath.Join(dir, ".git")) }

// isEnvironment reports whether dir is a virtual environment or a conda environment. The name is no evidence: in
// reinforcement learning, env is source code.
func isEnvironment(dir string) bool {
	return exists(filepath.Join(dir, "pyvenv.cfg")) || exists(filepath.Join(dir, "conda-meta"))
}

func exists(file string) bool {
	_, err := os.Lstat(file)
	return err == nil
}

// relative returns the slash-separated path from base to target, or target if there is none.
func relative(base, target string) string {
	name, err := filepath.Rel(base, target)
	if err != nil {
		return target
	}

	return filepath.ToSlash(name)
}
