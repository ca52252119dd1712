package framework

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// startFluxPods starts the entrypoint in two simulated pods, and exits with the code of pod 0. Each
// pod has its own /mnt. It lacks the hostname command, as some images do.
const startFluxPods = `
flux keygen curve.cert || exit 99
pod='hostname "$0" && mount -t tmpfs tmpfs /mnt && mount --bind /dev/null "$(command -v hostname)" &&
  mkdir -p /mnt/views/._view/a /mnt/software && bash init.sh && exec bash entrypoint.sh "$@"'
unshare --uts --mount bash -c "$pod" bert-node-0-1 "$@" &
worker=$!
unshare --uts --mount bash -c "$pod" bert-node-0-0 "$@" &
echo $! >lead.pid
wait $! || exit
wait $worker
`

// runFlux runs a command with the rendered scripts and real Flux, twice in each of two pods. It returns
// the log and the exit code.
func runFlux(t *testing.T, command ...string) (log string, exitCode int) {
	t.Helper()
	out, errs := Build(fluxInput(withFluxProcesses(2), func(in *Input) {
		in.Node.Env = []corev1.EnvVar{{Name: fluxNetworkDevice, Value: "lo"}}
	}))
	if len(errs) > 0 {
		t.Fatal(errs)
	}

	// t.TempDir can have characters that the scripts would need to quote.
	dir, err := os.MkdirTemp("", "flux")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })

	paths := strings.NewReplacer(fluxConfigDir, dir, " /curve/", " "+dir+"/", "/opt/", "/mnt/")
	files := map[string]string{"hosts": "127.0.0.1 localhost bert-node-0-0.bert bert-node-0-1.bert\n"}
	for name, content := range out.ConfigMaps[0].Data {
		files[name] = paths.Replace(content)
	}
	writeFiles(t, dir, files)

	log, exitCode = runIsolated(t, dir, []string{"TMPDIR=/mnt", "LEAD_PID=" + filepath.Join(dir, "lead.pid")}, startFluxPods, command...)
	t.Logf("exit code %d:\n%s", exitCode, log)
	return log, exitCode
}

func TestRealFlux(t *testing.T) {
	// Flux CD has a command with the same name.
	if out, _ := exec.CommandContext(t.Context(), "flux", "--version").Output(); !strings.Contains(string(out), "libflux-core") {
		t.Skip("flux-core is not on PATH")
	}

	for name, tc := range map[string]struct {
		// script is the body of a case statement for the rank.
		script   string
		exitCode int
		log      string
	}{
		"rank 0 saves for a minute": {
			script: `0) sleep 60; echo saved ;;`,
			log:    "saved",
		},
		"crash while the others train": {
			script:   `3) echo ValueError: bad batch >&2; exit 42 ;; *) exec sleep 3600 ;;`,
			exitCode: 42,
			log:      "bad batch",
		},
		"crash after a success in the same pod": {
			script:   `2) ;; 3) sleep 3; echo bad batch >&2; exit 42 ;; *) sleep 3600 ;;`,
			exitCode: 42,
			log:      "bad batch",
		},
		"crash of rank 0 after all others have succeeded": {
			script:   `0) sleep 3; echo disk full >&2; exit 3 ;;`,
			exitCode: 3,
			log:      "disk full",
		},
		"crash of all ranks": {
			script:   `*) echo bad option >&2; exit 2 ;;`,
			exitCode: 2,
			log:      "bad option",
		},
		"crash while a child keeps the output open": {
			script:   `1) sleep 3600 & exit 42 ;;`,
			exitCode: 42,
		},
		"crash while the others ignore SIGTERM": {
			script:   `1) sleep 3; exit 42 ;; *) trap '' TERM; sleep 3600 ;;`,
			exitCode: 42,
		},
		"the others can save after a crash": {
			script:   `3) sleep 3; exit 42 ;; 0) trap 'sleep 1; echo saved; exit' TERM; sleep 3600 ;;`,
			exitCode: 42,
			log:      "saved",
		},
		"process group is killed after a success": {
			script:   `0) ;; 2) sleep 3; kill -KILL 0 ;; *) sleep 3600 ;;`,
			exitCode: 137,
		},
		"killed after a success": {
			script:   `0) ;; 2) sleep 3; kill -KILL $$ ;; *) sleep 3600 ;;`,
			exitCode: 137,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			log, exitCode := runFlux(t, "bash", "-c", "case $FLUX_TASK_RANK in "+tc.script+" esac")
			if exitCode != tc.exitCode || !strings.Contains(log, tc.log) {
				t.Errorf("got exit code %d, want %d and a log with %q", exitCode, tc.exitCode, tc.log)
			}
			if strings.Count(log, "job.exception") > 1 || strings.Contains(log, "task.sh") {
				t.Error("expected the log to have at most one exception, and no errors of task.sh")
			}
		})
	}

	t.Run("pod 0 is stopped", func(t *testing.T) {
		t.Parallel()
		const script = `trap 'sleep 1; touch saved' TERM; [ $FLUX_TASK_RANK != 0 ] || { sleep 3; kill $(cat $LEAD_PID); }; sleep 3600`
		saved := filepath.Join(t.TempDir(), "saved")
		if _, exitCode := runFlux(t, "bash", "-c", strings.Replace(script, "saved", saved, 1)); exitCode == 0 {
			t.Error("got exit code 0, want a failure")
		}
		if _, err := os.Stat(saved); err != nil {
			t.Errorf("expected the tasks to have time to save: %v", err)
		}
	})

	t.Run("missing command", func(t *testing.T) {
		t.Parallel()
		if log, exitCode := runFlux(t, "no-such-command"); exitCode != 127 || !strings.Contains(log, "no-such-command") {
			t.Errorf("got exit code %d, want 127 and a log that names the command", exitCode)
		}
	})

	t.Run("arguments", func(t *testing.T) {
		t.Parallel()
		log, exitCode := runFlux(t, `printf [%s]\n`, "a b", "*", "", "--", "{{id}}", "$HOME", "é")
		for _, want := range []string{"[a b]", "[*]", "[]", "[--]", "[{{id}}]", "[$HOME]", "[é]"} {
			if count := strings.Count(log, want+"\n"); count != 4 || exitCode != 0 {
				t.Errorf("got exit code %d and %s from %d tasks, want 0 and all four", exitCode, want, count)
			}
		}
	})
}

// fakeFlux follows the commands of flux-core 0.58.0, for machines that cannot run TestRealFlux. It
// runs two tasks in order. After a failure, it returns the code of a task that it would have stopped.
const fakeFlux = `#!/bin/bash
case "$1 $2" in
broker*) exec "${@: -2}" ;;
run*)
  [[ $* == *" exit-timeout=none "* ]] || exit 99
  FLUX_JOB_ID=f1 FLUX_TASK_RANK=0 "${@: -2}" || status=143
  FLUX_JOB_ID=f1 FLUX_TASK_RANK=1 "${@: -2}" || status=143
  exit "${status:-0}" ;;
"kvs put") entry=${*: -1}; printf %s "${entry#*=}" >>kvs ;;
"kvs get") cat kvs ;;
"job raise") echo "${*: -1}" >>exceptions ;;
esac
`

func TestFluxScripts(t *testing.T) {
	for name, tc := range map[string]struct {
		command    []string
		output     string
		exitCode   int
		exceptions string
	}{
		"only the first argument is split": {
			command: []string{"printf [%s]", "a  b", "*", "", "$HOME"},
			output:  strings.Repeat("[a  b][*][][$HOME]", 2),
		},
		"crash after a success": {
			command:    []string{"sh", "-c", "exit $((FLUX_TASK_RANK * 42))"},
			exitCode:   42,
			exceptions: "rank 1 exited with code 42\n",
		},
		"the first crash counts": {
			command:    []string{"sh", "-c", "exit $((FLUX_TASK_RANK + 3))"},
			exitCode:   3,
			exceptions: "rank 0 exited with code 3\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			paths := strings.NewReplacer(fluxInstallDir, ".", fluxConfigDir, ".", "/opt/software", ".", " /curve/", " ./")
			writeFiles(t, dir, map[string]string{
				"entrypoint.sh": paths.Replace(fluxEntrypoint),
				"run.sh":        paths.Replace(fluxRunScript),
				"task.sh":       fluxTaskScript,
				"job.sh":        "hosts= resources= flags= first=$(uname -n); mkdir -p config/etc/flux/system config/etc/curve",
				"flux":          fakeFlux,
				"hostname":      "exit 127", // Some images lack this command.
				"curve.cert":    "",
				"exceptions":    "",
			})

			entrypoint := exec.CommandContext(t.Context(), "bash", append([]string{"entrypoint.sh"}, tc.command...)...)
			entrypoint.Dir = dir
			entrypoint.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
			output, err := entrypoint.Output()
			if string(output) != tc.output || entrypoint.ProcessState.ExitCode() != tc.exitCode {
				t.Errorf("got output %q and error %v, want %q and exit code %d", output, err, tc.output, tc.exitCode)
			}
			if got, err := os.ReadFile(filepath.Join(dir, "exceptions")); err != nil || string(got) != tc.exceptions {
				t.Errorf("got exceptions %q and error %v, want %q", got, err, tc.exceptions)
			}
		})
	}
}
