//go:build linux

package e2e

import (
	"crypto/rand"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/plugin"
)

// followHint runs the plugin's command that follows a regular expression in the output of another one.
func (p *project) followHint(command *plugin.Command, before string) *plugin.Command {
	p.t.Helper()
	p.t.Log("\n" + command.Transcript())

	return p.user.Start(p.t, strings.Fields(command.Find(before+`\s+kubectl trainjob (.*)`))...)
}

// slowSaveScript takes longer to save than Kubernetes and torchrun allow by default.
const slowSaveScript = `import pathlib, signal, sys, time
checkpoint = pathlib.Path("checkpoint")
saves = int(checkpoint.read_text()) if checkpoint.exists() else 0
def save(*_):
    time.sleep(40)
    checkpoint.write_text(str(saves + 1))
    sys.exit()
signal.signal(signal.SIGTERM, save)
print("resumed after", saves, "saves")
if saves < 2:
    time.sleep(3600)
`

// testWorkdirContinue continues at once after a deletion and after a deadline.
func testWorkdirContinue(t *testing.T) {
	p, _ := newWorkdirProject(t)
	p.write("slow.py", slowSaveScript)
	run := func(flags string) *plugin.Command {
		return p.run(strings.Fields("--nodes=1 --grace-period=5m --workdir=results " + flags + " -- slow.py")...)
	}

	first := run("").WaitFor("resumed after 0 saves")
	first.Interrupt()
	p.followHint(first.ExpectExit(130), "To reattach:").WaitFor("resumed after 0 saves")
	env.NewShell(t).Run(t, first.Find(`To stop it: +(.*)`))
	run("--workdir=results:" + first.Find(`Directory: (\S+)`)).WaitFor("resumed after 1 saves")

	env.ExpireDeadline(t, p.namespace, p.job)
	p.waitForState(trainer.TrainJobFailed, defaultTimeout)
	flags := p.user.Start(t, "status", p.job).ExpectExit(0).Find(`(?m)^  (--workdir .*)`)
	p.job = "last"
	t.Log("\n" + run(flags).ExpectExit(0, "resumed after 2 saves").Transcript())
}

// testWorkdirEdits changes uploaded files both on the claim and in the project.
func testWorkdirEdits(t *testing.T) {
	p, _ := newWorkdirProject(t)
	p.write("config.yaml", "uploaded")
	p.write("main.sh", "printf rewritten > config.yaml; printf trained > model")
	run := func(name, workdir string) *plugin.Command {
		p.job = name
		return p.run("--nodes=1", "--workdir="+workdir, "--", "sh", "main.sh")
	}
	workdir := "results:" + run("job", "results").ExpectExit(0).Find(`Directory: (\S+)`)

	p.write("config.yaml", "edited")
	p.followHint(p.user.Start(t, "cp", "--workdir=results", "job:.", p.source).ExpectExit(1), "next to yours, run:").ExpectExit(0)
	for file, want := range map[string]string{"config.yaml": "edited", "config.yaml.remote": "rewritten", "model": "trained"} {
		if got := readFile(t, p.source, file); got != want {
			t.Errorf("%s: got %q, want %q", file, got, want)
		}
	}

	editScript := func(text string) { p.exec(strings.NewReader(text), "-i", "tee", "main.sh").ExpectExit(0) }
	editScript("echo first edit")
	conflict := run("conflict", workdir).ExpectExit(1, "something else wrote: config.yaml, main.sh.")
	t.Log("\n" + conflict.Transcript())
	if strings.Contains(conflict.Output(), "Repeat your run command") {
		t.Error("expected no advice to repeat the run")
	}

	t.Log("The user keeps the versions on the claim.")
	p.user.Start(t, "cp", "conflict:main.sh", p.source).ExpectExit(0)
	p.write(".trainjobignore", "config.yaml")
	run("kept", workdir).ExpectExit(0, "first edit")

	t.Log("The user prefers the upload.")
	editScript("echo second edit")
	run("again", workdir).ExpectExit(1, "something else wrote: main.sh.")
	p.exec(nil, "", "mv", "main.sh", "main.old").ExpectExit(0)
	run("renamed", workdir).ExpectExit(0, "first edit")
}

// testWorkdirUpload fills a directory before any run, as a user whom the image does not know.
func testWorkdirUpload(t *testing.T) {
	p, claim := newWorkdirProject(t, (*scenario).enforceRestricted)
	p.write("job.yaml", restrictedJob)
	flags := []string{"exec", "-i", "--workdir=results:new", "--runtime", p.runtime, "-f", filepath.Join(p.source, "job.yaml")}
	exec := func(stdin io.Reader, script string) *plugin.Command {
		user := p.user
		user.Stdin = stdin

		return user.Start(t, slices.Concat(flags, []string{"--", "sh", "-ec", script})...)
	}

	missing := exec(rand.Reader, "true").ExpectExit(1, "cannot enter")
	p.followHint(missing, "To create this one:").ExpectExit(0)
	p.followHint(missing, "To list the directories:").ExpectExit(0, "\nnew\n")

	exec(rand.Reader, "touch ~/.history; head -c 5000000 > data; sleep 2; exit 3").ExpectExit(3)
	if got := len(readFile(t, claim, "new/data")); got != 5000000 {
		t.Errorf("got %d bytes, want 5000000", got)
	}
}
