//go:build linux

package e2e

import (
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/nodes"
	"github.com/trainjob/controller/test/util/plugin"
)

// TestPluginWorkdir runs directories on a claim, and copies their results.
func TestPluginWorkdir(t *testing.T) {
	skipIfShort(t)
	skipWithoutFrameworks(t)

	for name, test := range map[string]func(*testing.T){
		"Loop":       func(t *testing.T) { testWorkdirLoop(t, false) },
		"Restricted": func(t *testing.T) { testWorkdirLoop(t, true) },
		"EightPods":  testWorkdirEightPods,
		"Copy":       testWorkdirCopy,
		"Exec":       testWorkdirExec,
		"Continue":   testWorkdirContinue,
		"Edits":      testWorkdirEdits,
		"Upload":     testWorkdirUpload,
		"NoRetry":    testWorkdirNoRetry,
		"Documented": testWorkdirDocumented,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

// newWorkdirProject returns a copy of testdata/workdir, and the host's directory of the claim "results".
func newWorkdirProject(t *testing.T, changes ...func(*scenario, *trainer.TrainingRuntimeSpec)) (*project, string) {
	p := newLocalProject(t, "torch-distributed", changes...)
	p.source = t.TempDir()
	harness.Must(t, os.CopyFS(p.source, os.DirFS(filepath.Join("testdata", "workdir"))))

	// Like a home directory on NFS, it is writable only for the user of restrictedJob.
	claim := filepath.Join(p.dir(), "results")
	harness.Must(t, os.Mkdir(claim, 0o755))
	harness.Must(t, os.Chown(claim, 1000730000, 0))
	p.createHostClaim("results", claim)

	return p, claim
}

func (p *project) helperPods() []corev1.Pod {
	pods, err := env.Core.CoreV1().Pods(p.namespace).List(p.t.Context(), metav1.ListOptions{LabelSelector: "trainer.kubeflow.org/helper"})
	harness.Must(p.t, err)

	return pods.Items
}

func (p *project) expectNoHelperPods() {
	p.t.Helper()

	for _, pod := range p.helperPods() {
		if pod.DeletionTimestamp == nil {
			p.t.Errorf("pod %s was not deleted", pod.Name)
		}
	}
}

// killProcess kills the processes of a pod whose command line contains text.
func killProcess(t *testing.T, pod *corev1.Pod, text string) (found bool) {
	processes, err := nodes.Processes(string(pod.UID))
	harness.Must(t, err)

	for pid, command := range processes {
		if strings.Contains(command, text) && syscall.Kill(pid, syscall.SIGKILL) == nil {
			found = true
		}
	}

	return found
}

func testWorkdirLoop(t *testing.T, restricted bool) {
	var changes []func(*scenario, *trainer.TrainingRuntimeSpec)
	var template []string
	if restricted {
		dir := t.TempDir()
		plugin.WriteFile(t, dir, "job.yaml", restrictedJob)
		template = []string{"-f", filepath.Join(dir, "job.yaml")}
		changes = append(changes, (*scenario).enforceRestricted)
	}

	p, claim := newWorkdirProject(t, changes...)
	run := func(args ...string) *plugin.Command {
		return p.run(slices.Concat(template, []string{"--requirements=requirements.txt"}, args, []string{"--", "train.py"})...)
	}

	// The package is available only for the first attempt.
	plugin.WriteFile(t, p.dir(), "index/"+wheelName, buildWheel(t, ""))
	p.write("requirements.txt", "--no-index\n--find-links /shared/index\nextra")
	p.edit("train.py", "import time", "import extra, time")

	command := run("--workdir=results:job", "--retries=1", "-e", "EPOCHS=100000").WaitFor("Directory: job on claim results", "attempt 1 saved epoch 2")
	harness.Must(t, os.RemoveAll(filepath.Join(p.dir(), "index")))
	if !killProcess(t, p.pod(1), " -u train.py") {
		t.Fatal("found no worker")
	}

	command.WaitFor("attempt 2 saved")
	p.evictPod(p.pod(0))
	command.WaitFor("attempt 3 saved")
	if !strings.HasPrefix(p.fetch("job:snapshot.pt"), "PK") || len(p.helperPods()) > 0 {
		t.Error("expected a snapshot from a training pod")
	}

	env.DeleteTrainJob(t, p.namespace, p.job)
	expectNoPods(p.scenario)
	t.Log(command.ExpectExit(1).Output())

	// The user has fixed the script, and has an old copy of the snapshot.
	p.job = "conflict"
	p.edit("train.py", "version 1", "version 2")
	p.write("snapshot.pt", "outdated")
	run("--workdir=results:job").ExpectExit(1, "Failed: Error: uploaded files differ", "something else wrote: snapshot.pt.")

	p.job = "fixed"
	p.write(".trainjobignore", "snapshot.pt")
	second := run("--workdir=results:job", "--nodes=3").ExpectExit(0, "has files from before", "version 2, attempt 1: 3 processes")
	t.Log(second.Output())

	starts := regexp.MustCompile(`start at epoch (\d+)`).FindAllString(command.Stdout()+second.Stdout(), -1)
	if len(slices.Compact(starts)) != 4 || slices.Contains(starts[1:], "start at epoch 0") {
		t.Errorf("got %q, want each of the four attempts to continue from the previous one", starts)
	}

	model := readFile(t, claim, "job/out/model.pt")
	if p.fetch("fixed:out/model.pt") != model {
		t.Error("got another model from the finished TrainJob")
	}

	env.DeleteTrainJob(t, p.namespace, p.job)
	if p.fetch(slices.Concat(template, []string{"--runtime", p.runtime, "--workdir=results:job", "out/model.pt"})...) != model {
		t.Error("got another model after the deletion")
	}

	p.expectNoHelperPods()
}

// testWorkdirEightPods kills pods while they unpack. The kubelet restarts their containers.
func testWorkdirEightPods(t *testing.T) {
	p, claim := newWorkdirProject(t, func(_ *scenario, spec *trainer.TrainingRuntimeSpec) {
		spec.RunPolicy = nil
		spec.Template.Spec.ReplicatedJobs[0].Template.Spec.BackoffLimit = new(int32(100))
		firstPod(spec).RestartPolicy = corev1.RestartPolicyOnFailure
	})
	for i := range 3000 {
		p.write(fmt.Sprintf("lib/%d/%d.py", i%30, i), strings.Repeat(fmt.Sprintln(i), 100))
	}

	data := filepath.Join(p.dir(), "data")
	plugin.WriteFile(t, data, "shard", "sample")
	p.createHostClaim("data", data)

	command := p.run("--workdir=results:job", "--volume=data:/trainjob/code/data:ro", "--nodes=8", "--", "cat data/shard lib/29/2999.py")
	killed := map[string]bool{}
	harness.Eventually(t, defaultTimeout, func() string {
		staging, _ := filepath.Glob(filepath.Join(claim, "job/.trainjob/tmp/*/*"))
		for _, pod := range p.pods() {
			if len(staging) > 0 && len(killed) < 3 && !killed[pod.Name] && killProcess(t, &pod, trainer.RunLauncherPath) {
				killed[pod.Name] = true
			}
		}

		if len(killed) < 3 {
			return fmt.Sprintf("killed %d pods while they were unpacking", len(killed))
		}

		return ""
	})

	command.ExpectExit(0, "sample2999\n")
	diff := exec.Command("diff", "-r", "-x", ".trainjob", "-x", "trainjob-logs", "-x", "data", p.source, filepath.Join(claim, "job"))
	if out, err := diff.CombinedOutput(); err != nil {
		t.Errorf("the directory differs from the upload (%v):\n%s", err, out)
	}
}

func testWorkdirCopy(t *testing.T) {
	p, claim := newWorkdirProject(t)
	p.run("--workdir=results:job", "--nodes=1", "--", "mkdir", "out").ExpectExit(0)

	large, err := os.Create(filepath.Join(claim, "job/out/large"))
	harness.Must(t, err)
	_, err = io.CopyN(large, rand.Reader, 1<<30)
	harness.Must(t, err)
	harness.Must(t, large.Close())

	dest := t.TempDir()
	p.user.Start(t, "cp", "job:ou", dest).ExpectExit(1, "ou not found", "contains out, ", " train.py")
	p.user.Start(t, "cp", "--workdir=results:jb", "job:out", dest).ExpectExit(1, "jb not found", "contains job")

	for _, text := range []string{"Starting pod", " of 1.0 GiB"} {
		command := p.user.Start(t, "cp", "job:out/large", dest).WaitFor(text)
		command.Interrupt()
		command.ExpectExit(130)
		if files, _ := os.ReadDir(dest); len(files) > 0 {
			t.Errorf("an interrupt after %q left the files %v", text, files)
		}
	}

	p.expectNoHelperPods()

	p.user.Start(t, "cp", "job:out", dest).ExpectExit(0, "Copied 1 file (1.0 GiB)")
	harness.Must(t, exec.Command("cmp", large.Name(), filepath.Join(dest, "out/large")).Run())
	p.expectNoHelperPods()

	// No process stays behind in a training pod, and the pod can disappear during a transfer.
	p.job = "running"
	p.run("--workdir=results:job", "--nodes=1", "--", "echo started; exec sleep 3600").WaitFor("\nstarted\n")
	pod := p.pod(0)
	p.fetch("running:train.py")
	command := p.user.Start(t, "cp", "running:out/large", dest).WaitFor(" of 1.0 GiB")
	command.Interrupt()
	command.ExpectExit(130)
	harness.Eventually(t, defaultTimeout, func() string {
		return regexp.MustCompile("Run by kubectl trainjob cp").FindString(listPodProcesses(t, string(pod.UID)))
	})

	command = p.user.Start(t, "cp", "running:out/large", dest).WaitFor(" of 1.0 GiB")
	killProcess(t, pod, "sleep 3600")
	command.ExpectExit(0, "trying again with a new pod")
	harness.Must(t, exec.Command("cmp", large.Name(), filepath.Join(dest, "large")).Run())
	harness.Must(t, os.Remove(large.Name()))
}

// transformersScript keeps one checkpoint, and resumes only with an argument.
const transformersScript = `import os, sys, time, torch, transformers
from transformers.trainer_utils import get_last_checkpoint

class Model(torch.nn.Linear):
    def forward(self, x):
        time.sleep(0.2)
        return {"loss": super().forward(x).square().mean()}

class Report(transformers.TrainerCallback):
    def on_train_begin(self, args, state, control, **kwargs):
        print("starting at step", state.global_step)
    def on_save(self, args, state, control, **kwargs):
        print("saved step", state.global_step)

output_dir = "out"
args = transformers.TrainingArguments(output_dir, max_steps=100000, save_steps=20, save_total_limit=1, use_cpu=True, disable_tqdm=True)
trainer = transformers.Trainer(Model(4, 1), args, train_dataset=[{"x": torch.randn(4)} for _ in range(64)], callbacks=[Report()])
if sys.argv[1:]:
    trainer.train(resume_from_checkpoint=get_last_checkpoint(output_dir))
else:
    trainer.train()
`

// testWorkdirNoRetry kills a script that would delete its checkpoint if it started again.
func testWorkdirNoRetry(t *testing.T) {
	p, claim := newWorkdirProject(t)
	p.write("hf.py", transformersScript)
	p.run("--detach", "--workdir=results:job", "--nodes=1", "--", "hf.py").ExpectExit(0)

	logs := p.user.Start(t, "logs", "-f", p.job).WaitFor("saved step 40")
	if !killProcess(t, p.pod(0), " -u hf.py") {
		t.Fatal("found no worker")
	}

	logs.ExpectExit(1, "Failed: ")
	p.checkRestarts(0)
	p.user.Start(t, "status", p.job).ExpectExit(0, "--workdir results:job --retries 3")

	checkpoints, _ := filepath.Glob(filepath.Join(claim, "job/out/checkpoint-*"))
	if len(checkpoints) != 1 {
		t.Fatalf("got checkpoints %q, want one", checkpoints)
	}

	p.job = "resumed"
	step := strings.TrimPrefix(filepath.Base(checkpoints[0]), "checkpoint-")
	p.run("--workdir=results:job", "--retries=3", "--nodes=1", "--", "hf.py", "resume").WaitFor("starting at step " + step + "\n")
}

// testWorkdirDocumented runs the guide's command with a plain script, Lightning and accelerate.
func testWorkdirDocumented(t *testing.T) {
	p, _ := newWorkdirProject(t)
	documented := harness.Commands(t, "tasks/run.md", "kubectl trainjob run --nodes 2 --processes 2 --workdir results")
	flags, _, _ := strings.Cut(documented, " -- ")
	for i, line := range []string{
		documented,
		flags + " -- train_lightning.py --num-nodes 2 --devices 2",
		flags + " --env ACCELERATE_USE_CPU=true -- train_accelerate.py",
	} {
		p.job = fmt.Sprint("job-", i)
		p.run(strings.Fields(line)[3:]...).ExpectExit(0, "Processes: 4 (2 per pod)", "4 processes")
		t.Log(p.user.Start(t, "cp", p.job+":out", t.TempDir()).ExpectExit(0).Output())
	}
}
