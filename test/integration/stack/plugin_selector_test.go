package stack

import (
	"fmt"
	"strings"
	"testing"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
)

func TestPluginSelector(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	names := []string{"a", "b", "c"}
	for _, name := range names {
		p.run(t, "--detach --nodes=1 --label=sweep=lr --name="+name+" train.py").ExpectExit(0)
	}
	p.run(t, "--detach --nodes=1 --name=other train.py").ExpectExit(0)
	env.NewTrainJob(t, p.Namespace, "ttl", func(job *trainer.TrainJob) {
		job.Spec.RuntimeRef.Name = "torch-distributed"
		job.Spec.TTLSecondsAfterFinished = new(int32(0))
	})
	waitForAll := func(state trainer.TrainJobState, pods int) {
		for _, name := range names {
			env.WaitForState(t, p.Namespace, name, state, "", harness.Timeout)
			env.WaitForPods(t, p.Namespace, name, pods)
		}
	}

	waitForAll(trainer.TrainJobRunning, 1)
	p.Start(t, "suspend", "-l", "sweep=lr").ExpectExit(0, "/c suspended")
	waitForAll(trainer.TrainJobSuspended, 0)
	t.Log("\n" + p.Start(t, "status", "-l", "sweep=lr").ExpectExit(0, "Suspended").Transcript())
	p.Start(t, "resume", "-l", "sweep=lr").ExpectExit(0, "/c resumed")
	waitForAll(trainer.TrainJobRunning, 1)

	var want string
	for _, name := range names {
		want += fmt.Sprintf("[%[1]s] [pod 0] %[1]s-node-0-0: step 100, loss 2.31\n[%[1]s] [pod 0] %[1]s-node-0-0: step 200, loss 1.87\n", name)
	}
	p.Start(t, "logs", "-l", "sweep=lr").ExpectExit(0, want)

	follow := p.Start(t, "logs", "-f", "-l", "sweep=lr").WaitFor("[a] [pod 0] a-node", "[b] [pod 0] b-node", "[c] [pod 0] c-node")
	wait := p.Start(t, "wait", "-l", "sweep=lr").WaitFor("Waiting for 3 TrainJobs")
	for name, loss := range map[string]string{"a": "0.5", "b": "0.25", "c": "nan"} {
		report := fmt.Sprintf(`{"status":{"trainerStatus":{"metrics":[{"name":"loss","value":%q}],"lastUpdatedTime":%q}}}`,
			loss, time.Now().UTC().Format(time.RFC3339))
		env.Kubectl(t, "-n", p.Namespace, "patch", "trainjob", name, "--subresource=status", "--type=merge", "-p", report)
	}

	env.ExitPod(t, env.WaitForPods(t, p.Namespace, "c", 1)[0], 3)
	wait.WaitFor("c Failed: ")
	releasePods(t, p.Namespace, "a")
	releasePods(t, p.Namespace, "b")
	t.Log("\n" + wait.ExpectExit(1, "a Complete\n", "b Complete\n").Transcript())
	follow.ExpectExit(1, "[a] Complete\n", "[b] Complete\n", "[c] Failed: ")

	// The metrics outlast the pods.
	t.Log("\n" + p.Start(t, "status", "-l", "sweep=lr", "--sort-by=loss").ExpectExit(0, "0.25", "nan", "code 3").Transcript())
	best, _, _ := strings.Cut(p.Start(t, "status", "-l", "sweep=lr", "--sort-by=loss", "-o", "name").ExpectExit(0).Stdout(), "\n")
	p.Start(t, "wait", best).ExpectExit(0, "b Complete\n")

	env.WaitForState(t, p.Namespace, "ttl", trainer.TrainJobRunning, "", harness.Timeout)
	wait = p.Start(t, "wait", "ttl").WaitFor("Waiting for")
	releasePods(t, p.Namespace, "ttl")
	env.WaitForDeleted(t, p.Namespace, "ttl")
	wait.ExpectExit(0, "ttl Complete\n")
}
