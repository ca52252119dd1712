//go:build linux

package frozen

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/trainjob/controller/pkg/cli/archive"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/transfer"
)

// A TrainJob can wait for months for its first pod, while later plugins upload to its claim.
func TestFrozenStoredArchive(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("install python3")
	}

	c := container{root: t.TempDir(), settings: launch.Settings{Name: "a", Workdir: &launch.Workdir{Claim: "results", Dir: "a"}}}
	must(t, exec.Command("tar", "-xzf", filepath.Join(testdata(), "stored-archive.tar.gz"), "--no-same-owner", "-C", c.root).Run())
	claim := filepath.Join(c.root, "workdir")

	var stored launch.StoredArchive
	reference, err := os.ReadFile(filepath.Join(c.root, "archive", "code.json"))
	must(t, err)
	must(t, json.Unmarshal(reference, &stored))
	code, err := os.ReadFile(filepath.Join(claim, stored.Path))
	must(t, err)

	if got := launch.NewStoredArchive("team", "results", archive.Digest(code)); got != stored {
		t.Errorf("today's plugin stores the archive as %+v, want %+v", got, stored)
	}

	// upload runs today's script, whose input ends after its reply.
	upload := func(inUse ...string) {
		other := launch.NewStoredArchive("team", "results", "sha256:other")
		u := &transfer.Upload{Archive: other, ID: "id", Content: func() []byte { return nil }, Progress: func(transfer.Progress) {}}
		_, err := u.Send(t.Context(), func(ctx context.Context, command []string, stdin io.Reader, stdout io.Writer) error {
			cmd := exec.CommandContext(ctx, command[0], command[1:]...)
			cmd.Stdin, cmd.Stdout = stdin, stdout
			return cmd.Run()
		}, claim, inUse)
		must(t, err)
	}

	upload(stored.Digest)
	must(t, os.WriteFile(filepath.Join(c.root, "archive", "launcher.zip"), stored.Files()["launcher.zip"], 0o644))
	c.run(t, append(c.settings.Wrapper(), "python3", "train.py"), "the stored code has run")

	upload("sha256:another")
	if _, err := os.Stat(filepath.Join(claim, stored.Path)); !os.IsNotExist(err) {
		t.Errorf("got error %v, want today's plugin to remove the old archive once no TrainJob names it", err)
	}
}
