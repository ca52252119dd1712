//go:build unix

package archive

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheckUntracked(t *testing.T) {
	const setup = `sized() { size=$1; shift; files "$@"; truncate -s "$size" "$@"; }
		repo() { git init -q; files train.py src/model.py data/README; commit; }
		`
	for name, tc := range map[string]struct{ script, want string }{
		"a checkpoint":                      {script: "repo; sized 191M ckpt/last.pt; files new.py", want: "/ckpt/last.pt"},
		"shards in a new directory":         {script: "repo; sized 500K $(seq -f out/%g/shard 200)", want: "/out/"},
		"shards beside a tracked file":      {script: "repo; sized 500K $(seq -f data/%g.bin 200)", want: "/data/*.bin"},
		"only what exceeds the limit":       {script: "repo; sized 3M a.pt; sized 2M b; sized 900K c.json", want: "/a.pt /b"},
		"special characters":                {script: "repo; sized 2M 'lr=[1] #2/x?.pt'", want: `/lr=\[1] \#2/x\?.pt`},
		"special characters in a directory": {script: "repo; sized 900K 'run[1]/a' 'run[1]/b'; sized 2M 'c '", want: `/c? /run\[1]/`},
		"the extension of a tracked file":   {script: "repo; sized 800K src/a.py src/b.py", want: "/src/a.py"},
		"the extension of an ignored file":  {script: "repo; sized 800K a.json b.json; echo token.json > .gitignore; files token.json", want: "/a.json"},
		"a checkpoint beside a new script":  {script: "repo; files exp/train.py; sized 2M exp/ckpt/last.pt", want: "/exp/ckpt/last.pt"},
		"a list of what to include":         {script: `repo; sized 2M src/out/last.pt; printf '/*\n!src/\n' > .trainjobignore`, want: "/src/out/last.pt"},
		"a repository without a commit":     {script: "git init -q; sized 600K a.py b.py", want: "/*.py"},
		"an untracked file of another repo": {script: "repo; mkdir lib; cd lib; repo; sized 1100K last.pt", want: "/lib/last.pt"},
		"outside of a repository":           {script: "sized 500K $(seq -f data/%g.bin 9); sized 1025K ckpt/last.pt", want: "/ckpt/last.pt"},

		"tracked files":                         {script: "repo; sized 2M vocab.bin; git add vocab.bin"},
		"the tracked files of another repo":     {script: "repo; mkdir lib; cd lib; sized 2M vocab.bin; repo"},
		"ignored files":                         {script: "repo; sized 2M out/last.pt; echo out > .gitignore"},
		"exactly the limit":                     {script: "repo; sized 512K a b"},
		"small files outside of any repository": {script: "sized 1M a b c"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := newProject(t, setup+tc.script)
			err := mustScan(t, dir).CheckUntracked()
			if (err != nil) != (tc.want != "") {
				t.Fatalf("got error %v, want the lines %q", err, tc.want)
			}
			if err == nil {
				return
			}

			_, lines, _ := strings.Cut(err.Error(), "exclamation mark:")
			var patterns []string
			for line := range strings.SplitSeq(lines, "\n") {
				if strings.HasPrefix(line, "/") {
					patterns = append(patterns, line)
				}
			}
			if got := strings.Join(patterns, " "); got != tc.want {
				t.Errorf("got the lines %q, want %q:\n%v", got, tc.want, err)
			}

			file := filepath.Join(dir, IgnoreFile)
			earlier, _ := os.ReadFile(file)
			all := mustScan(t, dir).Files
			for advice, omits := range map[string]bool{lines: true, strings.ReplaceAll(lines, "\n/", "\n!/"): false} {
				if err := os.WriteFile(file, []byte(string(earlier)+advice), 0o600); err != nil {
					t.Fatal(err)
				}

				d := mustScan(t, dir)
				if err := d.CheckUntracked(); err != nil || (d.Files < all) != omits {
					t.Errorf("with %q, got %d of %d files and error %v", advice, d.Files, all, err)
				}
			}
		})
	}
}

func TestDescribeMissing(t *testing.T) {
	dir := newProject(t, `mkdir lib origin; cd lib; git init -q; files lib.py; commit
		cd ../origin; git init -q; git -c protocol.file.allow=always submodule -q add ../lib third_party/lib
		printf 'version https://git-lfs.github.com/spec/v1\noid sha256:%064d\nsize 12345\n' 0 > vocab.bin
		(cat vocab.bin; seq 1000) > spec.md; commit
		cd ..; git clone -q origin clone; cp origin/vocab.bin clone/untracked`)
	dir = filepath.Join(dir, "clone")
	describe := func() string {
		d := mustScan(t, dir)
		if _, err := d.PackLater(); err != nil {
			t.Fatal(err)
		}
		return strings.Join(d.DescribeMissing(), "\n")
	}

	const update = "git submodule update --init --recursive"
	for _, want := range []string{"not initialized: third_party/lib. ", update, "pointers: vocab.bin. ", "git lfs pull"} {
		if got := describe(); !strings.Contains(got, want) {
			t.Errorf("got warnings %q, want %q", got, want)
		}
	}

	shell(t, dir, "echo vocab.bin > .trainjobignore; echo third_party >> .trainjobignore")
	if got := describe(); got != "" {
		t.Errorf("got warnings about omitted paths: %s", got)
	}

	shell(t, dir, "rm .trainjobignore; echo words > vocab.bin; GIT_ALLOW_PROTOCOL=file "+update)
	if got := describe(); got != "" {
		t.Errorf("got warnings for a whole clone: %s", got)
	}
}

func TestPackLater(t *testing.T) {
	dir := newProject(t, "files a/b c; seq 100000 > d; ln -s d e")
	want, err := mustScan(t, dir).Pack(MaxBytes)
	if err != nil {
		t.Fatal(err)
	}

	got, err := mustScan(t, dir).PackLater()
	if err != nil {
		t.Fatal(err)
	}

	shell(t, dir, "echo edit > c")
	if got.Digest != Digest(want) || got.Digest != Digest(got.Compressed()) || !bytes.Equal(got.Compressed(), got.Compressed()) {
		t.Errorf("got digest %s, and %s after compression, want %s", got.Digest, Digest(got.Compressed()), Digest(want))
	}
}
