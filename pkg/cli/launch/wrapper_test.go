package launch

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseWrapper(t *testing.T) {
	want := Settings{Name: "a", Workdir: &Workdir{Claim: "results", Dir: "$(HOME)$$", Named: true}, Requirements: "r.txt", Image: "i"}
	got, found := parseWrapper(want.Wrapper())
	if !found || got.ID == "" {
		t.Fatalf("got %+v and %t, want settings with an ID", got, found)
	}

	if again, _ := parseWrapper(got.Wrapper()); again.ID == got.ID {
		t.Error("a second command has the same ID")
	}

	want.ID = got.ID
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected settings (-want +got):\n%s", diff)
	}

	if _, found := parseWrapper([]string{"python3", "train.py", "{}"}); found {
		t.Error("parsed another command")
	}
}

// TestLauncher checks that the launcher agrees with this package. The directory tests covers its behavior.
func TestLauncher(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil || runtime.GOOS != "linux" {
		t.Skip("requires python3 on Linux")
	}

	root := t.TempDir()
	relocate := strings.NewReplacer(RootDir+"/", root+"/").Replace
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	run := func(args []string) string {
		t.Helper()
		for i := range args {
			args[i] = relocate(args[i])
		}

		out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput()
		if err != nil {
			t.Fatalf("%v:\n%s", err, out)
		}

		return string(out)
	}

	var code bytes.Buffer
	compressor := gzip.NewWriter(&code)
	archive := tar.NewWriter(compressor)
	must(archive.WriteHeader(&tar.Header{Name: "train.py", Mode: 0o644}))
	must(archive.Close())
	must(compressor.Close())
	must(os.Mkdir(relocate(ArchiveDir), 0o755))
	for name, content := range Files(code.Bytes()) {
		must(os.WriteFile(filepath.Join(relocate(ArchiveDir), name), content, 0o444))
	}

	settings := Settings{Name: "gpt", Workdir: &Workdir{Claim: "results", Dir: "a/b"}}
	output := run(append(settings.Wrapper(), "ls", "train.py"))
	log := run(settings.Enter([]string{"sh", "-c", "cat " + LogDir + "/gpt/*"}, EnterOptions{}))
	for _, got := range []string{output, log} {
		if !strings.Contains(got, "a/b on claim results ") || !strings.Contains(got, "train.py\n") {
			t.Errorf("got %q, want the directory and the uploaded file", got)
		}
	}
}
