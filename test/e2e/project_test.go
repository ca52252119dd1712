package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/samples"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

// project is a copy of testdata/project, which a user edits and runs with the kubectl plugin.
type project struct {
	*scenario
	user    plugin.User
	source  string
	runtime string
}

// newProject creates the runtime. On the local nodes, the user has only the edit role.
func newProject(s *scenario, spec trainer.TrainingRuntimeSpec) *project {
	s.t.Helper()

	user := plugin.User{Namespace: s.namespace, Binary: *pluginBinary}
	p := &project{scenario: s, user: user, source: s.t.TempDir(), runtime: s.job}
	env.NewNamedRuntime(s.t, s.namespace, p.runtime, spec)
	if existing == nil {
		skipWithoutFrameworks(s.t)
		p.user = plugin.NewEditor(s.t, env, s.namespace)
	}

	p.user.Timeout = trainingTimeout
	harness.Must(s.t, os.CopyFS(p.source, os.DirFS(filepath.Join("testdata", "project"))))

	return p
}

// run runs the project in two pods, as the scenario's TrainJob. It keeps no files, unless args has its own --workdir.
func (p *project) run(args ...string) *plugin.Command {
	flags := []string{"run", "--dir", p.source, "--name", p.job, "--runtime", p.runtime, "--nodes=2", "--deadline=1h", "-e", "OMP_NUM_THREADS=1"}
	return p.user.Start(p.t, slices.Concat(flags, []string{"--workdir=None"}, args)...)
}

// stacks returns the report of the stacks command, and the ranks of its groups, as in "[1] [0 2 3]".
func (p *project) stacks(flags ...string) (report samples.Report, groups string) {
	p.t.Helper()

	command := p.user.Start(p.t, slices.Concat([]string{"stacks", p.job, "-o", "json"}, flags)...).ExpectExit(0)
	harness.Must(p.t, json.Unmarshal([]byte(command.Stdout()), &report))
	for _, group := range report.Groups {
		groups += fmt.Sprint(" ", group.Ranks)
	}

	return report, strings.TrimSpace(groups)
}

// fetch copies one file with the cp command, and returns its content.
func (p *project) fetch(args ...string) string {
	p.t.Helper()

	dest := filepath.Join(p.t.TempDir(), "copy")
	p.user.Start(p.t, slices.Concat([]string{"cp"}, args, []string{dest})...).ExpectExit(0, "Copied 1 file")

	return readFile(p.t, dest)
}

func readFile(t *testing.T, elements ...string) string {
	t.Helper()

	content, err := os.ReadFile(filepath.Join(elements...))
	harness.Must(t, err)

	return string(content)
}

// testRun also tries the commands that enter a pod. Rank 1 hangs until exec has written its fault file.
func testRun(a *acceptance) string {
	p := newProject(a.scenario, a.runtime("torch-distributed"))
	run := p.run("--processes=1", "-e", "FAULT=hang 1", "-e", "FAULT_FILE=fault",
		"--", "train.py", "--log", "x", "$(HOME)", "$(PET_NNODES)", "$$", "${local_rank}", "--", "").WaitFor(
		"first version in attempt 1 with 2 processes and arguments ['--log', 'x', '$(HOME)', '$(PET_NNODES)', '$$', '${local_rank}', '--', '']")

	p.user.Start(p.t, "stacks", p.job).ExpectExit(0, "in load_batch")

	p.user.Start(p.t, "exec", p.job, "--", "sh", "-c", "echo $((6 * 7)) > answer; cat conf/train.json").ExpectExit(0, "first version")
	if answer := p.fetch(p.job + ":answer"); answer != "42\n" {
		a.t.Errorf("got %q from cp, want the file that exec has written", answer)
	}

	// The TrainJob can complete, and end this command, before the command has reported its result.
	p.user.Start(p.t, "exec", p.job, "--index=1", "--", "sh", "-c", ": > fault")
	run.ExpectExit(0, "Complete\n")

	return "A directory was uploaded, and trained in 2 pods. stacks, exec and cp have worked meanwhile."
}

func testStacks(a *acceptance) string {
	p := newProject(a.scenario, a.runtime("torch-distributed"))
	p.run("--processes=1", "-e", "FAULT=hang 1", "--", "train.py").WaitFor("first version")

	report, groups := p.stacks()
	if groups != "[1] [0]" || len(report.Groups[0].Lines) == 0 || !strings.HasSuffix(report.Groups[0].Lines[0].Location, "in load_batch") {
		a.t.Fatalf("got report %+v, want rank 1 in load_batch first", report)
	}

	return "Rank 1 is at " + report.Groups[0].Lines[0].Location
}
