//go:build linux

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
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

// TestPluginSweep runs the guide "Run a sweep" as written, as a user with the edit role, and then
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
	// expectFetched checks that best.pt is the model of the run with a learning rate, and returns its directory.
	expectFetched := func(table, lr string) (directory string) {
		t.Helper()
		match := regexp.MustCompile(`(?m)^(gpt-\S+) .* --lr ` + regexp.QuoteMeta(lr) + ` `).FindStringSubmatch(table)
		if match == nil || readFile(t, claim, match[1], "model.pt") != readFile(t, shell.Path("best.pt")) {
			t.Fatalf("the sweep has not fetched the model with the learning rate %s", lr)
		}

		return match[1]
	}

	var blocks, outputs []string
	for _, section := range harness.Guide(t, "tasks/sweeps.md") {
		blocks = append(blocks, section.Blocks...)
		outputs = append(outputs, section.Output...)
	}
	if len(blocks) < 2 {
		t.Fatal("the page lacks an upload or a sweep")
	}
	// The steps after the upload share variables, so they run in one shell.
	upload, sweep := blocks[0], strings.Join(blocks[1:], "")

	page := readFile(t, harness.SourceDir(), "docs", "tasks", "sweeps.md")
	script := regexp.MustCompile("(?s)```python\n(.*?)```").FindStringSubmatch(page)[1]
	plugin.WriteFile(t, shell.Path("gpt"), "train.py", script)

	run("kubectl config set-context --current --namespace " + p.namespace + "\n")
	run(upload)
	table := run(sweep)
	harness.ExpectOutput(t, table, strings.Join(outputs, ""))
	expectFetched(table, "0.01")

	plugin.WriteFile(t, shell.Path("gpt"), "train.py", strings.Replace(script, "range(100)", "range(1000)", 1)+crashAfterBestResult)
	run(upload)
	table = run(sweep)
	harness.ExpectOutput(t, table, "gpt-… Complete … --lr 0.003 -\ngpt-… Complete NaN --lr 0.1 -\ngpt-… Failed - --lr 0.01 pod 0 exited with code 1")
	best := expectFetched(table, "0.003")

	jobSets, err := env.JobSet.JobsetV1alpha2().JobSets(p.namespace).List(t.Context(), metav1.ListOptions{})
	harness.Must(t, err)
	for _, js := range jobSets.Items {
		if js.Annotations[trainer.AnnotationProgress] != "" {
			t.Errorf("JobSet %s could reach a progress server", js.Name)
		}
	}

	run("kubectl delete trainjobs --all --cascade=foreground\n")
	// The evaluations have reported no loss.
	names := strings.Fields(run("kubectl trainjob results --workdir results --sort-by loss --allow-missing -o name 2> /dev/null\n"))
	if len(names) != 10 || names[0] != "results:"+best {
		t.Fatalf("got the directories %q, want those of both sweeps and evaluations, starting with %s", names, best)
	}

	harness.ExpectOutput(t, run("kubectl trainjob exec --workdir results:"+best+" -- sh -c 'cat trainjob-logs/*/run-*.json'\n"),
		`"command": "train.py --lr 0.003",`+"\n"+`"image": "…",`+"\n"+`"exitCode": 0`)
}

// sweepScript trains in no time, and saves its learning rate and its loss as the model.
const sweepScript = `
echo "training with $LR"
[ "$JOB_COMPLETION_INDEX" = 0 ] || exit 0
case $LR in
  1) loss=NaN ;;
  0.3) echo '{"loss": 0}' > metrics.json; exit 3 ;;
  0.1) loss=0.3; [ -e checkpoint ] || { touch checkpoint; echo "waiting for a drain"; sleep 600; } ;;
  0.03) loss=0.2 ;;
  0.01) loss=0.1; [ ! -e model.pt ] || loss=0.4 ;;
esac
echo "$LR $loss" > model.pt
echo "{\"loss\": $loss, \"model\": \"gpt\"}" > metrics.json
`

// TestPluginResults ranks a sweep with a NaN, a crash, a drain, a run that its TTL has deleted, and a
// winner that was continued.
func TestPluginResults(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)
	p, claim := newWorkdirProject(t)
	p.useAsDefaultRuntime()
	p.write("train.sh", sweepScript)
	t.Setenv("SWEEP_KEY", "not-for-the-record")

	submit := func(name, lr string, flags ...string) *plugin.Command {
		p.job = name
		return p.run(slices.Concat([]string{"--nodes=1", "--workdir=results", "-e", "LR=" + lr, "-e", "SWEEP_KEY"}, flags, []string{"--", "sh", "train.sh"})...)
	}
	command := func(code int, args string, texts ...string) string {
		t.Helper()
		c := p.user.Start(t, strings.Fields(args)...).ExpectExit(code, texts...)
		t.Log("\n" + c.Transcript())

		return c.Stdout()
	}

	const label = "--label=sweep=lr"
	submit("nan", "1", label, "--nodes=2").ExpectExit(0)
	submit("crash", "0.3", label).ExpectExit(1)
	drained := submit("drained", "0.1", label).WaitFor("waiting for a drain")
	p.evictPod(p.pod(0))
	drained.ExpectExit(0)
	submit("expired", "0.03", label, "--ttl=1s", "--detach").ExpectExit(0)
	env.WaitForDeleted(t, p.namespace, "expired")
	winner := submit("winner", "0.01", label).ExpectExit(0).Find(`Directory: (\S+)`)
	submit("continued", "0.01", "--workdir=results:"+winner).ExpectExit(0)

	const ranking = "results --workdir results -l sweep=lr --sort-by loss"
	harness.ExpectOutput(t, command(0, ranking), `expired-… expired Complete 0.2 LR=0.03 nodes:1 label:sweep=lr -
drained-… drained Complete 0.3 LR=0.1 …
winner-… continued Complete 0.4 LR=0.01 nodes:1 -
nan-… nan Complete NaN LR=1 nodes:2 …
crash-… crash Failed - LR=0.3 … pod 0 exited with code 3`)

	best, _, _ := strings.Cut(command(0, ranking+" -o name"), "\n")
	for _, source := range []string{"--workdir " + best + " model.pt", "--workdir results expired:model.pt"} {
		dest := filepath.Join(t.TempDir(), "best.pt")
		command(0, "cp "+source+" "+dest)
		if got := readFile(t, dest); got != "0.03 0.2\n" {
			t.Errorf("cp %s: got the model %q, want that of the deleted run", source, got)
		}
	}

	command(0, "logs --workdir results expired", "training with 0.03")
	command(0, "logs --workdir results:"+winner, "of continued", "training with 0.01")
	command(0, "exec --workdir results expired -- cat model.pt", "0.03 0.2")
	command(1, "cp --workdir results typo:model.pt "+t.TempDir(), "no directory on claim results has its record")

	command(0, "rerun nan")
	command(0, "wait nan-2")
	if records := command(0, "results --workdir results -o yaml", "name: nan-2"); strings.Contains(records, "not-for-the-record") {
		t.Error("a record has a value of the Secret")
	}

	submit("suspended", "0.1").WaitFor("waiting for a drain")
	command(0, "suspend suspended")
	harness.Eventually(t, defaultTimeout, func() string {
		return env.Kubectl(t, "-n", p.namespace, "get", "pods", "-o", "name", "-l", "jobset.sigs.k8s.io/jobset-name=suspended")
	})
	command(0, "logs suspended", "from directory suspended-", "waiting for a drain")

	for i := range 1000 {
		harness.Must(t, os.CopyFS(filepath.Join(claim, "many", fmt.Sprint(i)), os.DirFS(filepath.Join(claim, strings.TrimPrefix(best, "results:")))))
	}
	for dir, want := range map[string]int{"many/0": 1, "many": 1000} {
		start := time.Now()
		names := p.user.Start(t, "results", "--workdir=results:"+dir, "--sort-by=loss", "-o", "name").ExpectExit(0).Stdout()
		t.Logf("Listed %d directories in %s, including the start of the pod", want, time.Since(start))
		if got := strings.Count(names, "\n"); got != want {
			t.Errorf("got %d directories, want %d", got, want)
		}
	}
	p.expectNoHelperPods()
}

// TestPluginRankingAccountsForAllRuns has runs whose records alone would name the wrong winner.
func TestPluginRankingAccountsForAllRuns(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)
	t.Parallel()

	// The second pod of these runs continues after pod 0 has succeeded.
	const script = `if [ "$JOB_COMPLETION_INDEX" = 0 ]; then echo "{\"loss\": $1}" > metrics.json; exit; fi
while [ -n "$2" ] && [ ! -e continue ]; do sleep 0.1; done; exit ${2:-0}`
	newSweep := func(t *testing.T) (*project, string) {
		t.Parallel()
		p, claim := newWorkdirProject(t)
		p.useAsDefaultRuntime()
		p.write("train.sh", script)
		p.job = "second-best"
		p.run("--workdir=results:other", "--", "sh", "train.sh", "0.9").ExpectExit(0)

		return p, claim
	}
	rank := func(p *project, flags ...string) *plugin.Command {
		return p.user.Start(p.t, append([]string{"results", "--workdir=results", "--sort-by=loss"}, flags...)...)
	}
	waitForPodZero := func(p *project) {
		env.WaitForField(p.t, p.namespace, "trainjob/"+p.job, "{.status.trainerStatus.metrics[0].name}", "loss")
	}

	t.Run("EvaluatedInPlace", func(t *testing.T) {
		p, _ := newSweep(t)
		p.job = "winner"
		p.run("--workdir=results:other/deep/best", "--", "sh", "train.sh", "0.1").ExpectExit(0)
		rank(p, "-o=name").ExpectExit(0, "First is other/deep/best, with the lowest loss: 0.1")

		p.job = "typo"
		p.run("--workdir=results:other/deep/best", "--", "cat", "modle.pt").ExpectExit(1)
		t.Log(rank(p, "-o=name").ExpectExit(1, "winner had loss 0.1, but the later run typo has none").Transcript())
	})

	t.Run("LatePeer", func(t *testing.T) {
		p, claim := newSweep(t)
		p.job = "slow"
		slow := p.run("--workdir=results:shared", "--", "sh", "train.sh", "0.5", "0").WaitFor("Pending")
		waitForPodZero(p)
		rank(p, "-o=name").ExpectExit(0, "these have not finished: shared", "First is other")

		p.job = "next"
		p.run("--workdir=results:shared", "--", "sh", "train.sh", "0.1").ExpectExit(0)
		plugin.WriteFile(t, claim, "shared/continue", "")
		slow.ExpectExit(0)
		t.Log(rank(p, "-o=name").ExpectExit(1, "next overlapped with slow").Transcript())
	})

	t.Run("ElasticCrash", func(t *testing.T) {
		p, claim := newSweep(t)
		_, spec := testbed.ExampleWithRuntime("torch", "torch-elastic")
		p.mountShared(&spec)
		spec.Template.Spec.ReplicatedJobs[0].Template.Spec.BackoffLimitPerIndex = new(int32(0))
		// Otherwise, the Job would have a second or so in which to notice the crash before it succeeds.
		pod := firstPod(&spec)
		pod.Containers = append(pod.Containers, corev1.Container{
			Name: "slow", Image: testbed.DebianImage, Command: []string{"sh", "-c", `trap exit TERM; [ $JOB_COMPLETION_INDEX != 0 ] || sleep 600 & wait`},
		})
		env.NewNamedRuntime(t, p.namespace, "elastic", spec)

		p.job = "elastic"
		elastic := p.run("--runtime=elastic", "--workdir=results:elastic", "--", "sh", "train.sh", "0.1", "3")
		elastic.WaitFor("The run has saved")
		plugin.WriteFile(t, claim, "elastic/continue", "")
		elastic.ExpectExit(1)
		rank(p, "-o=name").ExpectExit(0, "First is other")
		t.Log(rank(p).ExpectExit(0, "Failed").Transcript())
	})
}

// useAsDefaultRuntime copies the project's runtime to the name that run selects without --runtime.
func (p *project) useAsDefaultRuntime() {
	runtime, err := env.Trainer.TrainerV1alpha1().TrainingRuntimes(p.namespace).Get(p.t.Context(), p.runtime, metav1.GetOptions{})
	harness.Must(p.t, err)
	env.NewNamedRuntime(p.t, p.namespace, "torch-distributed", runtime.Spec)
}
