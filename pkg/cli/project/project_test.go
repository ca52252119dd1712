package project

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"golang.org/x/text/encoding/unicode"

	"github.com/trainjob/controller/pkg/cli/launch"
)

func TestRead(t *testing.T) {
	named := &launch.Project{Name: "my-lib"}
	withScript := &launch.Project{Name: "my-lib", Scripts: map[string]string{"mylib-train": "mylib.cli:main"}}

	for name, tc := range map[string]struct {
		file    string
		text    string
		want    *launch.Project
		wantErr string
	}{
		"the standard table": {
			file: "pyproject.toml",
			text: "[project]\nname = 'my-lib' # comment\n[project.scripts]\nmylib-train = \"mylib.cli:main [gpu]\"\n\"../x\" = \"a:b\"\n",
			want: withScript,
		},
		"Poetry": {
			file: "pyproject.toml",
			text: "[tool.poetry]\nname = \"my-lib\"\n[tool.poetry.scripts]\nmylib-train = \"mylib.cli:main\"\nother = {reference = \"a.sh\"}\n",
			want: withScript,
		},
		"only settings of tools": {file: "pyproject.toml", text: "[tool.ruff]\nname = \"a\"\n"},
		"invalid TOML":           {file: "pyproject.toml", text: "[project\n", wantErr: "pyproject.toml is invalid"},
		"setup.cfg": {
			file: "setup.cfg",
			text: "[flake8]\nname = a\n[metadata]\nauthor_name = b\n\nname = my-lib\n" +
				"[options.entry_points]\nconsole_scripts =\n  # old = a:b\n  mylib-train = mylib.cli:main\npytest11 =\n  plugin = a:b\n",
			want: withScript,
		},
		"a name in another section": {file: "setup.cfg", text: "[metadata]\nlicense = MIT\n[other]\nname = a\n"},
		"setup.py": {
			file: "setup.py",
			text: "import setuptools\nops = Extension(name='ops')\nsetuptools.setup(\n  # name='old',\n  ext_modules=[Extension(name='a', b=c())],\n" +
				"  name = \"my-lib\",\n  entry_points={'console_scripts': ['mylib-train=mylib.cli:main'], 'other': ['a = b:c']},\n)\n",
			want: withScript,
		},
		"a name in a variable":  {file: "setup.py", text: "NAME = 'my-lib'\nif __name__ == '__main__':\n  setup(name=NAME)\n", want: named},
		"a computed name":       {file: "setup.py", text: "setup(name=about['name'])\n", want: &launch.Project{}, wantErr: "is unknown"},
		"another kind of setup": {file: "setup.py", text: "def setup(rank):\n  pass\n"},
	} {
		utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(tc.text)
		if err != nil {
			t.Fatal(err)
		}

		for _, text := range []string{tc.text, "\ufeff" + strings.ReplaceAll(tc.text, "\n", "\r\n"), utf16} {
			got, err := Read(fstest.MapFS{tc.file: {Data: []byte(text)}}, func(name string) bool { return name == tc.file })
			if diff := cmp.Diff(tc.want, got, cmpopts.EquateEmpty()); diff != "" {
				t.Errorf("%s: unexpected project for %q (-want +got):\n%s", name, text, diff)
			}
			if (err != nil) != (tc.wantErr != "") || err != nil && !strings.Contains(err.Error(), tc.wantErr) {
				t.Errorf("%s: got error %v, want %q", name, err, tc.wantErr)
			}
		}
	}
}

func TestFindWorkerStart(t *testing.T) {
	for script, want := range map[string]string{
		"mp.spawn(work, nprocs=2)":                                     "mp.spawn",
		"def work(local_rank): pass\ntorch.multiprocessing.spawn(a)":   "multiprocessing.spawn",
		"p = mp.Process(target=work)":                                  "mp.Process",
		"from torch.multiprocessing import Queue, spawn\nspawn(work)":  "spawn",
		"if 'LOCAL_RANK' in os.environ: work()\nelse: mp.spawn(work)":  "",
		"  # mp.spawn(work)":                                           "",
		"seeds = sequence.spawn(4)\nchild = pexpect.spawn('ls')":       "",
		"def spawn(agent): pass\nmp.set_start_method('spawn')":         "",
		"memory = psutil.Process().memory_info()\ntemp.Process(value)": "",
	} {
		if got := FindWorkerStart(script); got != want {
			t.Errorf("%q: got %q, want %q", script, got, want)
		}
	}
}
