//go:build unix

package archive

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestListIgnored(t *testing.T) {
	dir := newProject(t, `git init -q
		printf '%s\n' '*.bin' out/ '*.pyc' '*.egg-info' .cache/ venv/ target/ '*.pem' > .gitignore
		echo notes.txt > .trainjobignore
		files train.py notes.txt 'data/a [1].bin' out/deep/b.bin a.pyc a.egg-info/a .cache/a venv/pyvenv.cfg target/CACHEDIR.TAG key.pem
		head -c 2048 /dev/zero > 'data/a [1].bin'; head -c 1024 /dev/zero > out/deep/b.bin`)

	ignored := mustScan(t, dir).ListIgnored()
	var got []string
	for _, path := range ignored {
		got = append(got, path.Name+" "+path.Size())
	}
	if want := []string{"data/a [1].bin 2.0 KiB", "out 1.0 KiB"}; !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}

	nested, _ := mustScan(t, dir).FindIgnored("./out/deep/b.bin")
	for line, file := range map[string]string{ignored[0].Line: "data/a [1].bin", ignored[1].Line: "out/deep/b.bin", nested.Line: "out/deep/b.bin"} {
		if err := os.WriteFile(filepath.Join(dir, IgnoreFile), []byte("notes.txt\n"+line), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, want := mustScan(t, dir).List(), []string{file, "train.py"}; !slices.Equal(got, want) {
			t.Errorf("with the line %q, got the files %q, want %q", line, got, want)
		}
	}

	for _, name := range []string{"train.py", "notes.txt", "out/missing", "key.pem", "/out"} {
		if path, found := mustScan(t, dir).FindIgnored(name); found {
			t.Errorf("%s: got %+v, want no result", name, path)
		}
	}
}

func TestIncludeBelowDirectoryWithBrackets(t *testing.T) {
	dir := newProject(t, `echo data/ > .gitignore; files 'data/a[1]/x.bin' data/other.bin`)
	found, _ := mustScan(t, dir).FindIgnored("data/a[1]/x.bin")
	if err := os.WriteFile(filepath.Join(dir, IgnoreFile), []byte(found.Line), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := mustScan(t, dir).List(); !slices.Equal(got, []string{found.Name}) {
		t.Errorf("with the line %q, got the files %q", found.Line, got)
	}
}

func TestLargeIgnoredDirectoryIsSampled(t *testing.T) {
	dir := newProject(t, `echo images > .gitignore; mkdir images; cd images; seq 1500 | xargs touch`)
	if ignored := mustScan(t, dir).ListIgnored(); len(ignored) != 1 || !strings.HasPrefix(ignored[0].Size(), "over ") {
		t.Errorf("got %+v, want one directory with a partial size", ignored)
	}
}

func TestRepositoryThatGitRefuses(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give a directory to another user")
	}

	dir := newProject(t, `git init -q; files train.py; commit; chown -R 12345 .`)
	t.Setenv("GIT_CONFIG_NOSYSTEM", "1")
	t.Setenv("SUDO_UID", "")
	if _, err := Scan(t.Context(), dir); err == nil || !strings.Contains(err.Error(), "git config --global --add safe.directory") {
		t.Errorf("got error %v, want git's advice", err)
	}

	t.Setenv("PATH", t.TempDir())
	if files := mustScan(t, dir).List(); !slices.Equal(files, []string{"train.py"}) {
		t.Errorf("without git, got the files %q, want train.py", files)
	}
}

func TestRemnantOfRepository(t *testing.T) {
	dir := newProject(t, `files train.py lib/a.py; mkdir .git; echo 'gitdir: ../.git/modules/lib' > lib/.git`)
	if files := mustScan(t, dir).List(); !slices.Equal(files, []string{"lib/a.py", "train.py"}) {
		t.Errorf("got the files %q, want both scripts", files)
	}
}
