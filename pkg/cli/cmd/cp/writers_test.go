//go:build unix

package cp

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/transfer"
	"github.com/trainjob/controller/test/util/builders"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func atMinute(minute int) time.Time { return builders.Epoch.Add(time.Duration(minute) * time.Minute) }

// file is a file of a working directory, which was last written at a minute.
type file struct {
	name   string
	minute int
	text   string
}

// oldRun returns the files of a launcher that keeps no record. The ID of a run is its name and its start.
func oldRun(name string, start, lastOutput int) []file {
	return []file{
		{name: fmt.Sprintf(".trainjob/code/%s%d/plan.json", name, start), minute: start, text: `{"upload": {}, "place": []}`},
		{name: "trainjob-logs/" + name + "/pod-0-attempt-001.log", minute: lastOutput},
	}
}

// recordedRun returns the files of a quiet run whose attempts start and end at the given minutes.
func recordedRun(name string, minutes ...int) []file {
	var attempts []map[string]any
	for i, minute := range minutes {
		if i%2 == 0 {
			attempts = append(attempts, map[string]any{"attempt": i/2 + 1})
		}
		attempts[i/2][[]string{"startTime", "endTime"}[i%2]] = atMinute(minute).UTC().Format(time.RFC3339)
	}

	text, _ := json.Marshal(map[string]any{"attempts": attempts})
	path := fmt.Sprintf("trainjob-logs/%s/run-%[1]s%d.json", name, minutes[0])

	return append(oldRun(name, minutes[0], minutes[0]), file{name: path, minute: minutes[len(minutes)-1], text: string(text)})
}

// copyAs copies a whole directory with the real scripts.
func copyAs(t *testing.T, name, dir string, jobs map[string]*trainer.TrainJob) (result transfer.Progress, dest, warning string) {
	names := map[string]string{}
	for id, job := range jobs {
		names[id] = job.Name
	}

	command := transfer.RunsCommand(dir, name, names)
	list := exec.CommandContext(t.Context(), command[0], command[1:]...)
	list.Stderr = t.Output()
	listed, err := list.Output()
	must(t, err)

	var runs []transfer.Run
	must(t, json.Unmarshal(listed, &runs))
	periods, warning := otherWriters(name, runs, jobs)

	command = transfer.Command(dir, ".", periods...)
	send := exec.CommandContext(t.Context(), command[0], command[1:]...)
	send.Stdin = transfer.Heartbeat(t.Context().Done())
	send.Stderr = t.Output()
	stream, err := send.StdoutPipe()
	must(t, errors.Join(err, send.Start()))
	t.Cleanup(func() { send.Wait() })

	dest = t.TempDir()
	destination, err := transfer.NewDestination(".", dest)
	must(t, err)
	result, err = transfer.Receive(stream, destination, func(transfer.Progress) {}, func(text string) { t.Error(text) })
	must(t, err)

	return result, dest, warning
}

// In each case, the model is from minute 50, and the user names the TrainJob best.
func TestOtherWriters(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("install python3")
	}

	finished := builders.TrainJob("a")
	builders.State(trainer.TrainJobComplete, "Done", atMinute(20))(finished)
	finished.Status.CompletionTime = &metav1.Time{Time: atMinute(20)}
	running := builders.TrainJob("a")
	running.Status.State = trainer.TrainJobRunning
	best := recordedRun("best", 10, 60)

	for name, tc := range map[string]struct {
		runs        [][]file
		jobs        map[string]*trainer.TrainJob
		wantWriters string
		wantWarning string
	}{
		"alone":                       {runs: [][]file{best}},
		"a sweep":                     {runs: [][]file{recordedRun("a", 9, 51), best, recordedRun("b", 11, 70)}, wantWriters: "a, b"},
		"the other had ended":         {runs: [][]file{recordedRun("a", 9, 49), best}},
		"the other started later":     {runs: [][]file{best, recordedRun("a", 51, 70)}},
		"the other was suspended":     {runs: [][]file{best, recordedRun("a", 11, 20, 70, 80)}},
		"the other had resumed":       {runs: [][]file{best, recordedRun("a", 11, 20, 40, 80)}, wantWriters: "a"},
		"the other was killed":        {runs: [][]file{recordedRun("a", 9), best}},
		"it continues the other":      {runs: [][]file{recordedRun("a", 9, 51), recordedRun("best", 52, 60)}},
		"the other continues it":      {runs: [][]file{recordedRun("best", 1, 9), recordedRun("a", 40, 60)}, wantWriters: "a"},
		"an earlier run had its name": {runs: [][]file{recordedRun("best", 1, 9), best}},
		"a later run has uploaded it": {
			runs: [][]file{recordedRun("best", 1, 9), recordedRun("a", 51, 60), {
				{name: ".trainjob/code/a51/plan.json", minute: 51, text: `{"upload": {}, "place": [["out/model.pt", null, "x"]]}`},
			}},
			wantWriters: "a",
		},
		"no records":                {runs: [][]file{oldRun("a", 11, 12), best}, wantWriters: "a"},
		"no records and no names":   {runs: [][]file{oldRun("a", 11, 12), oldRun("b", 11, 12), best}, wantWriters: "a or b"},
		"no record, and earlier":    {runs: [][]file{oldRun("a", 1, 2), best}, wantWarning: "had ended when best started: a"},
		"no record, but its status": {runs: [][]file{oldRun("a", 11, 12), best}, jobs: map[string]*trainer.TrainJob{"a11": finished}},
		"no record, and still running": {
			runs:        [][]file{oldRun("a", 1, 2), best},
			jobs:        map[string]*trainer.TrainJob{"a1": running},
			wantWriters: "a",
		},
		"a damaged record": {
			runs:        [][]file{best, recordedRun("a", 11, 20), {{name: "trainjob-logs/a/run-a11.json"}}},
			wantWriters: "a",
		},
		"only the attempts have names": {
			runs:        [][]file{oldRun("best", 10, 60), oldRun("a", 11, 60), {{name: ".trainjob/attempts/best10-best"}}},
			wantWriters: "a",
		},
		"it has not started": {
			runs:        [][]file{best},
			jobs:        map[string]*trainer.TrainJob{"new": builders.TrainJob("best")},
			wantWarning: "does not show that best has started",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			for _, files := range append(tc.runs, []file{{name: "out/model.pt", minute: 50}, {name: "out/older.pt"}}) {
				writeFiles(t, dir, files)
			}

			result, dest, warning := copyAs(t, "best", dir, tc.jobs)
			if got := describeNames(result.Writers); got != tc.wantWriters {
				t.Errorf("got the writers %q, want %q", got, tc.wantWriters)
			}
			if !strings.Contains(warning, tc.wantWarning) || (warning == "") != (tc.wantWarning == "") {
				t.Errorf("got the warning %q, want %q", warning, tc.wantWarning)
			}

			_, modelErr := os.Stat(filepath.Join(dest, "out/model.pt"))
			_, olderErr := os.Stat(filepath.Join(dest, "out/older.pt"))
			if (modelErr == nil) != (tc.wantWriters == "") || olderErr != nil || !sets.New("out/model.pt").IsSuperset(result.Withheld) {
				t.Errorf("got the errors %v and %v, and withheld %v, want at most the model to be missing", modelErr, olderErr, result.Withheld)
			}
		})
	}
}

func writeFiles(t *testing.T, dir string, files []file) {
	for _, f := range files {
		path := filepath.Join(dir, f.name)
		must(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(f.text), 0o644)))
		must(t, os.Chtimes(path, atMinute(f.minute), atMinute(f.minute)))
	}
}

func TestManyRuns(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("install python3")
	}

	// Without a limit, the periods of the later runs exceed the size of an argument.
	const count = 2000
	name := func(i int) string { return fmt.Sprintf("a-run-with-a-rather-long-name-%d-", i) }
	dir := t.TempDir()
	for i := range count {
		writeFiles(t, dir, recordedRun(name(i), 10*i, 10*i+5))
	}
	writeFiles(t, dir, []file{{name: "out/model.pt", minute: 10*count - 7}})

	list := func(name string) (runs []transfer.Run) {
		command := transfer.RunsCommand(dir, name, map[string]string{})
		listed, err := exec.CommandContext(t.Context(), command[0], command[1:]...).Output()
		must(t, errors.Join(err, json.Unmarshal(listed, &runs)))

		return runs
	}

	// Only a plan has the digest of the code.
	runs := list(name(count - 1))
	if len(runs) != count || slices.ContainsFunc(runs, func(run transfer.Run) bool { return run.Code != "" }) {
		t.Errorf("got %d runs, or some whose plan was read, want %d from their records", len(runs), count)
	}

	periods, _ := otherWriters(name(0), list(name(0)), nil)
	last := periods[len(periods)-1]
	if model := float64(atMinute(10*count - 7).Unix()); len(periods) > maxPeriods+1 || model < last.Start || model > last.End {
		t.Errorf("got %d periods that end with %+v, want few that include the last run's model", len(periods), last)
	}
}
