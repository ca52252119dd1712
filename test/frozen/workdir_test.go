//go:build linux

package frozen

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/transfer"
)

// container has the recorded working directory, and a temporary directory in place of launch.RootDir.
// The recorded program has run twice. It adds 100 to the file checkpoint, and changes the uploaded config.txt.
type container struct {
	root     string
	dir      string
	settings launch.Settings
}

func newContainer(t *testing.T, r Recording) container {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("install python3")
	}

	settings, found := launch.GetSettings(decode[trainer.TrainJob](t, r, "TrainJob", "restarted"))
	if !found {
		t.Fatal("the plugin does not recognize the command that it has written")
	}
	c := container{root: t.TempDir(), settings: settings}
	c.dir = strings.Replace(settings.Dir(), launch.RootDir, c.root, 1)

	extract := exec.Command("tar", "-x", "--no-same-owner", "-C", c.root)
	extract.Stdin = bytes.NewReader(r.Read(t, WorkdirFile))
	must(t, extract.Run())

	return c
}

// upload installs today's launcher with a compressed tar archive.
func (c container) upload(t *testing.T, code []byte) {
	must(t, os.MkdirAll(filepath.Join(c.root, "archive"), 0o755))
	for name, data := range launch.Files(code) {
		must(t, os.WriteFile(filepath.Join(c.root, "archive", name), data, 0o644))
	}
}

// run runs a command of the container, which must succeed and print a text.
func (c container) run(t *testing.T, command []string, want string, env ...string) {
	t.Helper()

	command = slices.Clone(command)
	for i, arg := range command {
		if strings.HasPrefix(arg, launch.RootDir) {
			command[i] = strings.Replace(arg, launch.RootDir, c.root, 1)
		}
	}

	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	message := filepath.Join(c.root, "message")
	must(t, os.WriteFile(message, nil, 0o644))
	cmd.Env = slices.Concat(os.Environ(), env, []string{"TRAINJOB_TERMINATION_LOG=" + message})
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
		t.Fatalf("got error %v, want success and the output %q:\n%s", err, want, out)
	}
}

// expectFiles checks how files end. "" means that the file must not exist.
func (c container) expectFiles(t *testing.T, files map[string]string) {
	t.Helper()

	for name, want := range files {
		got, err := os.ReadFile(filepath.Join(c.dir, name))
		if os.IsNotExist(err) != (want == "") || !strings.HasSuffix(string(got), want) {
			t.Errorf("%s has %q (error: %v), want %q", name, got, err, want)
		}
	}
}

// storedLog returns the recorded log of an attempt, after checking that it has the attempt's step.
func (c container) storedLog(t *testing.T, attempt int) string {
	t.Helper()

	log, err := os.ReadFile(filepath.Join(c.dir, fmt.Sprintf("trainjob-logs/restarted/pod-0-attempt-%03d.log", attempt)))
	if step := fmt.Sprintf("\nstep %d00\n", attempt); err != nil || !strings.Contains(string(log), step) {
		t.Fatalf("the log of attempt %d has %q (error: %v), want %q", attempt, log, err, step)
	}

	return string(log)
}

func TestFrozenWorkdirRestart(t *testing.T) {
	t.Parallel()

	ForEachRecording(t, func(t *testing.T, r Recording) {
		c := newContainer(t, r)
		for _, object := range r.Objects(t) {
			if object.GetKind() == "Secret" {
				c.upload(t, decode[corev1.Secret](t, r, "Secret", object.GetName()).Data["code.tar.gz"])
			}
		}

		first, second := c.storedLog(t, 1), c.storedLog(t, 2)
		spec := decode[trainer.TrainJob](t, r, "TrainJob", "restarted").Spec.Trainer
		c.run(t, slices.Concat(spec.Command, spec.Args), "first used by this TrainJob)\nstep 300\n", "TRAINJOB_ATTEMPT=3")
		c.expectFiles(t, map[string]string{
			"checkpoint": "300",
			"config.txt": "changed by the program",
			"trainjob-logs/restarted/pod-0-attempt-001.log": first,
			"trainjob-logs/restarted/pod-0-attempt-002.log": second,
			"trainjob-logs/restarted/pod-0-attempt-003.log": "B) in gpt on claim results\n",
		})
	})
}

// A restart must keep everything that an earlier launcher has recorded about the TrainJob and its attempts.
func TestFrozenRunRecord(t *testing.T) {
	t.Parallel()

	ForEachRecording(t, func(t *testing.T, r Recording) {
		c := newContainer(t, r)
		path := filepath.Join(c.dir, launch.LogDir, "restarted", "run-"+c.settings.ID+".json")
		read := func() (record map[string]any) {
			if data, err := os.ReadFile(path); !os.IsNotExist(err) { // The first launchers wrote none.
				must(t, json.Unmarshal(data, &record))
			}
			return record
		}
		stored := read()

		c.upload(t, nil) // The run has unpacked its code.
		wrapper := decode[trainer.TrainJob](t, r, "TrainJob", "restarted").Spec.Trainer.Command
		c.run(t, append(wrapper, "true"), "", "TRAINJOB_ATTEMPT=3")

		got := read()
		attempts, _ := got["attempts"].([]any)
		if len(attempts) == 0 || attempts[len(attempts)-1].(map[string]any)["attempt"] != 3.0 {
			t.Fatalf("got record %v, want one that ends with attempt 3", got)
		}
		got["attempts"] = attempts[:len(attempts)-1]
		for key, want := range stored {
			if !reflect.DeepEqual(got[key], want) {
				t.Errorf("%s is %v, want the stored value %v", key, got[key], want)
			}
		}
	})
}

// Only the recorded plan specifies which files were uploaded, and so can be replaced or removed.
func TestFrozenWorkdirNewCode(t *testing.T) {
	t.Parallel()

	ForEachRecording(t, func(t *testing.T, r Recording) {
		c := newContainer(t, r)
		project := t.TempDir()
		must(t, os.WriteFile(filepath.Join(project, "train.py"), []byte(`print("resumed at", open("checkpoint").read())`), 0o644))
		must(t, os.WriteFile(filepath.Join(project, "config.txt"), []byte("uploaded"), 0o644))
		code, err := exec.Command("tar", "-cz", "-C", project, "train.py", "config.txt").Output()
		must(t, err)
		c.upload(t, code)

		c.run(t, append(c.settings.Wrapper(), "python3", "train.py"), "resumed at 200")
		c.expectFiles(t, map[string]string{"config.txt": "changed by the program", "lib/unused.py": ""})
	})
}

func TestFrozenWorkdirRunsAndLogs(t *testing.T) {
	t.Parallel()

	ForEachRecording(t, func(t *testing.T, r Recording) {
		c := newContainer(t, r)
		c.run(t, transfer.RunsCommand(c.dir, "restarted", map[string]string{}), `"names": ["restarted"]`)

		query := transfer.LogQuery{Name: c.settings.Name, ID: c.settings.ID, MinAttempt: 1, MaxAttempt: 3, Index: -1, Tail: 1}
		lines := slices.Collect(strings.Lines(c.storedLog(t, 2)))
		c.run(t, transfer.LogsCommand(c.dir, query), "}\n"+lines[len(lines)-1]+"{}\n")
	})
}

func TestFrozenWorkdirExecAndCopy(t *testing.T) {
	t.Parallel()

	ForEachRecording(t, func(t *testing.T, r Recording) {
		c := newContainer(t, r)
		c.settings.ID = "" // exec then finds the latest run.
		c.run(t, c.settings.Enter([]string{"cat", "checkpoint"}, launch.EnterOptions{}), "200")

		// cp must recognize an uploaded file, and keep the user's edit of it.
		local := container{dir: t.TempDir()}
		must(t, os.WriteFile(filepath.Join(local.dir, "train.py"), []byte("edited"), 0o644))
		destination, err := transfer.NewDestination(".", local.dir)
		must(t, err)

		command := transfer.Command(c.dir, ".")
		send := exec.CommandContext(t.Context(), command[0], command[1:]...)
		send.Stdin = transfer.Heartbeat(t.Context().Done())
		stream, err := send.StdoutPipe()
		must(t, err)
		must(t, send.Start())
		t.Cleanup(func() { send.Wait() })

		_, err = transfer.Receive(stream, destination, func(transfer.Progress) {}, func(warning string) { t.Error(warning) })
		must(t, err)
		local.expectFiles(t, map[string]string{"checkpoint": "200", "train.py": "edited"})
	})
}
