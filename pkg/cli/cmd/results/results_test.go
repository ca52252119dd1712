//go:build unix

package results

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/cli/cmdutil"
	"github.com/trainjob/controller/pkg/cli/launch"
	"github.com/trainjob/controller/pkg/cli/transfer"
	"github.com/trainjob/controller/pkg/cli/workdir"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// claim is a directory of this machine that stands in for a mounted claim.
type claim struct {
	t    *testing.T
	root string
	// listed holds the output of the script for each top directory, because Python starts slowly.
	listed map[string][]byte
	// jobs holds the TrainJobs that still exist.
	jobs *[]trainer.TrainJob
}

func newClaim(t *testing.T) claim {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("install python3")
	}

	return claim{t: t, root: t.TempDir(), listed: map[string][]byte{}, jobs: &[]trainer.TrainJob{}}
}

var epoch = time.Now().Add(-24 * time.Hour).Truncate(time.Second).UTC()

func atMinute(minute int) time.Time { return epoch.Add(time.Duration(minute) * time.Minute) }

func (c claim) write(name, text string, written time.Time) {
	path := filepath.Join(c.root, name)
	must(c.t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644), os.Chtimes(path, written, written)))
}

func recordPath(dir, name string) string {
	return fmt.Sprintf("%s/trainjob-logs/%s/run-%[2]s.json", dir, name)
}
func planPath(dir, name string) string {
	return fmt.Sprintf("%s/.trainjob/code/%s/plan.json", dir, name)
}

type fields = map[string]any

// add writes the files of a run that has succeeded after ten minutes, unless changes replaces keys of its record.
func (c claim) add(dir, name string, start int, loss any, changes fields) {
	record := fields{
		"command":  "train.py",
		"labels":   fields{"sweep": "lr"},
		"attempts": []fields{{"attempt": 1, "startTime": atMinute(start), "endTime": atMinute(start + 10), "exitCode": 0}},
		"metrics":  fields{"loss": loss},
	}
	maps.Copy(record, changes)
	text, err := json.Marshal(record)
	must(c.t, err)

	c.write(planPath(dir, name), "", atMinute(start))
	c.write(recordPath(dir, name), string(text), atMinute(start+10))
}

// number gives a run a readable plan.
func (c claim) number(dir, name string, number, start int) {
	c.write(planPath(dir, name), fmt.Sprintf(`{"id": %q, "number": %d, "new": true}`, name, number), atMinute(start))
}

// addJob adds the TrainJob of a run.
func (c claim) addJob(dir, name string, status trainer.TrainJobStatus) {
	settings, err := json.Marshal(launch.Settings{ID: name, Workdir: &launch.Workdir{Claim: "results", Dir: dir}, Labels: map[string]string{"sweep": "lr"}})
	must(c.t, err)

	if status.State == trainer.TrainJobComplete || status.State == trainer.TrainJobFailed {
		status.Conditions = []metav1.Condition{{Type: string(status.State), Status: metav1.ConditionTrue}}
	}
	*c.jobs = append(*c.jobs, trainer.TrainJob{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       trainer.TrainJobSpec{Trainer: &trainer.Trainer{Command: []string{"python3", trainer.RunLauncherPath, string(settings)}}},
		Status:     status,
	})
}

// endedWith returns the changes for a run whose only attempt has the given keys.
func endedWith(start int, attempt fields) fields {
	attempt["startTime"] = atMinute(start)

	return fields{"attempts": []fields{attempt}, "metrics": fields{}}
}

// run runs the command with the real script, and without a pod.
func (c claim) run(top, flags string) (stdout, stderr string, err error) {
	var out, errOut strings.Builder
	parent := cmdutil.NewOptions(genericiooptions.IOStreams{Out: &out, ErrOut: &errOut})
	o := &resultsOptions{Options: workdir.Options{Options: parent}}
	cmd := &cobra.Command{SilenceErrors: true, SilenceUsage: true, RunE: func(*cobra.Command, []string) error {
		dir := &launch.Workdir{Claim: "results", Dir: top}
		jobs := selectJobs(*c.jobs, dir)
		runs, err := searchRuns(dir, jobs, func(only ...string) ([]transfer.DirectoryRun, error) {
			key := fmt.Sprint(top, only)
			if c.listed[key] == nil {
				command := transfer.DirectoriesCommand(c.root, top, "", only...)
				script := exec.CommandContext(c.t.Context(), command[0], command[1:]...)
				script.Stderr = &errOut
				listed, err := script.Output()
				if err != nil {
					return nil, err
				}
				c.listed[key] = listed
			}

			return transfer.ReceiveDirectories(bytes.NewReader(c.listed[key]))
		})
		if err != nil {
			return err
		}

		return o.print(dir, runs, jobs)
	}}
	o.addFlags(cmd)
	cmd.SetArgs(append([]string{}, strings.Fields(flags)...))
	err = cmd.Execute()

	return out.String(), errOut.String(), err
}

// Each case adds the directory a to one whose loss is 1.
func TestBestDirectory(t *testing.T) {
	const wins, loses = "results:a", "results:other"
	const replaced = "first had loss 0.1, but the later run second has none, and may have replaced its model"
	damaged := func(text string) func(claim) {
		return func(c claim) { c.write(recordPath("a", "a"), text, atMinute(0)) }
	}
	continued := func(changes fields) func(claim) {
		return func(c claim) {
			c.add("a", "first", 0, 0.1, nil)
			c.add("a", "second", 20, 0.2, changes)
		}
	}
	withMarker := func(changes fields) func(claim) {
		return func(c claim) {
			c.add("a", "a", 0, 0.1, changes)
			c.write(recordPath("a", "a")+".pod-1-unfinished", "", atMinute(0))
		}
	}

	withLogs := func(changes fields, logs ...string) func(claim) {
		return func(c claim) {
			c.add("a", "a", 0, 0.1, changes)
			for _, log := range logs {
				c.write("a/trainjob-logs/a/"+log+".log", "", atMinute(0))
			}
		}
	}

	for name, tc := range map[string]struct {
		setup func(claim)
		// wantRow is in the table, wantBest is the first name, and wantErr replaces the names.
		wantRow, wantBest, wantErr, wantWarning string
	}{
		"a lower loss": {setup: func(c claim) { c.add("a", "a", 0, 0.5, nil) }, wantRow: "a a Complete 0.5", wantBest: wins},
		"NaN":          {setup: func(c claim) { c.add("a", "a", 0, "NaN", nil) }, wantRow: "a a Complete NaN", wantBest: loses},
		"continued without the label, and worse": {
			setup:   continued(fields{"metrics": fields{"loss": 2}, "labels": nil}),
			wantRow: "a second Complete 2", wantBest: loses,
		},
		"continued without the label, and still the best": {setup: continued(fields{"labels": nil}), wantRow: "a second Complete 0.2", wantBest: wins},
		"continued, and crashed": {
			setup:   continued(endedWith(20, fields{"endTime": atMinute(30), "exitCode": 1})),
			wantRow: "a second Failed - - " + replaced + "; pod 0 exited with code 1", wantErr: replaced,
		},
		"continued, with a hidden crash": {
			setup:   continued(endedWith(20, fields{"endTime": atMinute(30), "exitCode": 0, "error": "ValueError"})),
			wantRow: "a second Failed - - " + replaced + "; ValueError", wantErr: replaced,
		},
		"continued, and drained": {
			setup:   continued(endedWith(20, fields{"endTime": atMinute(30), "exitCode": 143})),
			wantRow: "a second Unfinished", wantErr: replaced,
		},
		"evaluated without a metric": {setup: continued(fields{"metrics": fields{}}), wantRow: "a second Complete - - " + replaced, wantErr: replaced},
		"the number of the plan decides against a wrong clock": {
			setup: func(c claim) {
				continued(nil)(c)
				c.number("a", "first", 1, 0)
				c.number("a", "second", 0, 20)
			},
			wantRow: "a first Overlapped", wantErr: "a: first overlapped with second",
		},
		"two plans have one number": {
			setup: func(c claim) {
				continued(nil)(c)
				c.number("a", "first", 0, 0)
				c.number("a", "second", 0, 20)
			},
			wantRow: "a second Overlapped", wantErr: "a: second overlapped with first",
		},
		"an elastic pod has crashed after pod 0": {
			setup: func(c claim) {
				withMarker(fields{"elastic": true})(c)
				c.addJob("a", "a", trainer.TrainJobStatus{State: trainer.TrainJobFailed, Message: "KeyError"})
			},
			wantRow: "a a Failed - - KeyError", wantBest: loses,
		},
		"only a later step has failed": {
			setup: func(c claim) {
				c.add("a", "a", 0, 0.1, nil)
				result := &trainer.TrainerStatus{Metrics: []trainer.Metric{{Name: "loss", Source: trainer.MetricSourceResult}}}
				c.addJob("a", "a", trainer.TrainJobStatus{State: trainer.TrainJobFailed, TrainerStatus: result})
			},
			wantRow: "a a Complete 0.1", wantBest: wins,
		},
		"a peer of an earlier run has outlived its pod 0": {
			setup: func(c claim) {
				continued(nil)(c)
				c.addJob("a", "first", trainer.TrainJobStatus{State: trainer.TrainJobComplete, CompletionTime: new(metav1.NewTime(atMinute(25)))})
			},
			wantRow: "a second Overlapped", wantErr: "a: second overlapped with first",
		},
		"an earlier TrainJob has completed in time": {
			setup: func(c claim) {
				continued(nil)(c)
				c.addJob("a", "first", trainer.TrainJobStatus{State: trainer.TrainJobComplete, CompletionTime: new(metav1.NewTime(atMinute(11)))})
			},
			wantRow: "a second Complete 0.2", wantBest: wins,
		},
		"deep inside another directory": {
			setup: func(c claim) {
				c.add("other/tuning/a", "a", 0, 0.1, nil)
				c.addJob("other/tuning/a", "a", trainer.TrainJobStatus{State: trainer.TrainJobComplete})
				c.addJob("other/tuning/removed", "removed", trainer.TrainJobStatus{State: trainer.TrainJobComplete})
			},
			wantRow: "other/tuning/a a Complete 0.1", wantBest: "results:other/tuning/a",
		},
		"queued": {
			setup:   func(c claim) { c.addJob("a", "a", trainer.TrainJobStatus{State: trainer.TrainJobSuspended}) },
			wantRow: "a a Suspended", wantBest: loses, wantWarning: "these have not finished: a in a\n",
		},
		"pod 0 has succeeded, and the TrainJob is running": {
			setup: func(c claim) {
				c.add("a", "a", 0, 0.1, nil)
				c.addJob("a", "a", trainer.TrainJobStatus{State: trainer.TrainJobRunning})
			},
			wantRow: "a a Running", wantBest: loses, wantWarning: "these have not finished: a\n",
		},
		"continued, and killed": {setup: continued(endedWith(20, fields{})), wantRow: "a second Unfinished", wantErr: replaced},
		"continued, and running": {
			setup: func(c claim) {
				continued(endedWith(20, fields{}))(c)
				must(c.t, os.Chtimes(filepath.Join(c.root, recordPath("a", "second")), time.Time{}, time.Now().Add(time.Hour)))
			},
			wantRow: "a second Running", wantErr: replaced,
		},
		"continued by a run without a record": {
			setup: func(c claim) {
				c.add("a", "first", 0, 0.1, nil)
				c.write(planPath("a", "second"), "", atMinute(20))
			},
			wantRow: "a - Unknown", wantErr: "the later run without a record has none",
		},
		"a later run could not unpack its code": {
			setup: func(c claim) {
				continued(endedWith(20, fields{"endTime": atMinute(30), "exitCode": 125}))(c)
				must(c.t, os.Remove(filepath.Join(c.root, planPath("a", "second"))))
			},
			wantRow: "a first Complete 0.1", wantBest: wins,
		},
		"a copy with other modification times": {
			setup: func(c claim) {
				continued(fields{"metrics": fields{"loss": 2}})(c)
				must(c.t, os.Chtimes(filepath.Join(c.root, recordPath("a", "first")), time.Time{}, atMinute(99)))
			},
			wantRow: "a second Complete 2", wantBest: loses,
		},
		"another pod has not succeeded": {setup: withMarker(nil), wantRow: "Unfinished - - not all pods have succeeded: pod-1", wantBest: loses},
		"an elastic pod was removed":    {setup: withMarker(fields{"elastic": true}), wantRow: "a a Complete 0.1", wantBest: wins},
		"a pod has never started": {
			setup:   withLogs(fields{"nodes": 2}, "pod-0-attempt-001", "pod-0-attempt-002"),
			wantRow: "a a Unconfirmed", wantErr: "a: only 1 of 2 pods have a log",
		},
		"an elastic pod has never started": {
			setup:   withLogs(fields{"nodes": 2, "elastic": true}, "pod-0-attempt-001"),
			wantRow: "a a Complete 0.1", wantBest: wins,
		},
		"the pods of two Jobs have started": {
			setup:   withLogs(fields{"nodes": 2}, "pod-0-0-attempt-001", "pod-1-0-attempt-001"),
			wantRow: "a a Complete 0.1", wantBest: wins,
		},
		"the logs were deleted": {setup: withLogs(fields{"nodes": 2}), wantRow: "a a Complete 0.1", wantBest: wins},
		"the last runs overlapped": {
			setup: func(c claim) {
				c.add("a", "first", 0, 0.1, nil)
				c.add("a", "second", 5, 0.2, nil)
			},
			wantRow: "a second Overlapped", wantErr: "a: second overlapped with first",
		},
		"an earlier run is still running": {
			setup: func(c claim) {
				const tomorrow = 48 * 60
				c.add("a", "first", 0, 0.1, endedWith(0, fields{}))
				must(c.t, os.Chtimes(filepath.Join(c.root, recordPath("a", "first")), time.Time{}, atMinute(tomorrow)))
				c.add("a", "second", tomorrow, 0.2, nil)
			},
			wantRow: "a second Overlapped", wantErr: "a: second overlapped with first",
		},
		"only earlier runs overlapped": {
			setup: func(c claim) {
				continued(nil)(c)
				c.add("a", "rival", 5, 0.1, nil)
			},
			wantRow: "a second Complete", wantBest: wins,
		},
		"no value": {
			setup: func(c claim) {
				c.add("a", "a", 0, 0, fields{"metrics": fields{}, "metricsWarning": "it is not valid JSON"})
			},
			wantRow: "a a Complete", wantErr: `a: no value for "loss": it is not valid JSON`,
		},
		"an earlier record is damaged": {
			setup: func(c claim) {
				damaged("{")(c)
				c.add("a", "second", 20, 0.1, nil)
			},
			wantRow: "a second Complete", wantBest: wins, wantWarning: "a/trainjob-logs/a/run-a.json is damaged",
		},
		"a name with a newline": {setup: func(c claim) { c.add("a\nb", "a", 0, 0.1, nil) }, wantRow: "a b a Damaged", wantErr: "rename it"},
		"invalid JSON":          {setup: damaged("{"), wantRow: "a a Damaged", wantErr: "a/trainjob-logs/a/run-a.json is damaged"},
		"deep nesting":          {setup: damaged(strings.Repeat("[", 200_000)), wantRow: "Damaged", wantErr: "is damaged"},
		"a large record":        {setup: damaged(strings.Repeat(" ", 2<<20)), wantRow: "Damaged", wantErr: "larger than 1 MiB"},
		"a bare NaN":            {setup: damaged(`{"attempts": [{}], "metrics": {"loss": NaN}}`), wantRow: "Damaged", wantErr: "is damaged"},
		"a wrong type":          {setup: damaged(`{"attempts": [{"exitCode": "0"}]}`), wantRow: "Damaged", wantErr: "is damaged"},
		"a text as a metric":    {setup: func(c claim) { c.add("a", "a", 0, "\x1b[2J", nil) }, wantRow: "Damaged", wantErr: "not a number"},
		"a named pipe": {
			setup: func(c claim) {
				c.write("a/trainjob-logs/a/pod-0-attempt-001.log", "", atMinute(0))
				must(c.t, syscall.Mkfifo(filepath.Join(c.root, recordPath("a", "a")), 0o644))
			},
			wantRow: "Damaged", wantErr: "not a regular file",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newClaim(t)
			c.add("other", "other", 0, 1, nil)
			c.add("unrelated", "unrelated", 0, 0, fields{"labels": nil})
			tc.setup(c)

			table, _, err := c.run(".", "-l sweep=lr --sort-by=loss")
			if err != nil || strings.Count(table, "\n") != 3 || !strings.Contains(strings.Join(strings.Fields(table), " "), tc.wantRow) {
				t.Errorf("got error %v, want a table of two directories with %q:\n%s", err, tc.wantRow, table)
			}

			names, warnings, err := c.run(".", "-l sweep=lr --sort-by=loss -o name")
			best, _, _ := strings.Cut(names, "\n")
			if best != tc.wantBest || (err != nil) != (tc.wantErr != "") || !strings.Contains(fmt.Sprint(err), tc.wantErr) {
				t.Errorf("got the names %q and error %v, want %q first and error %q", names, err, tc.wantBest, tc.wantErr)
			}
			if strings.Contains(warnings, "Warning") != (tc.wantWarning != "") || !strings.Contains(warnings, tc.wantWarning) {
				t.Errorf("got the warnings %q, want %q", warnings, tc.wantWarning)
			}

			if tc.wantErr != "" {
				if names, _, err := c.run(".", "-l sweep=lr --sort-by=loss -o name --allow-missing"); err != nil || !strings.HasPrefix(names, loses+"\n") {
					t.Errorf("with --allow-missing: got the names %q and error %v, want %q first", names, err, loses)
				}
			}
		})
	}
}

func TestSearch(t *testing.T) {
	c := newClaim(t)
	for i, dir := range []string{".", "a", "a/tuned", "team/alice/sweep/b", ".snapshot/a"} {
		c.add(dir, "run", 0, i, nil)
	}
	c.write("data/train.json", "", epoch)
	must(t, os.Symlink(".", filepath.Join(c.root, "loop")))

	for _, tc := range []struct{ top, flags, want, wantErr string }{
		{top: ".", flags: "-o name", want: "results:.\nresults:a\nresults:a/tuned\nresults:team/alice/sweep/b\n"},
		{top: "a", flags: "-o name --sort-by=loss --descending", want: "results:a/tuned\nresults:a\n"},
		{top: "team", flags: "-o jsonpath={.items[0]['workdir','state','command']}", want: "results:team/alice/sweep/b Complete train.py"},
		{top: "data", wantErr: "found no runs in directory data on claim results"},
		{top: ".", flags: "-l sweep=other", wantErr: `no runs match "sweep=other"`},
		{top: ".", flags: "-o name --sort-by=los", wantErr: `such as ["loss"]`},
		{top: "typo", wantErr: "cannot read directory typo"},
	} {
		got, stderr, err := c.run(tc.top, tc.flags)
		if got != tc.want || (err != nil) != (tc.wantErr != "") || !strings.Contains(fmt.Sprint(err, stderr), tc.wantErr) {
			t.Errorf("%s %s: got %q and error %v %s, want %q and error %q", tc.top, tc.flags, got, err, stderr, tc.want, tc.wantErr)
		}
	}
}

func TestDirection(t *testing.T) {
	c := newClaim(t)
	for dir, accuracy := range map[string]float64{"a": 0.91, "b": 0.55, "c": 0.1} {
		c.add(dir, dir, 0, 0, fields{"metrics": fields{"accuracy": accuracy}})
	}

	for flag, want := range map[string]string{
		"--descending":       "First is a, with the highest accuracy: 0.91\n",
		"--descending=false": "First is c, with the lowest accuracy: 0.1\n",
	} {
		if _, stderr, err := c.run(".", "--sort-by=accuracy -o name "+flag); stderr != want || err != nil {
			t.Errorf("%s: got %q and error %v, want %q", flag, stderr, err, want)
		}
	}
}

func TestDamagedRecordHidesLabel(t *testing.T) {
	c := newClaim(t)
	c.add("other", "other", 0, 1, nil)
	c.write(recordPath("a", "first"), "{", atMinute(0))
	c.add("a", "second", 20, 0.1, fields{"labels": nil})

	if _, warnings, err := c.run(".", "-l sweep=lr -o name"); err != nil || !strings.Contains(warnings, "run-first.json is damaged") {
		t.Errorf("got the warnings %q and error %v, want a warning about the first record", warnings, err)
	}
}

func TestCrashIsMasked(t *testing.T) {
	c := newClaim(t)
	c.add("a", "a", 0, 0, endedWith(0, fields{"endTime": atMinute(1), "exitCode": 0, "error": "HTTPError: https://alice:hunter2@example.com"}))

	for _, flags := range []string{"", "-o json"} {
		if got, _, err := c.run(".", flags); err != nil || !strings.Contains(got, "HTTPError") || strings.Contains(got, "hunter2") {
			t.Errorf("%q: got error %v, want the crash without its password:\n%s", flags, err, got)
		}
	}
}

func TestOverlapFailsWithoutMetric(t *testing.T) {
	c := newClaim(t)
	c.add("a", "first", 0, 1, nil)
	c.add("a", "second", 5, 1, nil)

	if names, _, err := c.run(".", "-o name"); names != "" || !strings.Contains(fmt.Sprint(err), "second overlapped with first") {
		t.Errorf("got the names %q and error %v, want only an error with both runs", names, err)
	}
}

func TestManyDirectories(t *testing.T) {
	t.Parallel()
	c := newClaim(t)
	for i := range 1000 {
		c.add(fmt.Sprint("run-", i), "run", 0, (i+500)%1000, fields{"env": fields{"SEED": fmt.Sprint(i)}})
	}

	start := time.Now()
	table, _, err := c.run(".", "--sort-by=loss")
	t.Log("Listed the directories in", time.Since(start))
	if rows := strings.Split(table, "\n"); err != nil || len(rows) != 1002 || strings.Join(strings.Fields(rows[1]), " ") != "run-500 run Complete 0 SEED=500 -" {
		t.Errorf("got error %v and the table %.300q, want 1000 rows that start with run-500", err, table)
	}
}

func TestDifferences(t *testing.T) {
	for name, tc := range map[string]struct {
		a, b record
		want string
	}{
		"an option":           {a: record{Command: "t.py --lr 0.1 --seed 1"}, b: record{Command: "t.py --seed 1 --lr 1"}, want: "[[--lr 0.1] [--lr 1]]"},
		"a negative number":   {a: record{Command: "t.py --bias -1"}, b: record{Command: "t.py --bias -2"}, want: "[[--bias -1] [--bias -2]]"},
		"a switch":            {a: record{Command: "t.py --amp lr=1"}, b: record{Command: "t.py lr=1"}, want: "[[--amp] []]"},
		"swapped arguments":   {a: record{Command: "t.py 1 2"}, b: record{Command: "t.py 2 1"}, want: "[[1 2] [2 1]]"},
		"a shell's line":      {a: record{Command: "'python t.py --lr=1'"}, b: record{Command: "'python t.py --lr=2'"}, want: "[[--lr=1] [--lr=2]]"},
		"a variable":          {a: record{Env: map[string]string{"LR": "0.3", "A": "1"}}, b: record{Env: map[string]string{"A": "1"}}, want: "[[LR=0.3] []]"},
		"the number of nodes": {a: record{Nodes: 1, GPUs: 8}, b: record{Nodes: 2, GPUs: 8}, want: "[[nodes:1] [nodes:2]]"},
		"a label":             {a: record{Labels: map[string]string{"data": "v1"}}, want: "[[label:data=v1] []]"},
	} {
		tc.a.Attempts = []attempt{{}}
		tc.b.Attempts = []attempt{{}}
		if got := fmt.Sprint(findDifferences([]*record{&tc.a, &tc.b, {}})[:2]); got != tc.want {
			t.Errorf("%s: got %s, want %s", name, got, tc.want)
		}
	}
}
