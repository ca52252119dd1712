//go:build linux

package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/trainjob/controller/test/util/plugin"
)

// TestPluginSharedDirectory runs a sweep in one directory, in which each run writes the same file.
func TestPluginSharedDirectory(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)
	p, claim := newWorkdirProject(t)
	p.write("save.sh", `echo started; until [ -e "go-$1" ]; do sleep 0.1; done; mkdir -p out; echo "$1" > "out/$2"`)
	start := func(name, file string) *plugin.Command {
		p.job = name
		return p.run("--nodes=1", "--workdir=results:gpt", "--", "sh", "save.sh", name, file).WaitFor("started\n")
	}
	finish := func(name string, command *plugin.Command) {
		plugin.WriteFile(t, claim, "gpt/go-"+name, "")
		command.ExpectExit(0)
	}

	finish("base", start("base", "base.pt"))
	best := start("best", "model.pt")
	second := start("second", "model.pt")
	third := start("third", "model.pt")
	finish("best", best)
	finish("second", second)
	finish("third", third)
	env.DeleteTrainJob(t, p.namespace, "third")

	dest := filepath.Join(t.TempDir(), "best.pt")
	command := p.user.Start(t, "cp", "--runtime", p.runtime, "best:out/model.pt", dest).
		ExpectExit(1, "did not copy out/model.pt", "third also ran")
	p.followHint(command, "anyway, run:").ExpectExit(0)
	if got := readFile(t, dest); got != "third\n" {
		t.Errorf("got the model %q, want the last one", got)
	}

	got := p.fetch("best:out/base.pt") + p.fetch("third:out/base.pt", "--workdir=results:gpt", "--runtime", p.runtime)
	if got != "base\nbase\n" {
		t.Errorf("got %q, want the file of the earlier run twice", got)
	}
	p.fetch("base:out/base.pt")
	p.user.Start(t, "cp", "base:out", t.TempDir()).ExpectExit(1, "Copied 1 file", "did not copy out/model.pt")
}

// TestPluginLogsFromClaim deletes the pods of a Complete run, as a drain does.
func TestPluginLogsFromClaim(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)
	p, _ := newWorkdirProject(t)
	p.run("--workdir=results", "--", `echo "first of $JOB_COMPLETION_INDEX"; echo "last of $JOB_COMPLETION_INDEX"`).ExpectExit(0)
	expect := func(flags, want string) {
		t.Helper()
		command := p.user.Start(t, append([]string{"logs", p.job}, strings.Fields(flags)...)...).ExpectExit(0, "from directory job-")
		t.Log("\n" + command.Transcript())
		if !strings.HasSuffix(command.Stdout(), want) || strings.Count(command.Stdout(), want) != 1 {
			t.Errorf("with %q: got %q, want it to end with %q", flags, command.Stdout(), want)
		}
	}

	env.Kubectl(t, "-n", p.namespace, "delete", "pods", "-l", "batch.kubernetes.io/job-completion-index=0")
	expect("--tail=1", "[pod 0] last of 0\n[pod 1] last of 1\n")

	env.Kubectl(t, "-n", p.namespace, "delete", "pods", "--all")
	expect("", "[pod 1] first of 1\n[pod 1] last of 1\n")
	expect("--attempt=1 --index=0", "[pod 0] first of 0\n[pod 0] last of 0\n")
	expect("--follow --tail=1", "[pod 0] last of 0\n[pod 1] last of 1\n")
	p.expectNoHelperPods()
}
