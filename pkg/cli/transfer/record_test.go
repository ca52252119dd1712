//go:build unix

package transfer

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/trainjob/controller/pkg/cli/archive"
)

// TestResultsAreNotUploaded copies from a run that has uploaded train.py and conf, and scans the project again.
func TestResultsAreNotUploaded(t *testing.T) {
	remote := t.TempDir()
	shell(t, remote, `mkdir -p out/step-5 conf .trainjob/code/1; touch out/step-5/model.pt 'out/[a] "é"' last.pt train.py conf/saved.yaml
		ln -s step-5 out/latest; echo '"train.py"' > .trainjob-fetched
		echo '{"upload": {"train.py": "old", "conf": "directory"}}' > .trainjob/code/1/plan.json`)

	const allOfOut = `out/[a] "é" out/latest out/step-5/model.pt `
	for name, tc := range map[string]struct{ before, source, dest, after, dir, uploaded, omitted string }{
		"a directory":          {source: "out", omitted: "out/"},
		"a file":               {source: "out/step-5/model.pt", omitted: "model.pt"},
		"under another name":   {source: "last.pt", dest: "conf/best.pt", omitted: "conf/best.pt"},
		"into new directories": {source: "last.pt", dest: "conf/out/step-5/model.pt", omitted: "conf/out/"},
		"everything":           {source: ".", omitted: "conf/saved.yaml last.pt out/"},
		"an uploaded file":     {source: "train.py"},
		"a moved directory":    {source: "out", after: "mv out conf/old", omitted: "conf/old/"},
		"a deleted directory":  {source: "out", after: "rm -r out; mkdir out; touch out/latest", uploaded: "out/latest "},
		"an existing directory": {
			before: "mkdir out; touch out/mine", source: "out", uploaded: "out/mine ", omitted: `out/[a] "é" out/latest out/step-5/`,
		},
		"a new file among the results": {
			source: "out", after: "touch out/plot.py", uploaded: "out/plot.py ", omitted: `out/[a] "é" out/latest out/step-5/`,
		},
		"a copy above the project": {source: ".", dir: "conf", after: "touch conf/train.py", omitted: "saved.yaml"},
		"a tracked file":           {source: "last.pt", after: "git init -q; git add last.pt", uploaded: "last.pt "},
		"an included file": {
			source: "out", after: "echo '!out/step-5/model.pt' > .trainjobignore", uploaded: "out/step-5/model.pt ", omitted: `out/[a] "é" out/latest`,
		},
		"an included directory":          {source: "out", after: "echo '!out/' > .trainjobignore", uploaded: allOfOut},
		"an included existing directory": {before: "mkdir out", source: "out", after: "echo '!out' > .trainjobignore", uploaded: allOfOut},
		"a list of what to include": {
			source: "out", dest: "conf", after: `printf '/*\n!conf/\n!*.py\n!*.pt' > .trainjobignore`, omitted: "conf/out/",
		},
	} {
		t.Run(name, func(t *testing.T) {
			local := t.TempDir()
			t.Setenv("HOME", t.TempDir())
			shell(t, local, "mkdir conf; touch train.py; "+tc.before)
			for range 2 {
				if _, err := receive(send(t, remote, tc.source), tc.source, filepath.Join(local, tc.dest), nil); err != nil {
					t.Fatal(err)
				}
			}

			if lines := shell(t, local, "find . -name .trainjob-fetched -exec sort {} + | uniq -d"); lines != "" {
				t.Errorf("the second copy listed %s again", lines)
			}

			shell(t, local, tc.after)
			d, err := archive.Scan(t.Context(), filepath.Join(local, tc.dir))
			if err != nil {
				t.Fatal(err)
			}

			if got, want := strings.Join(d.List(), " "), tc.uploaded+"train.py"; got != want {
				t.Errorf("got uploaded files %q, want %q", got, want)
			}
			if got := strings.Join(d.Fetched, " "); got != tc.omitted || len(d.Withheld) > 0 {
				t.Errorf("got omitted paths %q and withheld paths %q, want only %q", got, d.Withheld, tc.omitted)
			}
			for _, name := range d.Fetched {
				if d.Contains(name) {
					t.Errorf("%s is uploaded", name)
				}
			}
		})
	}
}

func TestCopyWithoutRecord(t *testing.T) {
	remote, local := t.TempDir(), t.TempDir()
	shell(t, remote, "touch a b")
	shell(t, local, "mkdir .trainjob-fetched")

	warnings, err := receive(send(t, remote, "."), ".", local, nil)
	if got := shell(t, local, "ls"); err != nil || got != "a b" || strings.Count(warnings, "run would upload them") != 1 {
		t.Errorf("got files %q, warnings %q and error %v, want the whole copy and one warning", got, warnings, err)
	}
}
