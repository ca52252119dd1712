//go:build unix

package archive

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// shell runs a script in dir. In the script, "files A B" creates empty files and their directories.
func shell(t *testing.T, dir, script string) string {
	t.Helper()

	cmd := exec.Command("sh", "-ec", `files() { for f; do mkdir -p "$(dirname "$f")"; : > "$f"; done; }
		commit() { git add .; git -c user.name=a -c user.email=a@example.com commit -qm a; }
		`+script)
	cmd.Dir = dir

	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}

	return string(out)
}

// newProject creates a directory with a script, and hides the developer's git configuration.
func newProject(t *testing.T, script string) string {
	t.Helper()
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CONFIG_HOME", "")

	dir := t.TempDir()
	shell(t, dir, script)

	return dir
}

func mustScan(t *testing.T, dir string) *Directory {
	t.Helper()

	d, err := Scan(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}

	return d
}

func listFiles(d *Directory) []string {
	return slices.DeleteFunc(d.paths(), func(name string) bool { return d.entries[name].info.IsDir() })
}

func TestSelection(t *testing.T) {
	for name, tc := range map[string]struct{ script, dir, want string }{
		"a pattern with a slash is anchored": {
			script: `echo 'data/*' > .gitignore; files data/a.bin src/p/data/__init__.py`,
			want:   "src/p/data/__init__.py",
		},
		"a parent and a submodule have their own rules": {
			script: `git init -q lib; (cd lib; echo '*.o' > .gitignore; commit)
				git init -q top; cd top; git -c protocol.file.allow=always submodule add "$PWD/../lib" a/b/lib
				echo '*.log' > .gitignore; echo /b/tmp > a/.gitignore; echo local >> .git/modules/a/b/lib/info/exclude
				cd a/b; files x.log x.o tmp lib/x.log lib/x.o lib/local`,
			dir:  "top/a/b",
			want: "lib/x.log x.o",
		},
		"a tracked file is not ignored": {
			script: `git init -q; files logging.py logs/keep; commit; echo 'log*' > .gitignore; files log.txt logs/other`,
			want:   "logging.py logs/keep",
		},
		"global and local excludes apply in a worktree": {
			script: `git init -q a; cd a; files x; commit; echo y >> .git/info/exclude; git worktree add ../b; files ../b/y ../b/z
				mkdir -p ~/.config/git; echo z > ~/.config/git/ignore`,
			dir:  "b",
			want: "x",
		},
		"the repository ignores the whole directory": {
			script: `git init -q; echo '*' > .gitignore; files p/train.py p/out; echo out > p/.gitignore`,
			dir:    "p",
			want:   "train.py",
		},
		"the ignore file overrides git": {
			script: `git init -q; files docs/a; commit; echo '*.pkl' > .gitignore; printf '!vocab.pkl\ndocs' > .trainjobignore; files a.pkl vocab.pkl`,
			want:   "vocab.pkl",
		},
		"the ignore file reaches into ignored directories": {
			script: `printf 'data/\nconf/\n*.key' > .gitignore; printf '!data/a/vocab\n!data/small/\n!conf/' > .trainjobignore
				files data/a/vocab data/a/big data/big data/small/x conf/a conf/a.key`,
			want: "conf/a data/a/vocab data/small/x",
		},
		"defaults": {
			script: `git init -q; mkfifo pipe; files .env a/.env a/__pycache__/x py312/pyvenv.cfg conda/conda-meta/x env/cartpole.py`,
			want:   "env/cartpole.py",
		},
		"the ignore file overrides the defaults":        {script: `echo '!.env' > .trainjobignore; files .env`, want: ".env"},
		"a pattern does not match the directory itself": {script: `echo '.*' > .trainjobignore; files .a b`, want: "b"},
	} {
		t.Run(name, func(t *testing.T) {
			files := listFiles(mustScan(t, filepath.Join(newProject(t, tc.script), tc.dir)))
			files = slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "ignore") })
			if got := strings.Join(files, " "); got != tc.want {
				t.Errorf("got files %q, want %q", got, tc.want)
			}
		})
	}
}

// TestSelectionMatchesGit compares random combinations of patterns in nested ignore files with git.
func TestSelectionMatchesGit(t *testing.T) {
	dir := newProject(t, `git init -q; for a in . a b data; do for b in . a data 'x y'; do
		files "$a/$b/x.py" "$a/$b/y.pkl" "$a/$b/#z" "$a/$b/é"; done; done; files tracked.pkl data/a/t; git add tracked.pkl data/a/t`)
	segments := []string{"*", "**", "a", "b", "data", "*.py", "**.pkl", "?", "[ab]", "[!a]*", `\#z`, "x y", "é", "[[:alpha:]].py", "d*a"}
	random := mathrand.New(mathrand.NewPCG(1, 2))
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }

	for range 150 {
		rules := map[string]string{}
		for _, file := range []string{".git/info/exclude", ".gitignore", "a/.gitignore", "data/a/.gitignore"} {
			for range random.IntN(5) {
				parents := pick("", "", pick(segments...)+"/", pick(segments...)+"/"+pick(segments...)+"/")
				rules[file] += pick("", "", "!") + pick("", "", "/") + parents + pick(segments...) + pick("", "", "/") + pick("\n", " \n", "\r\n")
			}

			if err := os.WriteFile(filepath.Join(dir, file), []byte(rules[file]), 0o600); err != nil {
				t.Fatal(err)
			}
		}

		want := strings.Split(strings.Trim(shell(t, dir, "git ls-files -z --cached --others --exclude-standard"), "\x00"), "\x00")
		slices.Sort(want)
		if diff := cmp.Diff(want, listFiles(mustScan(t, dir))); diff != "" {
			t.Errorf("unexpected files for %q (-git +got):\n%s", rules, diff)
		}
	}
}

func TestPack(t *testing.T) {
	dir := newProject(t, `echo secret > shared.py; mkdir -p p/empty p/lib; cd p; echo 'echo hello' > lib/run.sh; chmod 700 lib/run.sh
		ln -s ../shared.py common.py; ln -s "$PWD/lib" absolute; ln -s . loop; files .env; ln -s .env ignored`)

	d := mustScan(t, filepath.Join(dir, "p"))
	if len(d.Warnings) != 2 || !strings.HasPrefix(d.Warnings[0], "common.py is a link to ../shared.py") {
		t.Errorf("got warnings %q, want one for common.py and one for ignored", d.Warnings)
	}
	if d.Contains("common.py") || !d.Contains("absolute/run.sh") {
		t.Error("Contains must follow only the links to selected files")
	}

	first, err := d.Pack(MaxBytes)
	if err != nil {
		t.Fatal(err)
	}

	shell(t, dir, "touch -t 197101010000 p/lib/run.sh")
	if second, err := mustScan(t, filepath.Join(dir, "p")).Pack(len(first)); err != nil || !bytes.Equal(first, second) {
		t.Errorf("got another archive for the same content (error: %v)", err)
	}

	if err := os.WriteFile(filepath.Join(dir, "code.tgz"), first, 0o600); err != nil {
		t.Fatal(err)
	}

	shell(t, dir, "rm -r p shared.py; mkdir q; cd q; tar xzf ../code.tgz; absolute/run.sh; test -d empty; test ! -e common.py")
}

func TestLimits(t *testing.T) {
	expectTooLarge := func(t *testing.T, err error, want string) {
		t.Helper()
		if _, ok := errors.AsType[*TooLargeError](err); !ok || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want a TooLargeError with %q", err, want)
		}
	}

	t.Run("a dataset is rejected by its size", func(t *testing.T) {
		dir := newProject(t, "files train.py data/shard")
		if err := os.Truncate(filepath.Join(dir, "data/shard"), 50<<30); err != nil {
			t.Fatal(err)
		}

		_, err := Scan(t.Context(), dir)
		expectTooLarge(t, err, "are:\n    50 GiB  data/ (50 GiB in data/shard)")
	})

	t.Run("too many files", func(t *testing.T) {
		_, err := Scan(t.Context(), newProject(t, fmt.Sprintf("mkdir images; cd images; seq %d | xargs touch", MaxEntries)))
		expectTooLarge(t, err, "images/")
	})

	t.Run("the limit of Pack applies after compression", func(t *testing.T) {
		dir := newProject(t, "head -c 100000 /dev/zero > zeros")
		if _, err := mustScan(t, dir).Pack(1000); err != nil {
			t.Fatal(err)
		}

		noise := make([]byte, 1000)
		rand.Read(noise)
		if err := os.WriteFile(filepath.Join(dir, "noise"), noise, 0o600); err != nil {
			t.Fatal(err)
		}

		_, err := mustScan(t, dir).Pack(1000)
		expectTooLarge(t, err, "after compression")
	})

	t.Run("a home directory", func(t *testing.T) {
		dir := newProject(t, "files .ssh/id_rsa")
		t.Setenv("HOME", dir)
		if _, err := Scan(t.Context(), dir); err == nil || !strings.Contains(err.Error(), "home directory") {
			t.Errorf("got error %v, want the home directory to be rejected", err)
		}
	})
}
