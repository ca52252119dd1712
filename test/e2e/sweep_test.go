//go:build linux

package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

// crashAfterBestResult is a change to the guide's script. The run with the best loss so far then crashes.
const crashAfterBestResult = `
if lr == 1e-2:
    pathlib.Path("metrics.json").write_text('{"loss": 0}')
    raise RuntimeError("the upload has failed")
`

// TestPluginSweep runs the section "Run a sweep" as written, as a user with the edit role, and then
// again with changed code. It is not parallel, because it turns off the progress server.
func TestPluginSweep(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)

	restoreOnCleanup(t, func(ctx context.Context) error { return testbed.Deploy(ctx, env, testbed.DeployDir()) })
	harness.Must(t, testbed.Deploy(t.Context(), env, harness.ArtifactPath("deploy")))

	p, claim := newWorkdirProject(t)
	p.useAsDefaultRuntime()

	shell := env.NewShell(t)
	shell.AddPlugin(t)
	run := func(block string) string {
		t.Helper()
		output := shell.Run(t, fmt.Sprintf("export KUBECONFIG=%s; cd gpt\n", p.user.Kubeconfig)+block)
		t.Logf("$ %s%s", block, output)

		return output
	}
	expectFetched := func(pattern string) (directory string) {
		t.Helper()
		models, err := filepath.Glob(filepath.Join(claim, pattern, "model.pt"))
		if err != nil || len(models) == 0 {
			t.Fatalf("found no model in %s (error: %v)", pattern, err)
		}
		latest := slices.Max(models)
		if readFile(t, latest) != readFile(t, shell.Path("best.pt")) {
			t.Errorf("the sweep has not fetched %s", latest)
		}

		return filepath.Base(filepath.Dir(latest))
	}

	sections := harness.Guide(t, "tasks/run.md")
	i := slices.IndexFunc(sections, func(s harness.Section) bool { return s.Heading == "Run a sweep" })
	if i < 0 || len(sections[i].Blocks) != 3 {
		t.Fatal("the page has no such section with an upload, a sweep and a search")
	}
	guide := sections[i]
	page := readFile(t, harness.SourceDir(), "docs", "tasks", "run.md")
	script := regexp.MustCompile("(?s)## Run a sweep.*?```python\n(.*?)```").FindStringSubmatch(page)[1]
	plugin.WriteFile(t, shell.Path("gpt"), "train.py", script)

	run("kubectl config set-context --current --namespace " + p.namespace + "\n")
	run(guide.Blocks[0])
	harness.ExpectOutput(t, run(guide.Blocks[1]), guide.Output[1])
	expectFetched("lr-*-1e-2-*")

	plugin.WriteFile(t, shell.Path("gpt"), "train.py", strings.Replace(script, "range(100)", "range(1000)", 1)+crashAfterBestResult)
	run(guide.Blocks[0])
	harness.ExpectOutput(t, run(guide.Blocks[1]),
		"lr-…-3e-3 Complete …\nlr-…-1e-1 Complete … NaN -\nlr-…-1e-2 Failed … the upload has failed…")
	best := expectFetched("lr-*-3e-3-*")

	jobSets, err := env.JobSet.JobsetV1alpha2().JobSets(p.namespace).List(t.Context(), metav1.ListOptions{})
	harness.Must(t, err)
	for _, js := range jobSets.Items {
		if js.Annotations[trainer.AnnotationProgress] != "" {
			t.Errorf("JobSet %s could reach a progress server", js.Name)
		}
	}

	run("kubectl delete trainjobs --all --cascade=foreground\n")
	found := run(guide.Blocks[2])
	harness.ExpectOutput(t, found, guide.Output[2])
	directories := regexp.MustCompile(`lr-\S+`).FindAllString(found, -1)
	if len(directories) != 5 || directories[0] != best {
		t.Fatalf("got the directories %q, want those of the five runs with a finite result, starting with %s", directories, best)
	}

	harness.ExpectOutput(t, run("kubectl trainjob exec --workdir results:"+best+" -- sh -c 'cat trainjob-logs/*/run-*.json'\n"),
		`"command": "train.py --lr 3e-3",`+"\n"+`"image": "…",`+"\n"+`"exitCode": 0`)
}

// useAsDefaultRuntime copies the project's runtime to the name that run selects without --runtime.
func (p *project) useAsDefaultRuntime() {
	runtime, err := env.Trainer.TrainerV1alpha1().TrainingRuntimes(p.namespace).Get(p.t.Context(), p.runtime, metav1.GetOptions{})
	harness.Must(p.t, err)
	env.NewNamedRuntime(p.t, p.namespace, "torch-distributed", runtime.Spec)
}
