//go:build linux

package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
)

// TestPluginDefaults types run and cp in the obvious way, and verifies that nothing leaks or is lost.
func TestPluginDefaults(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)
	t.Setenv("HF_TOKEN", "hunter1$(HOME)")
	t.Setenv("TRAINJOB_WORKDIR", "")

	for name, test := range map[string]func(*testing.T){
		"Credentials":      testDefaultsCredentials,
		"Arguments":        testDefaultsArguments,
		"PlaceForResults":  testDefaultsPlaceForResults,
		"FetchedResults":   testDefaultsFetchedResults,
		"CopyAfterSuspend": testDefaultsCopyAfterSuspend,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

// testDefaultsCredentials prints the values in reverse, because a viewer can read logs.
func testDefaultsCredentials(t *testing.T) {
	p := newLocalProject(t, "torch-distributed")
	p.write("show.py", `import os
print(os.environ["HF_TOKEN"][::-1], os.environ["WANDB_API_KEY"][::-1])`)
	const reversed = ")EMOH($1retnuh 2retnuh\n"

	p.run("--nodes=1", "-e", "HF_TOKEN", "-e", "WANDB_API_KEY=hunter2", "--", "python", "show.py").ExpectExit(0, reversed)
	p.user.Start(t, "rerun", p.job).ExpectExit(0)

	env.Kubectl(t, "-n", p.namespace, "create", "rolebinding", "viewer", "--clusterrole=view", "--user=viewer")
	harness.Eventually(t, defaultTimeout, func() string { // The binding takes effect asynchronously.
		visible, err := env.TryKubectl(t.Context(), "-n", p.namespace, "--as=viewer", "get", "trainjobs,jobs,pods,configmaps,events", "-o", "yaml")
		if err != nil || !strings.Contains(visible, "HF_TOKEN") || strings.Contains(visible, "hunter") {
			return "expected a viewer to see only the names, got:\n" + visible
		}

		return ""
	})

	env.DeleteTrainJob(t, p.namespace, p.job)
	p.job = "job-2"
	p.user.Start(t, "logs", "-f", p.job).ExpectExit(0, reversed)
}

// testDefaultsArguments verifies that the kubelet, torchrun and a shell pass on a credential from the Secret unchanged.
func testDefaultsArguments(t *testing.T) {
	p := newLocalProject(t, "torch-distributed")
	p.write("show.py", `import sys
print(sys.argv[-1][::-1])`)
	const password = `hunter $(HOME)$$ ${local_rank}&"`
	const reversed = `"&}knar_lacol{$ $$)EMOH($ retnuh` + "\n"

	for name, args := range map[string][]string{
		"torchrun": {"show.py", "--password", password},
		"python":   {"python", "show.py", "--password", password},
		"shell":    {"python show.py --password '" + password + "' | cat"},
	} {
		p.job = name
		p.run(append([]string{"--nodes=1", "--processes=1", "--"}, args...)...).ExpectExit(0, reversed)
	}

	if visible := env.Kubectl(t, "-n", p.namespace, "get", "trainjobs,pods", "-o", "yaml"); strings.Contains(visible, "hunter") {
		t.Errorf("the password is outside of the Secret:\n%s", visible)
	}
}

func testDefaultsPlaceForResults(t *testing.T) {
	p, _ := newWorkdirProject(t)
	p.write("save.sh", "echo weights > model.pt; echo saved")
	args := func(flags string) []string {
		return strings.Fields("run --dir " + p.source + " --runtime " + p.runtime + " --nodes=1 " + flags + " -- sh save.sh")
	}

	rejected := p.user.Start(t, args("--name=kept")...).ExpectExit(1, "--workdir CLAIM")
	t.Log("\n" + rejected.Transcript())

	p.user.Start(t, args("--name=kept --workdir=results")...).ExpectExit(0, "TTL:")
	if model := p.fetch("kept:model.pt"); model != "weights\n" {
		t.Errorf("got %q from the finished TrainJob, want the model", model)
	}

	p.user.Start(t, args("--name=scratch "+rejected.Find(`needs to be kept, pass (--workdir \w+)`))...).ExpectExit(0, "saved\n")
	job := env.TrainJob(t, p.namespace, "scratch")
	if job.Status.State != trainer.TrainJobComplete || job.Spec.TTLSecondsAfterFinished != nil {
		t.Errorf("got state %s and TTL %v, want a complete TrainJob that keeps its log", job.Status.State, job.Spec.TTLSecondsAfterFinished)
	}
}

// testDefaultsFetchedResults runs a script that resumes from snapshot.pt.
func testDefaultsFetchedResults(t *testing.T) {
	p, _ := newWorkdirProject(t)
	run := func(name string, texts ...string) {
		t.Helper()
		p.job = name
		t.Log("\n" + p.run("--nodes=1", "--processes=1", "--workdir=results", "--", "train.py").ExpectExit(0, texts...).Transcript())
	}

	run("first", "start at epoch 0")
	p.user.Start(t, "cp", "first:out", p.source).ExpectExit(0)
	p.user.Start(t, "cp", "first:snapshot.pt", p.source).ExpectExit(0)
	run("second", "Omitted results that cp has fetched: out/ snapshot.pt (", "start at epoch 0")

	p.write(".trainjobignore", "!snapshot.pt")
	run("asked", "Omitted results that cp has fetched: out/ (", "start at epoch 3")
}

func testDefaultsCopyAfterSuspend(t *testing.T) {
	p, _ := newWorkdirProject(t)
	p.write("slow.py", slowSaveScript)
	p.run("--nodes=1", "--grace-period=5m", "--workdir=results", "--", "slow.py").WaitFor("resumed after 0 saves")
	p.exec(nil, "", "sh", "-c", "printf previous > checkpoint").ExpectExit(0)

	dest := filepath.Join(t.TempDir(), "checkpoint")
	p.user.Start(t, "suspend", p.job).ExpectExit(0)
	command := p.user.Start(t, "cp", p.job+":checkpoint", dest).ExpectExit(0, "for 1 terminating pod that may still be saving")
	t.Log("\n" + command.Transcript())
	if got := readFile(t, dest); got != "1" {
		t.Errorf("got checkpoint %q, want the one that was saved after SIGTERM", got)
	}
}
