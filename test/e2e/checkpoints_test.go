//go:build linux

package e2e

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/e2e/testbed"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/nodes"
	"github.com/trainjob/controller/test/util/plugin"
)

const checkpointGuide = "tasks/checkpoints.md"

// All examples in artifacts/examples/checkpoints have these settings.
const (
	exampleEpochs    = 10
	exampleSaveSteps = 20
	stepsPerEpoch    = 32
	samplesPerEpoch  = 2048
)

// TestCheckpointEviction evicts a pod of each example once. The examples keep two cores busy, so other tests do not run beside them.
func TestCheckpointEviction(t *testing.T) {
	forEachCheckpointExample(t, func(e *checkpointExample) {
		held := e.request("hold", 1, 50)
		command := e.runObserved()
		e.waitUntilObeyed(held)
		e.evictPod(e.pod(1))

		command.ExpectExit(0)
		e.checkRestarts(1)
		e.checkWork("an eviction", 1, exampleEpochs, 0)
	})
}

// TestCheckpointTable interrupts each example in every way, first at the end of an epoch and then in the middle of the next.
// It drains nodes, so it does not run in parallel with other tests.
func TestCheckpointTable(t *testing.T) {
	skipIfShort(t)

	interruptions := []struct {
		name    string
		request string
		// interrupt is called when a rank has obeyed the request.
		interrupt func(e *checkpointExample, rank int)
		// counted means that the second interruption fails a TrainJob that has one retry.
		counted          bool
		maxRepeatedSteps int
	}{
		{name: "two drains", request: "hold", interrupt: (*checkpointExample).drain},
		{name: "two suspensions", request: "hold", interrupt: (*checkpointExample).suspendAndResume},
		{name: "two kills during a save", request: "kill", counted: true, maxRepeatedSteps: 2 * exampleSaveSteps},
		{name: "two signals to one pod", request: "hold", interrupt: (*checkpointExample).terminate, counted: true},
		{name: "two pairs of signals 1.5 s apart", request: "hold", interrupt: (*checkpointExample).terminateBoth, counted: true},
	}

	forEachCheckpointExample(t, func(e *checkpointExample) {
		e.job = "uninterrupted"
		e.run(slices.Concat(e.flags, []string{"--workdir=results:uninterrupted", "--", "train.py"})...).ExpectExit(0)

		everyRankSaves := e.name == "sharded" || e.name == "transformers"

		// Each kind of interruption has two epochs. No periodic save falls on a held step, because it would hide a missing save.
		requests := make([][]string, len(interruptions))
		for i, interruption := range interruptions {
			endOfEpoch := (2*i + 1) * stepsPerEpoch
			for rank, step := range []int{endOfEpoch, endOfEpoch + 15} {
				if interruption.request == "kill" && !everyRankSaves {
					rank = 0 // No other rank writes a file.
				}
				requests[i] = append(requests[i], e.request(interruption.request, rank, step))
			}
		}

		command := e.runObserved("--retries=1")
		for i, interruption := range interruptions {
			for rank, request := range requests[i] {
				e.waitUntilObeyed(request)
				if interruption.interrupt != nil {
					interruption.interrupt(e, rank)
				}
			}

			if interruption.counted {
				command.ExpectExit(1)
				command = e.runObserved("--retries=1")
			}
		}
		command.ExpectExit(0)

		for i, interruption := range interruptions {
			e.checkWork(interruption.name, 2*i+1, 2*i+2, interruption.maxRepeatedSteps)
		}
		if e.weights("observed") != e.weights("uninterrupted") {
			e.t.Error("the final weights differ from those of an uninterrupted run")
		}
	})
}

// TestCheckpointLaptop runs each example in one process, without a container whose end would kill the DataLoader's workers.
func TestCheckpointLaptop(t *testing.T) {
	skipIfShort(t)
	t.Parallel()

	forEachCheckpointExample(t, func(e *checkpointExample) {
		signalAt := func(step int, signal syscall.Signal) func(int) {
			held := e.request("hold", 0, step)
			return func(pid int) {
				e.waitUntilObeyed(held)
				harness.Must(e.t, syscall.Kill(-pid, signal))
			}
		}

		e.runLocally("exit status 143", signalAt(50, syscall.SIGTERM))
		e.runLocally("signal: killed", signalAt(90, syscall.SIGKILL))
		e.runLocally("exit status 0", func(int) {})
		e.checkWork("SIGTERM", 1, 2, 0)
		e.checkWork("SIGKILL", 3, exampleEpochs, exampleSaveSteps)

		e.run("--nodes=1", "--", "test -e train.py && test ! -e out").ExpectExit(0)
	})
}

// TestCheckpointTwoOptimizers resumes a Lightning model whose step advances twice in each batch.
func TestCheckpointTwoOptimizers(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)
	t.Parallel()

	python := filepath.Join(os.Getenv(testbed.FrameworksEnv), "torch", "bin", "python")
	cmd := exec.CommandContext(t.Context(), python, "-c", readFile(t, "testdata", "two_optimizers.py"))
	cmd.Dir = t.TempDir()
	plugin.WriteFile(t, cmd.Dir, "train.py", readFile(t, harness.ArtifactPath("examples", "checkpoints", "lightning", "train.py")))
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, output)
	}
}

// TestCheckpointResize resumes the sharded example with twice as many ranks.
func TestCheckpointResize(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)
	t.Parallel()

	python := filepath.Join(os.Getenv(testbed.FrameworksEnv), "torch", "bin", "python")
	example := harness.ArtifactPath("examples", "checkpoints", "sharded", "train.py")
	cmd := exec.CommandContext(t.Context(), python, "-c", readFile(t, "testdata", "resize.py"), example)
	cmd.Dir = t.TempDir()
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v:\n%s", err, output)
	}
	t.Logf("%s", output)
}

// TestCheckpointResumeFlag runs the guide's command for a script whose flag fails if there is no checkpoint.
func TestCheckpointResumeFlag(t *testing.T) {
	skipIfShort(t)
	t.Parallel()

	p, _ := newWorkdirProject(t)
	p.write("train.py", `import pathlib, signal, sys
checkpoint = pathlib.Path("out/ckpt.pt")
if sys.argv[1:] == ["--resume"]:
    print("resumed from", checkpoint.read_text())
else:
    signal.signal(signal.SIGTERM, lambda *_: checkpoint.write_text("the eviction"))
    checkpoint.parent.mkdir()
    print("started without a checkpoint")
    signal.pause()
`)

	documented := harness.Commands(t, checkpointGuide, "kubectl trainjob run --workdir results -- '")
	command := p.run("--nodes=1", "--workdir=results", "--", strings.Split(documented, "'")[1]).WaitFor("started without a checkpoint")
	p.evictPod(p.pod(0))
	command.ExpectExit(0, "resumed from the eviction")
}

// checkpointExample is a copy of an example, with testdata/observe.py.
type checkpointExample struct {
	*project
	name string
	// claim is the host's directory of the claim "results".
	claim string
	// flags are those of the guide's command, except for --dir.
	flags []string
	// runs is the number of calls of runObserved.
	runs int
	// conda is the directory of the conda environment that has the example's requirements.
	conda string
}

func forEachCheckpointExample(t *testing.T, test func(*checkpointExample)) {
	skipWithoutFrameworks(t)

	for _, name := range []string{"pytorch", "sharded", "transformers", "lightning"} {
		t.Run(name, func(t *testing.T) {
			// One example is enough to show that a stopped pod can save, and that the next one resumes.
			if name != "pytorch" {
				skipIfShort(t)
			}
			t.Parallel()

			conda := filepath.Join(os.Getenv(testbed.FrameworksEnv), "torch")
			if name == "transformers" {
				conda = filepath.Join(os.Getenv(testbed.LongFrameworksEnv), "transformers")
			}

			p, claim := newWorkdirProject(t, func(_ *scenario, spec *trainer.TrainingRuntimeSpec) { testbed.ReplaceConda(spec, conda) })
			p.source = t.TempDir()
			harness.Must(t, os.CopyFS(p.source, os.DirFS(harness.ArtifactPath("examples", "checkpoints", name))))
			p.write("observe.py", readFile(t, "testdata", "observe.py"))

			prefix := "kubectl trainjob run --dir " + name
			flags, _, _ := strings.Cut(strings.TrimPrefix(harness.Commands(t, checkpointGuide, prefix), prefix), " -- ")
			// The nodes have no package index, and conda omits a dependency that Lightning needs only for URLs.
			flags += " -e PIP_NO_DEPS=1"
			test(&checkpointExample{project: p, name: name, claim: claim, conda: conda, flags: strings.Fields(flags)})
		})
	}
}

// runObserved creates a TrainJob, which continues in the directory of any previous one.
func (e *checkpointExample) runObserved(flags ...string) *plugin.Command {
	e.runs++
	e.job = fmt.Sprintf("%s-%d", e.name, e.runs)

	return e.run(slices.Concat(e.flags, flags, []string{"--workdir=results:observed", "--", "observe.py", "/shared"})...)
}

// runLocally runs the example in its own process group. It checks how the process ends, and that no worker outlives it.
func (e *checkpointExample) runLocally(want string, interrupt func(pid int)) {
	e.t.Helper()

	reader, writer, err := os.Pipe()
	harness.Must(e.t, err)
	defer reader.Close()

	cmd := exec.CommandContext(e.t.Context(), filepath.Join(e.conda, "bin", "python"), "observe.py", e.dir())
	cmd.Dir = e.source
	cmd.Env = append(os.Environ(), "OMP_NUM_THREADS=1")
	cmd.Stdout = writer
	cmd.Stderr = writer
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	harness.Must(e.t, cmd.Start())
	harness.Must(e.t, writer.Close())
	interrupt(cmd.Process.Pid)

	// The workers inherit the pipe, so it stays open until all of them have exited.
	harness.Must(e.t, reader.SetReadDeadline(time.Now().Add(trainingTimeout)))
	output, err := io.ReadAll(reader)
	if err != nil {
		e.t.Fatalf("the script or one of its workers is still running (%v):\n%s", err, output)
	}
	if err := cmd.Wait(); cmd.ProcessState.String() != want {
		e.t.Fatalf("got error %v, want %s:\n%s", err, want, output)
	}
}

// request creates a file that observe.py obeys after a step, and returns its path.
func (e *checkpointExample) request(action string, rank, step int) string {
	path := filepath.Join(e.dir(), fmt.Sprintf("%s-%d-%d", action, rank, step))
	harness.Must(e.t, os.WriteFile(path, nil, 0o644))

	return path
}

func (e *checkpointExample) waitUntilObeyed(request string) {
	e.t.Helper()

	harness.Eventually(e.t, trainingTimeout, func() string {
		// There is no TrainJob for a local run, or while the plugin is still uploading.
		job, err := env.Trainer.TrainerV1alpha1().TrainJobs(e.namespace).Get(e.t.Context(), e.job, metav1.GetOptions{})
		failed := err == nil && job.Status.State == trainer.TrainJobFailed

		if _, err := os.Stat(request); os.IsNotExist(err) {
			return ""
		}
		if failed {
			e.t.Fatalf("the TrainJob failed before %s: %s", filepath.Base(request), job.Status.Message)
		}

		return "training has not reached " + filepath.Base(request)
	})
	e.t.Log("training has reached", filepath.Base(request))
}

// drain drains the node of a rank, but spares the pods of other TrainJobs.
func (e *checkpointExample) drain(rank int) {
	node := e.pod(rank).Spec.NodeName
	defer env.Kubectl(e.t, "uncordon", node)
	env.Kubectl(e.t, "drain", node, "--delete-emptydir-data", "--pod-selector", jobset.JobSetNameKey+"="+e.job)
}

func (e *checkpointExample) suspendAndResume(int) {
	e.user.Start(e.t, "suspend", e.job).ExpectExit(0)
	expectNoRunningPods(e.scenario)
	e.user.Start(e.t, "resume", e.job).ExpectExit(0)
}

// terminate sends SIGTERM to a rank's container. Kubernetes does not know that, so it does not signal the other pod.
func (e *checkpointExample) terminate(rank int) {
	harness.Must(e.t, e.launcher(rank).Signal(syscall.SIGTERM))
}

func (e *checkpointExample) terminateBoth(first int) {
	second := e.launcher(1 - first)
	e.terminate(first)
	time.Sleep(1500 * time.Millisecond)
	_ = second.Signal(syscall.SIGTERM) // It may already have saved and exited.
}

// launcher returns the first process of a rank's container.
func (e *checkpointExample) launcher(rank int) *os.Process {
	processes, err := nodes.Processes(string(e.pod(rank).UID))
	harness.Must(e.t, err)

	for pid, command := range processes {
		if strings.Contains(command, trainer.RunLauncherPath) {
			process, err := os.FindProcess(pid)
			harness.Must(e.t, err)

			return process
		}
	}

	e.t.Fatalf("found no launcher in %v", processes)
	return nil
}

// checkWork logs and checks the steps and the samples that were repeated or skipped in a range of epochs, which start at 1.
func (e *checkpointExample) checkWork(cause string, firstEpoch, lastEpoch, maxRepeatedSteps int) {
	e.t.Helper()

	files, err := filepath.Glob(filepath.Join(e.dir(), "steps-*"))
	harness.Must(e.t, err)

	var steps, samples []string
	for rank, file := range files {
		for line := range strings.Lines(readFile(e.t, file)) {
			fields := strings.Fields(line)
			step, err := strconv.Atoi(fields[0])
			harness.Must(e.t, err)

			// Any steps beyond the end count for the last epoch.
			epoch := min((step-1)/stepsPerEpoch+1, exampleEpochs)
			if epoch < firstEpoch || epoch > lastEpoch {
				continue
			}

			if rank == 0 {
				steps = append(steps, fields[0])
			}
			for _, sample := range fields[1:] {
				samples = append(samples, fmt.Sprintf("%d/%s", epoch, sample))
			}
		}
	}

	check := func(unit string, trained []string, perEpoch int) {
		distinct := sets.New(trained...).Len()
		repeated := len(trained) - distinct
		skipped := (lastEpoch-firstEpoch+1)*perEpoch - distinct
		e.t.Logf("%s after %s: %d %s repeated, %d skipped", e.name, cause, repeated, unit, skipped)

		if limit := maxRepeatedSteps * perEpoch / stepsPerEpoch; repeated > limit || skipped != 0 {
			e.t.Errorf("want at most %d %s repeated, and none skipped", limit, unit)
		}
	}
	check("steps", steps, stepsPerEpoch)
	check("samples", samples, samplesPerEpoch)
}

// weights returns the content of the final model in a directory of the claim.
func (e *checkpointExample) weights(dir string) string {
	files, err := filepath.Glob(filepath.Join(e.claim, dir, "out", "model.*"))
	if err != nil || len(files) != 1 {
		e.t.Fatalf("got models %q and error %v, want one model", files, err)
	}

	return readFile(e.t, files[0])
}
