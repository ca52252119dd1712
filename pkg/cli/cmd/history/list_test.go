package history_test

import (
	"fmt"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/auth"
	"github.com/trainjob/controller/pkg/history/store"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/history/web"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
)

// newRecord returns a complete TrainJob of a sweep, which is more recent for a higher index. It has
// reported each of the losses, and then another metric.
func newRecord(index int, sweep string, losses ...string) history.Change {
	name := fmt.Sprint("run-", index)
	job := builders.TrainJob(name, builders.UID(types.UID(name)), builders.State(trainer.TrainJobComplete, "Done", builders.Time(index+60)))
	job.Namespace = "default"
	job.CreationTimestamp.Time = builders.Time(index)
	job.Labels = map[string]string{"sweep": sweep}

	change := history.Change{UID: job.UID, TrainJob: job, Summary: history.NewSummary(job)}
	for i, loss := range losses {
		change.ProgressHistory = append(change.ProgressHistory,
			history.ProgressPoint{Time: builders.Time(index + 2*i), Metrics: map[string]string{"loss": loss}},
			history.ProgressPoint{Time: builders.Time(index + 2*i + 1), Metrics: map[string]string{"note\x1b[2J": "a\nb\x1b]0;c\a"}})
	}

	return change
}

func startServer(t *testing.T, changes []history.Change) *httptest.Server {
	t.Helper()
	return startServerWithClock(t, changes, clock.RealClock{})
}

func startServerWithClock(t *testing.T, changes []history.Change, now clock.PassiveClock) *httptest.Server {
	t.Helper()
	database, err := store.Open(t.Context(), filepath.Join(t.TempDir(), "history.db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { database.Close() })
	if err := database.Write(t.Context(), changes); err != nil {
		t.Fatal(err)
	}

	handler, err := (&web.Server{Store: database, Authorizer: auth.Loopback{}, Clock: now}).Handler()
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)

	return server
}

func TestHistoryOfSweep(t *testing.T) {
	// The best run is on the server's second page.
	changes := []history.Change{newRecord(0, "lr", "9", "1e-3"), newRecord(1, "lr", "0", "nan"), newRecord(2, "lr")}
	for i := 3; i < 520; i++ {
		changes = append(changes, newRecord(i, "lr", fmt.Sprint(i)))
	}
	for i := 520; i < 2100; i++ {
		changes = append(changes, newRecord(i, fmt.Sprint("other-", i)))
	}
	server := startServer(t, changes)

	t.Run("a limit of several pages", func(t *testing.T) {
		code, out := runHistory(t, server, "--limit=2000", "-o", "name")
		if n := strings.Count(out, "/run-"); code != 0 || n != 2000 || !strings.Contains(out, "/run-100\nOnly the 2000 most recent") {
			t.Errorf("got exit code %d and %d names, want 0 and the 2000 most recent ones", code, n)
		}
	})

	for args, want := range map[string]string{
		"-l sweep=lr --sort-by=loss --limit=2 -o jsonpath={.jobs[*].metrics.loss}":       "1e-3 3Only the best 2 of 520",
		"-l sweep=lr --sort-by=loss --descending --limit=999 -o jsonpath={..jobs..name}": " run-3 run-0 run-1 run-2",
		"-l sweep=lr --limit=1":                    "RUN TIME LOSS NOTE DELETED",
		"--selector= --sort-by=loss --limit=1":     `error: invalid argument "" for "-l, --selector"`,
		"run-0 -l sweep=other-600":                 `error: cannot use --selector with the name "run-0"`,
		"-l sweep=other-600":                       "To report one, write",
		"-l sweep=other-600 --sort-by=loss -oname": `error: cannot sort by "loss"`,
	} {
		t.Run(args, func(t *testing.T) {
			code, out := runHistory(t, server, strings.Fields(args)...)
			if (code != 0) != strings.HasPrefix(want, "error") || !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
				t.Errorf("got exit code %d and output that lacks %q:\n%s", code, want, out)
			}
			if strings.ContainsAny(out, "\x1b\a") {
				t.Errorf("got control characters in %q", out)
			}
		})
	}
}

func TestHistoryRankingLacksRun(t *testing.T) {
	ignored := newRecord(1, "lr")
	event := corev1.Event{Reason: trainjob.EventMetricsOmitted, Message: "metrics.json is ignored"}
	event.UID = "event"
	ignored.Events = []corev1.Event{event}
	server := startServer(t, []history.Change{newRecord(0, "lr", "1"), ignored})

	code, out := runHistory(t, server, "--sort-by=loss", "-o", "name")
	if code == 0 || strings.Contains(out, "/run-0") || !strings.Contains(out, `run-1: no value for "loss": metrics.json is ignored`) {
		t.Errorf("got exit code %d, want an error with the cause, and no name:\n%s", code, out)
	}
	if code, out := runHistory(t, server, "--sort-by=loss", "-o", "name", "--allow-missing"); code != 0 || !strings.Contains(out, "/run-0\n") {
		t.Errorf("got exit code %d, want the names:\n%s", code, out)
	}
}

func TestHistoryRanksLikeStatus(t *testing.T) {
	dropped := newRecord(0, "lr")
	dropped.TrainJob.Status.TrainerStatus = &trainer.TrainerStatus{
		Metrics: []trainer.Metric{{Name: "loss", Value: "2"}}, ProgressPercentage: new(int32(89)),
	}
	failed := newRecord(1, "lr", "1")
	failed.Summary.State = trainer.TrainJobFailed
	server := startServer(t, []history.Change{dropped, failed})

	if _, out := runHistory(t, server, "--sort-by=loss"); !strings.Contains(out, "2 (at 89%)") {
		t.Errorf("the table does not show the percentage:\n%s", out)
	}
	_, out := runHistory(t, server, "--sort-by=loss", "-o", "name")
	if !strings.Contains(out, "run-0 at 89%") || !strings.HasSuffix(out, "/run-1\n") {
		t.Errorf("got output without a warning, or the failed run first:\n%s", out)
	}
}

func TestHistoryMarksWhatItMissed(t *testing.T) {
	vanished := newRecord(0, "lr", "1.9")
	builders.State(trainer.TrainJobRunning, trainer.ReasonPodsReady, builders.Time(1))(vanished.TrainJob)
	vanished.TrainJob.Status.Conditions = nil
	vanished.TrainJob.Status.CompletionTime = nil
	vanished.TrainJob.Status.Resources.NumNodes = new(int32(2))
	vanished.Summary = history.NewSummary(vanished.TrainJob)
	vanished.Summary.MarkVanished(timeline.Gap{Start: builders.Time(10), End: builders.Time(100)})
	event := builders.Event(trainer.TrainJobKind, vanished.TrainJob, trainjob.EventCompleted, "Done", builders.Time(50))
	vanished.Events = []corev1.Event{*event}
	server := startServer(t, []history.Change{vanished, newRecord(1, "lr", "0.5")})

	const warning = `may have missed the last "loss" of run-0. That value can be lower or higher`
	for args, wants := range map[string][]string{
		"--sort-by=loss":                   {" 0.5 ", " ~2 ~0 ", " ~1.9 ", warning, history.MarkExplanation},
		"--sort-by=loss --limit=1 -o name": {warning},
		"--sort-by=loss -o json":           {`"loss": "1.9"`, `"uncertainMetrics": [ "loss"`},
	} {
		code, out := runHistory(t, server, strings.Fields(args)...)
		for _, want := range wants {
			if code != 0 || !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
				t.Errorf("%s: got exit code %d and output that lacks %q:\n%s", args, code, want, out)
			}
		}
	}
}
