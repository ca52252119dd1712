package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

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

// run runs the project in two pods, as the scenario's TrainJob.
func (p *project) run(args ...string) *plugin.Command {
	flags := []string{"run", "--dir", p.source, "--name", p.job, "--runtime", p.runtime, "--nodes=2", "--deadline=1h", "-e", "OMP_NUM_THREADS=1"}
	return p.user.Start(p.t, slices.Concat(flags, args)...)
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

func testRun(a *acceptance) string {
	p := newProject(a.scenario, a.runtime("torch-distributed"))
	p.run("--processes=1", "--", "train.py", "--log", "x", "$(HOME)", "$(PET_NNODES)", "$$", "${local_rank}", "--", "").ExpectExit(0,
		"first version in attempt 1 with 2 processes and arguments ['--log', 'x', '$(HOME)', '$(PET_NNODES)', '$$', '${local_rank}', '--', '']",
		"Complete\n")

	return "A directory was uploaded, and trained in 2 pods."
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
