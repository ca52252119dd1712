//go:build unix

package app

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/trainjob/controller/pkg/history/store"
)

// documentedBackupRegexp captures the last arguments of a backup through kubectl exec, and what the shell does with its output.
var documentedBackupRegexp = regexp.MustCompile(`(?m)^\$ kubectl .* backup --database "\$DATABASE" ((?:--gzip )?-) (.*)$`)

// If the kubelet stops, kubectl exec prints only the start of the output, and exits with code 0.
func TestDocumentedBackupOfIncompleteTransfer(t *testing.T) {
	database := filepath.Join(t.TempDir(), "history.db")
	db, err := store.Open(t.Context(), database)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	whole, err := runCommand(t, "backup", "--database", database, "-")
	if err != nil {
		t.Fatal(err)
	}

	for _, page := range []string{"docs/admin/history.md", "CHANGELOG.md"} {
		text, err := os.ReadFile("../../../" + page)
		command := documentedBackupRegexp.FindStringSubmatch(string(text))
		if command == nil {
			t.Fatalf("%s has no backup command (error: %v)", page, err)
		}
		output, err := runCommand(t, append([]string{"backup", "--database", database}, strings.Fields(command[1])...)...)
		if err != nil {
			t.Fatal(err)
		}

		for _, size := range []int{0, 20, len(output) / 2, len(output) / 2 &^ 4095, len(output) - 1, len(output)} {
			t.Run(fmt.Sprintf("%s with %d of %d bytes", filepath.Base(page), size, len(output)), func(t *testing.T) {
				shell := exec.CommandContext(t.Context(), "sh", "-c", "printf previous >history.db; cat "+command[2])
				shell.Dir = t.TempDir()
				shell.Stdin = strings.NewReader(output[:size])
				if out, err := shell.CombinedOutput(); (err == nil) != (size == len(output)) {
					t.Errorf("got error %v, want success only for the whole output:\n%s", err, out)
				}

				want := "previous"
				if size == len(output) {
					want = whole
				}
				if got, err := os.ReadFile(filepath.Join(shell.Dir, "history.db")); string(got) != want {
					t.Errorf("got a backup of %d bytes (error: %v), want %d", len(got), err, len(want))
				}
			})
		}
	}
}

func TestInvalidCompressedBackup(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "history.db")
	if out, err := runCommand(t, "backup", "--database", missing, "--gzip", "-"); err == nil || strings.Contains(out, "\x1f\x8b") {
		t.Errorf("got error %v and output %q, want an error and no gzip stream", err, out)
	}
	if _, err := runCommand(t, "backup", "--gzip", missing); err == nil || !strings.Contains(err.Error(), "omit --gzip") {
		t.Errorf("got error %v, want one about --gzip", err)
	}
}
