//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

// TestPluginSweep runs the section "Run a sweep" as written, as a user with the edit role.
func TestPluginSweep(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)
	t.Parallel()

	p, claim := newWorkdirProject(t)
	p.useAsDefaultRuntime()

	shell := env.NewShell(t)
	shell.AddPlugin(t)
	plugin.WriteFile(t, shell.Path("gpt"), "train.py", readFile(t, "testdata", "report_progress.py")+readFile(t, "testdata", "sweep.py"))
	setup := fmt.Sprintf("export KUBECONFIG=%s; cd gpt\n", p.user.Kubeconfig)
	shell.Run(t, setup+"kubectl config set-context --current --namespace "+p.namespace)

	sections := harness.Guide(t, "tasks/run.md")
	i := slices.IndexFunc(sections, func(s harness.Section) bool { return s.Heading == "Run a sweep" })
	if i < 0 {
		t.Fatal("the page has no such section")
	}

	var transcript string
	for k, block := range sections[i].Blocks {
		output := shell.Run(t, setup+block)
		t.Logf("$ %s%s", block, output)
		harness.ExpectOutput(t, output, sections[i].Output[k])
		transcript += output
	}

	if got := strings.Count(transcript, " Complete\n"); got != 6 {
		t.Errorf("wait reported %d completed TrainJobs, want 6", got)
	}

	models, err := filepath.Glob(filepath.Join(claim, "lr-*", "out", "model.pt"))
	if err != nil || len(models) != 6 {
		t.Fatalf("got the models %q and error %v, want one for each run", models, err)
	}

	fetched, err := os.ReadFile(shell.Path("best.pt"))
	harness.Must(t, err)
	for _, model := range models {
		if isBest := strings.Contains(model, "/lr-1e-2-"); isBest != (readFile(t, model) == string(fetched)) {
			t.Errorf("%s is the best model: %t, but has been fetched: %t", model, isBest, !isBest)
		}
	}
}

// useAsDefaultRuntime copies the project's runtime to the name that run selects without --runtime.
func (p *project) useAsDefaultRuntime() {
	runtime, err := env.Trainer.TrainerV1alpha1().TrainingRuntimes(p.namespace).Get(p.t.Context(), p.runtime, metav1.GetOptions{})
	harness.Must(p.t, err)
	env.NewNamedRuntime(p.t, p.namespace, "torch-distributed", runtime.Spec)
}
