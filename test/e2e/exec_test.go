//go:build linux

package e2e

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/plugin"
)

// exec starts a command in the directory of the project's TrainJob.
func (p *project) exec(stdin io.Reader, flags string, command ...string) *plugin.Command {
	user := p.user
	user.Stdin = stdin

	return user.Start(p.t, slices.Concat([]string{"exec", p.job}, strings.Fields(flags), []string{"--"}, command)...)
}

// openTerminal returns the two ends of a pseudoterminal.
func openTerminal(t *testing.T) (keyboard, terminal *os.File) {
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	harness.Must(t, err)
	t.Cleanup(func() { keyboard.Close() })

	harness.Must(t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	harness.Must(t, err)

	terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	harness.Must(t, err)
	t.Cleanup(func() { terminal.Close() })

	return keyboard, terminal
}

// testWorkdirExec runs commands during and after a run, under restricted Pod Security.
func testWorkdirExec(t *testing.T) {
	p, claim := newWorkdirProject(t, (*scenario).enforceRestricted)
	p.write("job.yaml", restrictedJob)
	p.write(wheelName, buildWheel(t, "value = 42"))
	p.write("requirements.txt", "--no-index\n./"+wheelName)
	plugin.WriteFile(t, p.dir(), "data/shard", "sample\n")
	p.createHostClaim("data", filepath.Join(p.dir(), "data"))

	template := "--filename=" + filepath.Join(p.source, "job.yaml")
	run := p.run(template, "--workdir=results:job", "--requirements=requirements.txt", "--volume=data:/data:ro", "-e", "EPOCHS=100000",
		"--", "train.py").WaitFor("saved epoch 1")

	// The transcript is logged for reviewers of the output.
	expect := func(command *plugin.Command, code int, texts ...string) {
		t.Helper()
		t.Log("\n" + command.ExpectExit(code, texts...).Transcript())
	}
	checkDirectory := func(upload string) {
		t.Helper()

		local := t.TempDir()
		plugin.WriteFile(t, local, upload+"/blob", strings.Repeat("\x00\x1b\xff\r\n", 1<<20))
		archive, err := exec.Command("tar", "-C", local, "-c", upload).Output()
		harness.Must(t, err)

		const extract = `import sys, tarfile; tarfile.open(fileobj=sys.stdin.buffer, mode="r|").extractall(); sys.stdin.buffer.read()`
		expect(p.exec(strings.NewReader(string(archive)), "-i", "python", "-c", extract), 0) // The image has no tar.
		if readFile(t, claim, "job", upload, "blob") != readFile(t, local, upload, "blob") {
			t.Error("the upload is damaged")
		}

		expect(p.exec(nil, "", "sh", "-c", `pwd; cat /data/shard; python -c "import extra; print(extra.value)"; ls; exit 7`),
			7, "/trainjob/workdir/job\nsample\n42\n", "snapshot.pt")
	}

	checkDirectory("during")
	expect(p.exec(nil, "--index=1", "printenv", "JOB_COMPLETION_INDEX"), 0, "1\n")
	expect(p.exec(nil, "--index=2", "ls"), 1, "no running pod with index 2")
	expect(p.exec(nil, "", "nothing"), 127)
	if output := p.exec(nil, "", "printf", `\033[1m\377`).ExpectExit(0).Stdout(); output != "\x1b[1m\xff" || len(p.helperPods()) > 0 {
		t.Errorf("got %q, want unfiltered output from a training pod", output)
	}

	// This shell is in a pod of its own. It stays idle for longer than that pod lasts without a heartbeat.
	keyboard, terminal := openTerminal(t)
	shell := p.exec(terminal, "-it --memory=300Mi", "sh").WaitFor("Starting pod")
	fmt.Fprintln(keyboard, "test -t 0 && echo ready $((1 + 1))")
	shell.WaitFor("ready 2")
	idleSince := time.Now()

	// A copy of its pod stands for one whose client was killed, and whose shell has left a process behind.
	abandoned := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "abandoned"}, Spec: p.helperPods()[0].Spec}
	_, err := env.Core.CoreV1().Pods(p.namespace).Create(t.Context(), abandoned, metav1.CreateOptions{})
	harness.Must(t, err)
	env.WaitForField(t, p.namespace, "pod/abandoned", `{.status.conditions[?(@.type=="Initialized")].status}`, "True")
	waitForPhase := func(phase string) {
		env.Kubectl(t, "-n", p.namespace, "wait", "pod/abandoned", "--for=jsonpath={.status.phase}="+phase, "--timeout="+defaultTimeout.String())
	}
	waitForPhase("Running")
	env.Kubectl(t, "-n", p.namespace, "exec", "abandoned", "--", "sh", "-c", "sleep 3600 >/dev/null 2>&1 &")

	// This one ignores SIGTERM, and must neither delay the attempt's end nor start again.
	stdin, stdinWriter := io.Pipe()
	defer stdinWriter.Close()
	inTraining := p.exec(stdin, "-i", "sh").WaitFor("This is training pod job-node-0-0")
	fmt.Fprintln(stdinWriter, "trap '' TERM; echo started; sleep 3600")
	inTraining.WaitFor("started\n")
	if !killProcess(t, p.pod(0), " -u train.py") {
		t.Fatal("found no worker")
	}

	run.ExpectExit(1, "--workdir results:job --retries 3")
	expect(inTraining, 137, "the attempt has ended")
	harness.Eventually(t, defaultTimeout, func() string {
		return env.Kubectl(t, "-n", p.namespace, "get", "pods", "-o", "name", "-l", "jobset.sigs.k8s.io/jobset-name",
			"--field-selector=status.phase=Running")
	})

	checkDirectory("after")
	expect(p.exec(nil, "--memory=100Mi", "python", "-c", "b'a' * (1 << 30)"), 137, "raise --memory")
	expect(p.user.Start(t, "cp", "job:.", t.TempDir()), 0, "unchanged uploaded files")

	env.DeleteTrainJob(t, p.namespace, p.job)
	expect(p.exec(nil, "--workdir=results --runtime="+p.runtime+" "+template, "python", "-c", "import extra; print(extra.value)"), 0, "42\n")

	time.Sleep(time.Until(idleSince.Add(75 * time.Second)))
	fmt.Fprintln(keyboard, "rm -r during && exit 3")
	expect(shell, 3)
	p.expectNoHelperPods()
	waitForPhase("Succeeded")
}
