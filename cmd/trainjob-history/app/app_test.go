package app

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/store"
	"github.com/trainjob/controller/test/builders"
)

func run(t *testing.T, args ...string) (string, error) {
	t.Helper()
	var out bytes.Buffer
	cmd := NewCommand()
	cmd.SetArgs(args)
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	err := cmd.ExecuteContext(t.Context())
	return out.String(), err
}

func TestEveryFlagThatIsWrongIsNamed(t *testing.T) {
	_, err := run(t, "--page-address=:8090", "--write-interval=0s", "--log-lines=-1", "--keep-for=-1h", "--page-proxy-ca-file=x", "--bind-address=here")
	for _, flag := range []string{"page-address", "write-interval", "log-lines", "keep-for", "page-proxy-ca-file", "bind-address"} {
		if err == nil || !strings.Contains(err.Error(), "--"+flag+": ") {
			t.Errorf("--%s is not named: %v", flag, err)
		}
	}
}

func TestWithoutACertificateNobodyElseIsServed(t *testing.T) {
	for address, want := range map[string]bool{"127.0.0.1:0": true, "[::1]:8090": true, "localhost:8090": true, ":8090": false, "0.0.0.0:8090": false, "10.0.0.1:8090": false} {
		o := NewOptions()
		o.PageAddress = address
		if err := o.Validate(); (err == nil) != want {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func TestABackupIsAnArchive(t *testing.T) {
	folder := t.TempDir()
	database := filepath.Join(folder, "archive.db")
	archive, err := store.Open(t.Context(), database)
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	job := builders.TrainJob("a")
	if err := archive.Write(t.Context(), []history.Change{{UID: job.UID, Job: job, Summary: history.Summary{Namespace: "default", Name: "a"}}}); err != nil {
		t.Fatal(err)
	}
	copied, streamed := filepath.Join(folder, "copied.db"), filepath.Join(folder, "streamed.db")
	if out, err := run(t, "backup", copied, "--database", database); err != nil {
		t.Fatal(err, out)
	}
	out, err := run(t, "backup", "-", "--database", database)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(streamed, []byte(out), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{copied, streamed} {
		backup, err := store.Open(context.Background(), file)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := backup.Life(t.Context(), job.UID); err != nil {
			t.Errorf("%s: %v", file, err)
		}
		if err := backup.Close(); err != nil {
			t.Error(err)
		}
	}
	if _, err := run(t, "backup", copied+"2", "--database", filepath.Join(folder, "none.db")); err == nil {
		t.Error("an archive that is not there was backed up")
	}
}
