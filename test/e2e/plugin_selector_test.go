//go:build linux

package e2e

import (
	"path/filepath"
	"testing"
)

// TestPluginSelector copies from several TrainJobs at once, one of which lacks the file.
func TestPluginSelector(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)
	p, _ := newWorkdirProject(t)
	p.write("save.sh", `echo "trained $1"; [ "$1" = b ] || echo "weights of $1" > model.pt`)
	for _, name := range []string{"a", "b", "c"} {
		p.job = name
		p.run("--detach", "--nodes=1", "--workdir=results", "--label=sweep=lr", "--", "sh", "save.sh", name).ExpectExit(0)
	}

	p.user.Start(t, "logs", "-f", "-l", "sweep=lr").ExpectExit(0, "[a] [pod 0] trained a\n", "[b] [pod 0] trained b\n", "[c] [pod 0] trained c\n")

	dest := filepath.Join(t.TempDir(), "models")
	command := p.user.Start(t, "cp", "-l", "sweep=lr", "model.pt", dest).ExpectExit(1, "[a] Copied 1 file", "[b] error: ", "[c] Copied 1 file")
	t.Log("\n" + command.Transcript())
	for _, name := range []string{"a", "c"} {
		if got, want := readFile(t, dest, name, "model.pt"), "weights of "+name+"\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	p.expectNoHelperPods()

	if got := p.fetch("trainjob.trainer.kubeflow.org/c:model.pt"); got != "weights of c\n" {
		t.Errorf("got %q for a name as -o name prints it, want the model of c", got)
	}
}
