package stack

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/plugin"
)

func expectWithout(t *testing.T, command *plugin.Command, text string) {
	t.Helper()
	if strings.Contains(command.Output(), text) {
		t.Errorf("got %q in the output:\n%s", text, command.Output())
	}
}

func (p *project) settings(t *testing.T, name string) launch.Settings {
	settings, _ := launch.GetSettings(env.TrainJob(t, p.Namespace, name))

	return settings
}

func TestPluginRunKeepsFilesWithoutRetries(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	p.createClaim(t, "results", corev1.ReadWriteMany)
	env.NewNamedRuntime(t, p.Namespace, "elastic", testbed.Runtime("torch-elastic"))
	env.NewNamedRuntime(t, p.Namespace, "like-trainer", builders.TorchSpec())

	const protected, unprotected = "Restarts:  the saved files are copied before all pods restart", "is unprotected"
	expectWithout(t, p.run(t, "-d --name=plain --workdir=results --nodes=2 train.py").ExpectExit(0, protected), unprotected)
	expectWithout(t, p.run(t, "-d --name=resumes --workdir=results --retries=3 train.py").ExpectExit(0), protected)
	p.run(t, "--dry-run --workdir=results --runtime=elastic train.py").ExpectExit(0, protected, unprotected)
	p.run(t, "--dry-run --workdir=results --runtime=like-trainer --nodes=2 train.py").ExpectExit(0, protected, unprotected)

	p.Start(t, "rerun", "plain", "resumes").ExpectExit(0)
	for name, want := range map[string]bool{"plain": true, "plain-2": true, "resumes": false, "resumes-2": false} {
		if got := p.settings(t, name).KeepFiles; got != want {
			t.Errorf("%s: got KeepFiles %t, want %t", name, got, want)
		}
	}
}

func TestPluginRunScriptWithOwnWorkers(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	plugin.WriteFile(t, p.dir, "own.py", "import torch.multiprocessing as mp\nmp.spawn(work, nprocs=2)\n")

	p.run(t, "-- own.py").ExpectExit(1, "own.py calls mp.spawn", "-- python own.py", "-- torchrun own.py")
	p.run(t, "-- -m own").ExpectExit(1, "-- python -m own")
	if objects := p.objects(t); objects != "" {
		t.Errorf("got the objects %q, want none", objects)
	}

	for _, launcher := range []string{"python", "torchrun"} {
		expectWithout(t, p.run(t, "-d --gpus=2 -- "+launcher+" own.py").ExpectExit(0), "Warning")
	}
	expectWithout(t, p.run(t, "-d --nodes=2 -- python own.py").ExpectExit(0, "each pod trains independently"), "torchrun")
	p.run(t, "--dry-run --nodes=2 -- python train.py").ExpectExit(0, "start the script with torchrun")
}

func TestPluginRunWarnsAboutPaths(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	p.createClaim(t, "results", corev1.ReadWriteMany)
	plugin.WriteFile(t, p.dir, ".gitignore", "*.bin")
	plugin.WriteFile(t, p.dir, "data/train.bin", "12345")

	const lost, omitted = "Warning: /tmp/out is lost when its pod ends", "Warning: data/train.bin (5 B) is not uploaded"
	run := func(args string) *plugin.Command { return p.run(t, "--dry-run --workdir=results "+args).ExpectExit(0) }
	run("-- train.py --output_dir /tmp/out/ --data=./data/train.bin").ExpectExit(0, lost, omitted, "5 B  !/data/train.bin\n")
	expectWithout(t, run("--volume=results:/tmp/out -- train.py --output_dir /tmp/out"), lost)
	expectWithout(t, run("--workdir=None -- train.py --output_dir /tmp/out"), lost)
	expectWithout(t, run("--volume=results:/trainjob/code/data -- train.py data/train.bin"), omitted)

	plugin.WriteFile(t, p.dir, ".trainjobignore", "!/data/train.bin")
	expectWithout(t, run("-- train.py data/train.bin").ExpectExit(0, "\n  data/train.bin\n"), "git ignores")
}

func TestPluginRunNamesCredentialsForTheLauncher(t *testing.T) {
	p := newProject(t)
	t.Setenv("WANDB_PROJECT", "my-long-project")
	t.Setenv("WANDB_API_KEY", strings.Repeat("4f9c2a7e1b", 4))
	env.Kubectl(t, "-n", p.Namespace, "create", "secret", "generic", "hub", "--from-literal=a=b")

	p.run(t, "-d --name=a -e WANDB_PROJECT -e WANDB_API_KEY --secret-env=HF_TOKEN=hub:a --secret-env=REGION=hub:a "+
		"-- train.py --use_wandb "+strings.Repeat("4f9c2a7e1b", 4)).ExpectExit(0)
	if got, want := p.settings(t, "a").Credentials, []string{"WANDB_API_KEY", "HF_TOKEN", "TRAINJOB_ARGUMENT_1"}; !slices.Equal(got, want) {
		t.Errorf("got the credentials %q, want %q", got, want)
	}
}
