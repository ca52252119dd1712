//go:build unix

package transfer

import (
	"strings"
	"testing"

	utilruntime "k8s.io/apimachinery/pkg/util/runtime"

	"github.com/trainjob/controller/test/util/gitenv"
)

func TestMain(m *testing.M) {
	utilruntime.Must(gitenv.Clear())
	m.Run()
}

func TestCopyIsNoGitRepository(t *testing.T) {
	for name, head := range map[string]string{
		"reference": "echo 'ref: refs/heads/main' > HEAD",
		"object ID": "echo " + strings.Repeat("A1", 20) + " > HEAD",
		"link":      "ln -s refs/heads/main HEAD",
	} {
		t.Run(name, func(t *testing.T) {
			remote := t.TempDir()
			shell(t, remote, `mkdir -p out/objects out/refs; cd out
				printf '[core]\nrepositoryformatversion = 0\nworktree = .\nfsmonitor = "touch ran; false"\n' > config; `+head)
			t.Chdir(t.TempDir())

			warnings, err := receive(send(t, remote, "out"), "out", ".", nil)
			if err != nil || !strings.Contains(warnings, "HEAD is copied as HEAD.remote") {
				t.Fatalf("got warnings %q and error %v, want a warning about HEAD", warnings, err)
			}

			const status = "git -c safe.bareRepository=all status >/dev/null 2>&1 || true; LC_ALL=C ls"
			if got, want := shell(t, "out", status), "HEAD.remote config objects refs"; got != want {
				t.Errorf("files after git status = %q, want %q", got, want)
			}
			if got := shell(t, "out", "mv HEAD.remote HEAD; "+status); !strings.Contains(got, "ran") {
				t.Errorf("got files %q: git does not run the command even with a HEAD, so the test shows nothing", got)
			}
		})
	}
}

func TestCopyRenamesOnlyGitHead(t *testing.T) {
	remote := t.TempDir()
	shell(t, remote, "mkdir a b; echo weights > a/HEAD; echo 'ref: refs/heads/main' | tee a/notes b/head")

	local := t.TempDir()
	_, err := receive(send(t, remote, "."), ".", local, nil)
	if got, want := shell(t, local, "LC_ALL=C ls a/* b/*"), "a/HEAD a/notes b/head.remote"; err != nil || got != want {
		t.Errorf("got files %q and error %v, want %q", got, err, want)
	}
}
