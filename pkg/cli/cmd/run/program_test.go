package run

import (
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestWithSlashes(t *testing.T) {
	root := t.TempDir()
	if err := os.CopyFS(root, fstest.MapFS{"outside.py": {}, "p/train.py": {}, "p/a/b.yaml": {}, "p/my runs/lr=1/c.pt": {}}); err != nil {
		t.Fatal(err)
	}
	dir := os.DirFS(root + "/p")

	for arg, want := range map[string]string{
		`.\train.py`:                "./train.py",
		`a\b.yaml`:                  "a/b.yaml",
		`./a\b.yaml`:                "./a/b.yaml",
		`.\a\`:                      "./a/",
		`.\`:                        "./",
		`--config=.\a\b.yaml`:       "--config=./a/b.yaml",
		`.\my runs\lr=1\c.pt`:       "./my runs/lr=1/c.pt",
		`resume=my runs\lr=1\c.pt`:  "resume=my runs/lr=1/c.pt",
		`a\d+=a\b.yaml`:             `a\d+=a/b.yaml`,
		`a\d+`:                      `a\d+`,
		`a\.`:                       `a\.`,
		`a\..`:                      `a\..`,
		`\a`:                        `\a`,
		`--separator=\`:             `--separator=\`,
		`.\a\missing`:               `.\a\missing`,
		`..\outside.py`:             `..\outside.py`,
		`python .\train.py && ls a`: `python .\train.py && ls a`,
		"":                          "",
	} {
		args := []string{"python", arg}
		if got := withSlashes(args, dir, '\\'); !slices.Equal(got, []string{"python", want}) {
			t.Errorf("%s on Windows: got %q, want %q", arg, got, want)
		}
		if got := withSlashes(args, dir, '/'); !slices.Equal(got, []string{"python", arg}) {
			t.Errorf("%s on Linux: got %q, want no change", arg, got)
		}
	}

	if got := withSlashes([]string{`.\a\missing.sh`}, dir, '\\'); got[0] != "./a/missing.sh" {
		t.Errorf("got %q for a missing script, want the form in which it is reported as missing", got)
	}
}

func TestListPossibleScripts(t *testing.T) {
	for name, tc := range map[string]struct {
		script string
		want   []possibleScript
	}{
		"behind env":         {script: "env A=1 ./tool", want: []possibleScript{{path: "./tool", isExecuted: true}}},
		"an argument":        {script: "python ./tool", want: []possibleScript{{path: "./tool"}}},
		"an interpreter":     {script: `nice sh "./my tool"`, want: []possibleScript{{path: "./my tool", isScript: true}}},
		"a comment":          {script: "echo ./a.sh # ./b.sh"},
		"the longest script": {script: strings.Repeat("./a.sh\n", 18_000), want: []possibleScript{{path: "./a.sh", isScript: true, isExecuted: true}}},
	} {
		got := listPossibleScripts([]string{"bash", "-c", tc.script})
		got = slices.DeleteFunc(got, func(script possibleScript) bool { return !strings.HasPrefix(script.path, "./") })
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, tc.want)
		}
	}
}
