package stack

import (
	"strings"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

// continueFlags matches the flags that the plugin suggests for continuing in a directory.
const continueFlags = `(?m)^  (--workdir .*)$`

func newProjectWithClaim(t *testing.T) *project {
	p := newProject(t)
	harness.Must(t, testbed.CreateHostClaim(t.Context(), &env, p.Namespace, "data", t.TempDir()))

	return p
}

// Each case stops a run whose pod is slow to terminate, and continues at once.
func TestPluginStopAndContinue(t *testing.T) {
	t.Parallel()

	for name, stop := range map[string]func(*testing.T, *project, *plugin.Command){
		"as suggested after detaching": func(t *testing.T, _ *project, run *plugin.Command) {
			run.Interrupt()
			env.NewShell(t).Run(t, run.ExpectExit(130).Find(`To stop it: +(.*)`))
		},
		"as suggested for other code": func(t *testing.T, p *project, run *plugin.Command) {
			plugin.WriteFile(t, p.dir, "train.py", "print(2)")
			rejected := p.run(t, "--workdir=data:"+printedDirectory(run)+" train.py").ExpectExit(1)
			env.NewShell(t).Run(t, rejected.Find(`stop it with "(.*)"`))
		},
		"by a suspension": func(t *testing.T, p *project, _ *plugin.Command) {
			p.Start(t, "suspend", "old").ExpectExit(0)
		},
		"by its deadline": func(t *testing.T, p *project, _ *plugin.Command) {
			env.ExpireDeadline(t, p.Namespace, "old")
			env.WaitForState(t, p.Namespace, "old", trainer.TrainJobFailed, trainer.ReasonDeadlineExceeded, harness.Timeout)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newProjectWithClaim(t)
			spec := harness.WithPodAnnotation(testbed.Runtime("torch-distributed"), "node", cluster.HoldAnnotation, cluster.HoldTerminating)
			env.NewNamedRuntime(t, p.Namespace, "slow", harness.WithPodAnnotation(spec, "node", cluster.RunForAnnotation, "24h"))

			old := p.run(t, "--name=old --runtime=slow --workdir=data --grace-period=1h --deadline=1d train.py").WaitFor("Running\n")
			stop(t, p, old)

			args := "--name=next --workdir=data:" + printedDirectory(old) + " --detach train.py"
			next := p.run(t, args).WaitFor("Waiting up to", "for 1 terminating pod")
			p.run(t, "--dry-run "+args).ExpectExit(0)
			p.run(t, "--workdir=data:elsewhere --detach train.py").ExpectExit(0)
			if strings.Contains(p.objects(t), "/next") {
				t.Fatal("the TrainJob was created while the pod was terminating")
			}

			env.ReleasePods(t, p.Namespace, "old", "")
			next.ExpectExit(0, "next created")
		})
	}
}

// The pod never stops. With XGBoost, its command does not start with the launcher.
func TestPluginRunOutwaitsGracePeriod(t *testing.T) {
	t.Parallel()
	p := newProjectWithClaim(t)
	env.NewNamedRuntime(t, p.Namespace, "xgboost", harness.WithHeldPods(testbed.Runtime("xgboost-distributed")))
	p.run(t, "--name=old --runtime=xgboost --nodes=2 --workdir=data:a --grace-period=1s train.py").WaitFor("Running\n")
	env.Kubectl(t, "-n", p.Namespace, "delete", "trainjob", "old", "--cascade=orphan")

	p.run(t, "--workdir=data:a --detach train.py").ExpectExit(0, "has not stopped within its grace period")
}

func TestPluginContinueHint(t *testing.T) {
	t.Parallel()
	p := newProjectWithClaim(t)
	start := func(name, flags string) *plugin.Command {
		return p.run(t, "--name="+name+" --workdir=data --deadline=1d "+flags+" -- train.py --lr 1").
			WaitFor("Command:   torchrun -- train.py --lr 1\n", "Running\n")
	}

	run := start("expires", "")
	directory := "Directory: " + printedDirectory(run) + " on claim"
	env.ExpireDeadline(t, p.Namespace, "expires")

	run = start("crashes", run.ExpectExit(1).Find(continueFlags)).WaitFor(directory, "Retries:   0")
	env.ExitPod(t, env.WaitForPods(t, p.Namespace, "crashes", 1)[0], 1)
	start("retries", run.ExpectExit(1).Find(continueFlags)).WaitFor(directory, "Retries:   3")
	start("instead", p.Start(t, "rerun", "expires").ExpectExit(0).Find(continueFlags)).WaitFor(directory)
	start("resumed", p.Start(t, "resume", "expires").ExpectExit(1).Find(continueFlags)).WaitFor(directory)

	run = start("exhausts", "--retries=1")
	directory = "Directory: " + printedDirectory(run) + " on claim"
	for attempt := range int32(2) {
		env.WaitForAttempt(t, p.Namespace, "exhausts", attempt+1)
		env.ExitPod(t, env.WaitForPods(t, p.Namespace, "exhausts", 1)[0], 1)
	}
	start("again", "--retries=1 "+run.ExpectExit(1).Find(continueFlags)).WaitFor(directory, "Retries:   1")

	run = start("conflicts", "")
	env.ExitPod(t, env.WaitForPods(t, p.Namespace, "conflicts", 1)[0], launch.ExitNotUnpacked)
	if output := run.ExpectExit(1).Output(); strings.Contains(output, "Repeat your run command") {
		t.Errorf("expected no advice to repeat a run that cannot unpack, got:\n%s", output)
	}
}
