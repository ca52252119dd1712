package stack

import (
	"crypto/rand"
	"strings"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

// A simulated pod cannot receive an upload, so test/e2e.TestPluginLargeCode has the rest.
func TestPluginRunLargeCode(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	harness.Must(t, testbed.CreateHostClaim(t.Context(), &env, p.Namespace, "results", t.TempDir()))

	small := p.run(t, "--workdir=results --name=small --detach train.py").ExpectExit(0, "Uploaded 1 file")
	// A running pod would take the upload instead of a helper pod.
	env.WaitForState(t, p.Namespace, "small", trainer.TrainJobRunning, "", harness.Timeout)
	p.Start(t, "suspend", "small").ExpectExit(0)
	env.WaitForPods(t, p.Namespace, "small", 0)
	objects := p.objects(t)

	noise := make([]byte, 2<<20)
	rand.Read(noise)
	plugin.WriteFile(t, p.dir, "ckpt/last.pt", string(noise))
	p.run(t, "--workdir=results train.py").ExpectExit(1, ".trainjobignore", "\n/ckpt/last.pt")

	plugin.WriteFile(t, p.dir, ".trainjobignore", "!/ckpt/last.pt")
	dryRun := p.run(t, "--workdir=results --dry-run=server -o yaml train.py").ExpectExit(0, "a dry run does not upload it", "code.json:")
	if strings.Contains(dryRun.Stdout(), "stored-code") || strings.Contains(dryRun.Stdout(), "code.tar.gz") {
		t.Errorf("the manifests claim to have the code:\n%.2000s", dryRun.Stdout())
	}

	for _, command := range []*plugin.Command{small, dryRun} {
		if strings.Contains(command.Output(), "Starting pod") {
			t.Errorf("the command has started a helper pod:\n%.2000s", command.Transcript())
		}
	}

	env.NewQuota(t, p.Namespace, "none", "pods=0")
	waiting := p.run(t, "--workdir=results train.py").WaitFor("exceeded quota: none")
	waiting.Interrupt()
	waiting.ExpectExit(130)

	if got := p.objects(t); got != objects {
		t.Errorf("got the objects %s, want only %s", got, objects)
	}
}
