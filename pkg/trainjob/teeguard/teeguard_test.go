package teeguard

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/trainjob/controller/pkg/util/shell"
)

// runInContainer runs a command line as the kubelet passes it on, and returns its exit code and output.
func runInContainer(t *testing.T, args []string, env ...string) (int, string) {
	t.Helper()
	var expanded []string
	for _, arg := range args {
		expanded = append(expanded, strings.ReplaceAll(arg, "$$", "$"))
	}
	command := exec.CommandContext(t.Context(), expanded[0], expanded[1:]...)
	command.Dir = t.TempDir()
	command.Env = append(command.Environ(), env...)

	output, err := command.Output()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		t.Fatal(err)
	}
	return command.ProcessState.ExitCode(), string(output)
}

func TestAdd(t *testing.T) {
	const crash = `sh -c 'echo step 1; exit 3'`

	for script, want := range map[string]int{
		crash + " | tee log":                                               3,
		crash + " 2>&1 | tee -a log >/dev/null\n":                          3,
		crash + " |& /usr/bin/tee log # Keep the log.":                     3,
		"set -eu\nmkdir out && cd out && " + crash + " \\\n  | tee log":    3,
		"time " + crash + " | tee log":                                     3,
		"(cd . && " + crash + ") | tee log":                                3,
		"train() { " + crash + "; }; train | tee log":                      3,
		"false || true; sleep 9 >/dev/null & kill $!; " + crash + " | tee": 3,
		"echo é; x=$$(echo $$HOME); " + crash + " | tee log":               3,
		"sh <<'EOF' | tee log\nexit 3\nEOF":                                3,
		crash + ` "$(echo a | wc -l)" | tee log`:                           3,
		`sh -c 'kill -SEGV $$$$' | tee log`:                                139,

		"# set -o pipefail\n" + crash + " | tee log":                3,
		crash + " | tee log # TRAINJOB_IGNORE_ERRORS=true":          3,
		"echo 'set -o pipefail' pipefail; " + crash + " | tee log":  3,
		"echo TRAINJOB_IGNORE_ERRORS=true; " + crash + " | tee log": 3,
		crash + " --note 'no pipefail' | tee pipefail.log":          3,

		"false && pkill no-such-name; " + crash + " | tee log":          3,
		`limit="timeout 5"; $limit true; ` + crash + " $HOME | tee log": 3,
		"out=runs/timeout; " + crash + " $out | tee log":                3,
		"trap 'false || true' EXIT; " + crash + " | tee log":            3,

		`eval "` + crash + `" | tee log`:                        3,
		"echo 'exit 3' >run.sh; . ./run.sh | tee log":           3,
		"export SHELLOPTS; " + crash + " | tee log":             3,
		"mkdir out && " + crash + " | tee $_/log":               3,
		"set -- a; trap 'echo $1' EXIT; " + crash + " | tee":    3,
		"trap : USR1; sh -c 'kill -USR1 $PPID; exit 3' | tee a": 3,
		crash + " | tee log \\\n":                               3,

		"sh <<'EOF' | tee log\necho step 1\nexit 3\n  EOF\n": 3,
		"cat <<EOF | tee log\nlr: 1\n":                       0,
		"trap 'exit 0' ERR; false && echo | tee log":         1,

		"echo trained | tee no/log": 1,
		"echo trained | tee log":    0,
		"false && echo | tee":       1,

		"timeout 0.01 sleep 5 | tee log":                                    0,
		`limit="timeout 0.01"; $limit sleep 5 | tee log`:                    0,
		`limit=(timeout 0.01); "${limit[@]}" sleep 5 | tee log`:             0,
		"yes | head -1 | tee log":                                           0,
		"env | grep ^NO_SUCH_NAME | sort && echo trained":                   0,
		"env | grep ^NO_SUCH_NAME | sort && echo trained | tee log":         0,
		"train() { echo | grep x | sort && echo trained; }; train | tee":    0,
		"{ echo | grep x | sort && echo trained; } | tee log":               0,
		`eval "echo | grep x | sort" | tee log`:                             0,
		crash + " | tee log || true":                                        0,
		"true || " + crash + " | tee log":                                   0,
		crash + " | tee log; echo done":                                     0,
		crash + " | cat":                                                    0,
		crash + " | tee log &":                                              0,
		"false; echo $? | tee log":                                          0,
		"set +o pipefail; " + crash + " | tee log":                          0,
		"eval 'set +o pipefail'; " + crash + " | tee log":                   0,
		"env TRAINJOB_IGNORE_ERRORS=true " + crash + " | tee log":           0,
		"TRAINJOB_IGNORE_ERRORS=true " + crash + " | tee log":               0,
		"false && pkill no-such-name & " + crash + " | tee log":             0,
		"echo trained > log; grep warning log | tee warnings":               0,
		"mkdir out && echo trained | tee $_/log":                            0,
		"set -e; trap 'ls | grep x | wc -l' EXIT; echo trained | tee log":   0,
		"cat >run.sh <<EOF\nfalse | tee log\nEOF\necho 'false | tee a.log'": 0,
	} {
		t.Run(script, func(t *testing.T) {
			args := []string{"bash", "-c", script}
			changed := Add(args)
			if args[2] != script {
				t.Fatal("The argument was modified")
			}

			originalCode, originalOutput := runInContainer(t, args)
			if code, output := runInContainer(t, changed); code != want || output != originalOutput {
				t.Errorf("Got exit code %d and output %q from %q, want %d and %q", code, output, changed, want, originalOutput)
			}
			if code, _ := runInContainer(t, changed, "TRAINJOB_IGNORE_ERRORS=true"); code != originalCode {
				t.Errorf("Got exit code %d with the opt-out, want %d", code, originalCode)
			}
			if IsAdded(changed) == slices.Equal(args, changed) {
				t.Errorf("Got IsAdded %t for %q", IsAdded(changed), changed)
			}
		})
	}
}

func TestGuardStaysInPipeline(t *testing.T) {
	// With the option, this healthy script fails, because yes loses its reader.
	const setUp = `echo 'set -e; N=$$(yes | head -1); echo trained' >run.sh; `

	for script, env := range map[string][]string{
		"source ./run.sh | tee log":               nil,
		". ./run.sh | tee log":                    nil,
		`eval "$$(cat run.sh)" | tee log`:         nil,
		"{ source ./run.sh; } | tee log":          nil,
		"f() { source ./run.sh; }; f | tee log":   nil,
		"builtin source ./run.sh | tee log":       nil,
		"export SHELLOPTS; bash run.sh | tee log": nil,
		"bash run.sh | tee log":                   {"SHELLOPTS=braceexpand"},
	} {
		args := Add([]string{"bash", "-c", setUp + script})
		if code, output := runInContainer(t, args, env...); code != 0 || output != "trained\n" || !IsAdded(args) {
			t.Errorf("Got exit code %d and output %q from %q, want a changed script that succeeds", code, output, args)
		}
	}
}

func TestGuardInLoginShell(t *testing.T) {
	home := t.TempDir()
	if err := os.WriteFile(filepath.Join(home, ".bash_logout"), []byte("false\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	args := Add([]string{"bash", "--noprofile", "-lec", "true | tee log"})
	if code, _ := runInContainer(t, args, "HOME="+home); code != 0 || !IsAdded(args) {
		t.Errorf("Got exit code %d from %q, want a changed script that succeeds", code, args)
	}
}

func TestLongestScriptStarts(t *testing.T) {
	const end = "\nfalse | tee log"
	const longestChanged = shell.MaxArgumentBytes - len(suffix)

	for length, want := range map[int]int{longestChanged: 1, longestChanged + 1: 0, shell.MaxArgumentBytes: 0} {
		script := "#$$" + strings.Repeat("x", length-len("#$"+end)) + end
		if code, _ := runInContainer(t, Add([]string{"bash", "-c", script})); code != want {
			t.Errorf("Got exit code %d for %d bytes, want %d", code, length, want)
		}
	}
}

func TestAddFindsScript(t *testing.T) {
	for command, want := range map[string]bool{
		"/bin/bash -lc":                        true,
		"bash --login -e -o xtrace -c --":      true,
		"mpirun --hostfile hosts env bash -xc": true,
		"bash -o pipefail -c":                  false,
		"bash run.sh -c":                       false,
		"sh -c":                                false,
		"python -c":                            false,
	} {
		if got := IsAdded(Add(append(strings.Fields(command), "train | tee log"))); got != want {
			t.Errorf("Got %t for %q, want %t", got, command, want)
		}
	}
}

func FuzzAdd(f *testing.F) {
	f.Add("cd $$(pwd) && time train <<EOF 2>&1 | tee log\n$$a\nEOF")
	f.Add("f() { a; }; if b; then c; fi; f |& tee")
	f.Fuzz(func(t *testing.T, script string) {
		args := []string{"bash", "-c", script}
		if changed := Add(args)[2]; changed != script && changed != script+suffix {
			t.Errorf("Got %q, want only a suffix", changed)
		}
	})
}
