//go:build linux

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trainjob/controller/test/util/harness"
)

// TestPluginOwnProject runs scripts that were not written for a cluster.
func TestPluginOwnProject(t *testing.T) {
	skipWithoutFrameworks(t)

	for name, test := range map[string]func(*testing.T){
		"Drain":       testDrainKeepsCheckpoint,
		"TooLarge":    testCopyIsTooLarge,
		"Apart":       testRanksTrainApart,
		"Credentials": testCredentialIsMasked,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if name != "Drain" {
				skipIfShort(t)
			}
			test(t)
		})
	}
}

// overwritingScript does not resume. It continues until the test creates the file "done".
const overwritingScript = `
import os, pathlib, time, mylib
attempt = os.environ["TRAINJOB_ATTEMPT"]
pathlib.Path("out").mkdir(exist_ok=True)
shard = pathlib.Path("shard-" + os.environ["JOB_COMPLETION_INDEX"])
shard.write_text(attempt * (10 << 20))
shard.replace("out" / shard)
while len(os.listdir("out")) < 2:
    time.sleep(0.1)
print(mylib.NAME, "has saved in attempt", attempt)
while not os.path.exists("done"):
    time.sleep(0.1)
`

func newOverwritingProject(t *testing.T) (p *project, dir string) {
	p, claim := newWorkdirProject(t)
	p.write("pyproject.toml", "[project]\nname = \"my-lib\"\n")
	p.write("src/mylib/__init__.py", "NAME = 'the upload'")
	p.write("examples/train.py", overwritingScript)

	return p, filepath.Join(claim, "job")
}

func testDrainKeepsCheckpoint(t *testing.T) {
	p, dir := newOverwritingProject(t)
	command := p.run("--workdir=results:job", "--", "python", "examples/train.py").WaitFor("the upload has saved in attempt 1")
	p.evictPod(p.pod(1))
	command.WaitFor("Copied 2 files (20 MiB)", "the upload has saved in attempt 2")

	// Run the printed command, with a destination of the test.
	fetch := strings.Fields(command.Find(`To fetch the copy: +kubectl trainjob (cp .*) \.\./`))
	fetched := filepath.Join(t.TempDir(), "copy")
	p.user.Start(t, append(fetch, fetched)...).ExpectExit(0, "Copied 2 files")
	for _, shard := range []string{"out/shard-0", "out/shard-1"} {
		if got := readFile(t, fetched, shard); got != strings.Repeat("1", 10<<20) {
			t.Errorf("%s has %d bytes that start with %.1q, want those of attempt 1", shard, len(got), got)
		}
	}

	harness.Must(t, os.WriteFile(filepath.Join(dir, "done"), nil, 0o644))
	command.ExpectExit(0, "The run has saved 3 files (20 MiB) in job on claim results\n")
	if copies, _ := filepath.Glob(filepath.Join(dir, ".trainjob/starts/*/*/kept")); len(copies) > 0 {
		t.Errorf("got the copies %q after the success, want none", copies)
	}
}

func testCopyIsTooLarge(t *testing.T) {
	p, dir := newOverwritingProject(t)
	command := p.run("--workdir=results:job", "--", "python", "examples/train.py").WaitFor("has saved in attempt 1")
	harness.Must(t, os.Truncate(filepath.Join(dir, "out/shard-1"), 51<<30))
	p.user.Start(t, "suspend", p.job).ExpectExit(0)
	p.user.Start(t, "resume", p.job).ExpectExit(0)

	t.Log(command.ExpectExit(1, "Failed: Error: a restart can overwrite out/shard-1 (51 GiB)", "fetch").Output())
	if info, err := os.Stat(filepath.Join(dir, "out/shard-1")); err != nil || info.Size() != 51<<30 {
		t.Errorf("got %v and error %v, want the unchanged file", info, err)
	}
}

func testRanksTrainApart(t *testing.T) {
	p, _ := newWorkdirProject(t)
	p.write("train.py", "import torch\nmodel = torch.nn.Linear(1, 1)\ntorch.optim.SGD(model.parameters(), 0.1).step()\n")

	p.run("--workdir=results", "--processes=1", "--", "train.py", "--output_dir", "/tmp/out").
		ExpectExit(0, "/tmp/out is lost", "each of the 2 processes trains its own model", "Complete\n")
	p.waitForEvent("Each process has trained its own model")
}

func testCredentialIsMasked(t *testing.T) {
	const key = "correct-horse-4f9c2a7e1b"
	p, claim := newWorkdirProject(t)
	p.write("train.py", "import sys\nprint('arguments', sys.argv[2:])\nraise ValueError('cannot use ' + sys.argv[2])\n")

	command := p.run("--workdir=results:job", "--processes=1", "--", "train.py", "--password", key).
		ExpectExit(1, "Failed: ValueError: cannot use (masked)")
	places := map[string]string{
		"the output": command.Output(),
		"the pods":   env.Kubectl(t, "-n", p.namespace, "get", "pods,trainjobs,configmaps", "-o", "yaml"),
		"the log":    readFile(t, claim, "job/trainjob-logs/job/pod-0-attempt-001.log"),
	}
	for place, text := range places {
		if strings.Contains(text, key) || !strings.Contains(text, "(masked)") {
			t.Errorf("%s must have the mask instead of the credential:\n%s", place, text)
		}
	}
	if strings.Contains(command.Output(), "continue in the same directory") {
		t.Errorf("got a hint to continue a run without files:\n%s", command.Output())
	}
}
