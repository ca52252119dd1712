//go:build linux

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

// TestLauncher checks the signals, exit codes and logs of the containers that the run command creates.
func TestLauncher(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)

	for name, test := range map[string]func(*testing.T){
		"WholeLog": testLauncherWholeLog,
		"Pipeline": testLauncherPipeline,
		"Elastic":  testLauncherElastic,
		"Conflict": testLauncherConflict,
		"NoPython": testLauncherNoPython,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

// injectFault makes the last rank of steps.py fail once. kind is "memory" or "exception".
func injectFault(t *testing.T, dir, kind string) {
	plugin.WriteFile(t, dir, "fault.tmp", kind)
	harness.Must(t, os.Rename(filepath.Join(dir, "fault.tmp"), filepath.Join(dir, "fault")))
}

// testLauncherWholeLog trains for 2,000 steps as a non-root user, and is interrupted in every way.
func testLauncherWholeLog(t *testing.T) {
	p, claim := newWorkdirProject(t, (*scenario).enforceRestricted)
	dir := filepath.Join(claim, p.job)
	p.write("job.yaml", restrictedJob)

	command := p.run("-f", filepath.Join(p.source, "job.yaml"), "--workdir=results:job", "--processes=2", "--memory=2Gi", "--retries=2",
		"--", "steps.py").WaitFor("job on claim results (first used by", "rank 0 step 200;")
	p.user.Start(t, "stacks", p.job).ExpectExit(0, "steps.py:")

	// waitForSteps waits until the latest pods train, and have reached a step.
	waitForSteps := func(step int) {
		t.Helper()
		before := len(command.Stdout())
		pattern := regexp.MustCompile(`(?s)Working directory: .* rank 0 step \d+;`)
		harness.Eventually(t, trainingTimeout, func() string {
			if !pattern.MatchString(command.Stdout()[before:]) {
				return "training has not restarted"
			}

			return ""
		})
		command.WaitFor(fmt.Sprintf("rank 0 step %d;", step))
	}

	injectFault(t, dir, "exception")
	waitForSteps(600)
	p.evictPod(p.pod(0))
	waitForSteps(1000)
	suspend(p.scenario)
	expectNoPods(p.scenario)
	p.user.Start(t, "logs", p.job).ExpectExit(0, "from directory job on claim results", "rank 0 step ")
	resume(p.scenario)
	waitForSteps(1400)
	injectFault(t, dir, "memory")
	waitForSteps(2000)

	status := p.user.Start(t, "status", p.job).ExpectExit(0).Output()
	t.Log(status)
	expectMatches(t, status, `KeyError: 'label' at steps.py:\d+ in inject_fault \(rank 3, node n\d\)`, "Pod 0 was evicted", "OOMKilled")

	env.DeleteTrainJob(t, p.namespace, p.job)
	expectNoPods(p.scenario)
	for rank := range 4 {
		checkSavedLines(t, dir, rank)
	}

	copied := t.TempDir()
	p.user.Start(t, "cp", "-f", filepath.Join(p.source, "job.yaml"), "--runtime", p.runtime, "--workdir=results:job", "trainjob-logs", copied).
		ExpectExit(0)
	expectMatches(t, readFile(t, copied, "trainjob-logs/job/pod-1-attempt-001.log"), "^Working directory: ", "KeyError: 'label'")
	expectMatches(t, readFile(t, copied, "trainjob-logs/job/pod-0-attempt-002.log"), "rank 0 saved on SIGTERM")
}

// checkSavedLines checks that the logs of a rank's pod have each line that steps.py has printed.
func checkSavedLines(t *testing.T, dir string, rank int) {
	files, err := filepath.Glob(fmt.Sprintf("%s/trainjob-logs/job/pod-%d-attempt-*.log", dir, rank/2))
	harness.Must(t, err)

	saved := map[string]int{}
	for _, file := range files {
		for line := range strings.Lines(readFile(t, file)) {
			saved[line]++
		}
	}

	var total int
	var missing []string
	for line := range strings.Lines(readFile(t, dir, "printed", fmt.Sprint(rank))) {
		total++
		saved[line]--
		if saved[line] < 0 {
			missing = append(missing, line)
		}
	}

	t.Logf("rank %d: %d files have %d of %d lines", rank, len(files), total-len(missing), total)

	// With cgroup v2, the OOM kill of rank 3 is a SIGKILL for its whole container.
	const maxLostLines = 5
	mayLoseLines := rank/2 == 1 && len(missing) <= maxLostLines
	if len(missing) > 0 && !mayLoseLines {
		t.Errorf("the logs of rank %d lack the lines %q", rank, missing)
	}
}

// testLauncherPipeline runs torchrun below a shell, which neither forwards SIGTERM nor reports its failure by default.
func testLauncherPipeline(t *testing.T) {
	p, claim := newWorkdirProject(t)
	dir := filepath.Join(claim, p.job)
	command := p.run("--workdir=results:job", "--", "torchrun steps.py 2>&1 | tee -a log-$PET_NODE_RANK.txt").WaitFor("attempt 1 rank 0 step 10;")

	p.evictPod(p.pod(0))
	command.WaitFor("attempt 2 rank 0 step")
	expectMatches(t, readFile(t, dir, "log-0.txt"), "attempt 1 rank 0 saved on SIGTERM")

	injectFault(t, dir, "exception")
	command.ExpectExit(1, "Failed: KeyError: 'label' at steps.py")

	// The Job deletes pod 0, unless it has failed first.
	env.Kubectl(t, "-n", p.namespace, "delete", "pods", "--all")
	logs := p.user.Start(t, "logs", p.job, "--index=0", "--tail=200").ExpectExit(0, "attempt 2 rank 0 step", "from directory job")
	t.Log(strings.Replace(logs.Output(), logs.Stdout(), "...\n", 1))
}

// testLauncherElastic stops pods whose program exits with code 0 on SIGTERM, which the launcher turns into 143.
func testLauncherElastic(t *testing.T) {
	p := newLocalProject(t, "torch-elastic")
	p.write("wait.py", `import os, pathlib, signal, time
index = os.environ["JOB_COMPLETION_INDEX"]
signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
pathlib.Path(f"/shared/started-{index}").touch()
while not os.path.exists(f"/shared/finish-{index}"):
    time.sleep(0.1)`)

	command := p.run("--nodes=3", "--", "python", "wait.py").WaitFor("Running")
	for index := range 3 {
		p.waitForFile(fmt.Sprint("started-", index))
	}

	waitForPods := func(want int) {
		t.Helper()
		harness.Eventually(t, defaultTimeout, func() string {
			if got := len(p.pods()); got != want {
				return fmt.Sprintf("got %d pods, want %d", got, want)
			}

			return ""
		})
	}

	env.PatchTrainJob(t, p.namespace, p.job, `{"spec":{"trainer":{"numNodes":2}}}`)
	waitForPods(2)
	plugin.WriteFile(t, p.dir(), "finish-0", "")
	command.ExpectExit(0)
	waitForPods(1)

	if status := p.getJob().Status; status.LastFailure != nil || status.Restarts > 0 {
		t.Errorf("got %d restarts and failure %+v, want none", status.Restarts, status.LastFailure)
	}
}

// testLauncherConflict edits a file that was in the directory before the first run. The runtime keeps the log out of the status.
func testLauncherConflict(t *testing.T) {
	p, claim := newWorkdirProject(t, func(_ *scenario, spec *trainer.TrainingRuntimeSpec) {
		firstPod(spec).Containers[0].TerminationMessagePolicy = corev1.TerminationMessageReadFile
	})
	p.write("version.sh", "echo version 1")
	plugin.WriteFile(t, claim, "old/version.sh", "echo version 1")
	p.run("--workdir=results:old", "--", "sh", "version.sh").ExpectExit(0, "old on claim results (has files from before", "version 1")

	p.job = "edited"
	p.write("version.sh", "echo version 2")
	t.Log(p.run("--workdir=results:old", "--", "sh", "version.sh").ExpectExit(1).Output())
	expectMatches(t, p.getJob().Status.Message, `something else wrote: version\.sh\. .* an empty directory`)
}

// In testLauncherNoPython, the workers do not run the worker hook, so only torchrun knows that they have failed.
func testLauncherNoPython(t *testing.T) {
	p, _ := newWorkdirProject(t)
	p.run("--nodes=1", "--", "torchrun --no-python false; echo done").ExpectExit(1, "Failed: torchrun failed: rank 0 exited with code 1", optOut)
}

// testLauncherOnLostNode disconnects the node of a TrainJob's only pod, which keeps its access to the claim.
func testLauncherOnLostNode(t *testing.T) {
	p, claim := newWorkdirProject(t)
	p.run("--detach", "--workdir=results:job", "--nodes=1", "--", "while sleep 0.1; do echo $TRAINJOB_ATTEMPT >>writers; done").ExpectExit(0)
	writers := func() string {
		content, _ := os.ReadFile(filepath.Join(claim, "job/writers"))
		return string(content)
	}
	waitForWriter := func(attempt string) {
		harness.Eventually(t, maxDowntime, func() string {
			if !strings.Contains(writers(), attempt) {
				return "attempt " + attempt + " has not written anything"
			}
			return ""
		})
	}

	waitForWriter("1")
	node := p.pod(0).Spec.NodeName
	restoreOnCleanup(t, func(ctx context.Context) error {
		return errors.Join(testCluster.Reconnect(node), testCluster.WaitForNode(ctx, node))
	})
	harness.Must(t, testCluster.Disconnect(node))
	waitForWriter("2")

	time.Sleep(10 * time.Second)
	before, after, _ := strings.Cut(writers(), "2")
	t.Logf("Attempt 1 has written %d times, and %d more after attempt 2 had started", strings.Count(before, "1"), strings.Count(after, "1"))
	if late := strings.Count(after, "1"); late > 30 {
		t.Errorf("attempt 1 has written %d times after attempt 2 had started, want it to stop within three seconds", late)
	}
}
