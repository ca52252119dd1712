package workdir

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/transfer"
)

func TestLocateDeletedTrainJob(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("install python3")
	}

	claim := t.TempDir()
	for dir, name := range map[string]string{"gpt": "other", "gpt-x7k2p": "gpt", "sweep/a": "twice", "sweep/b c": "twice", ".snapshot/gpt": "gpt"} {
		if err := os.MkdirAll(filepath.Join(claim, dir, launch.LogDir, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}

	for name, tc := range map[string]struct{ job, workdir, want, wantErr string }{
		"another run has the directory with its name": {job: "gpt", workdir: "results", want: "gpt-x7k2p"},
		"the default directory is another run's":      {job: "gpt", workdir: "results:gpt", want: "gpt-x7k2p"},
		"the default directory is one of several":     {job: "twice", workdir: "results:sweep/a", want: "sweep/a"},
		"several directories":                         {job: "twice", workdir: "results", wantErr: "  --workdir results:sweep/a\n  --workdir 'results:sweep/b c'\n"},
		"no directory":                                {job: "sweep", workdir: "results", wantErr: "no directory on claim results has its record"},
	} {
		t.Run(name, func(t *testing.T) {
			command := transfer.DirectoriesCommand(claim, ".", tc.job)
			listed, runErr := exec.CommandContext(t.Context(), command[0], command[1:]...).Output()
			runs, receiveErr := transfer.ReceiveDirectories(bytes.NewReader(listed))
			workdir, parseErr := launch.ParseWorkdir(tc.workdir, tc.job)
			if err := errors.Join(runErr, receiveErr, parseErr); err != nil {
				t.Fatal(err)
			}

			d := &Directory{Settings: launch.Settings{Workdir: workdir}, deletedJob: tc.job}
			err := d.selectFrom(runs, "results")
			if (err == nil) != d.IsLocated() || (err == nil) != (tc.wantErr == "") || !strings.Contains(fmt.Sprint(err), tc.wantErr) {
				t.Errorf("got error %v, want %q", err, tc.wantErr)
			}
			if err == nil && workdir.Dir != tc.want {
				t.Errorf("got directory %q, want %q", workdir.Dir, tc.want)
			}
		})
	}
}
