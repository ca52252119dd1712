package store

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"k8s.io/apimachinery/pkg/util/sets"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/ledger"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/history/usage"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/life"
)

var (
	midnight  = builders.Epoch.Add(24 * time.Hour).Truncate(24 * time.Hour)
	nextMonth = builders.Epoch.AddDate(0, 1, 0)
)

// ignoreLedger is for the tests of a record's objects.
var ignoreLedger = cmpopts.IgnoreFields(history.Record{}, "Ledger")

// report returns the usage from the epoch until the next month, unless edit changes that.
func report(t *testing.T, s *Store, by usage.By, edits ...func(*usage.Query)) *usage.Report {
	t.Helper()
	q := usage.Query{Query: history.Query{Now: nextMonth}, Since: builders.Epoch, Until: nextMonth, By: by}
	for _, edit := range edits {
		edit(&q)
	}

	r, err := usage.NewReport(t.Context(), s, q)
	must(t, err)

	return r
}

func watchedStore(t *testing.T, database string) *Store {
	s := openStore(t, database)
	must(t, s.RecordWatched(t.Context(), builders.Epoch, nextMonth))

	return s
}

func expectTable(t *testing.T, r *usage.Report, want ...string) {
	t.Helper()
	var got []string
	for _, cells := range r.Table() {
		got = append(got, strings.Join(cells, " "))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected table (-want +got):\n%s%q", diff, r.Notes)
	}
}

func TestUsageByPhaseAndDay(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := watchedStore(t, database)
		l := life.New("nlp", "a", 2, 8, midnight.Add(-40*time.Minute))
		l.Start(10*time.Minute).Wait(time.Hour).Hang(20*time.Minute, "n1").Stop(time.Minute).Finish(trainer.TrainJobFailed)
		mustWrite(t, s, l.Change())

		r := report(t, s, usage.ByNamespace)
		expectTable(t, r, "nlp 1 24.3 66% 11% 22% 1% 100% 1", "TOTAL 1 24.3 66% 11% 22% 1% 100% 1")
		want := []usage.Day{
			{Start: midnight.Add(-24 * time.Hour), GPUSeconds: ledger.Seconds{Starting: 16 * 600, Training: 16 * 1800}},
			{Start: midnight, GPUSeconds: ledger.Seconds{Training: 16 * 1800, Stalled: 16 * 1200, Stopping: 16 * 60}},
		}
		if diff := cmp.Diff(want, r.Days); diff != "" {
			t.Errorf("unexpected days (-want +got):\n%s", diff)
		}

		record := mustGetRecord(t, s, l.Job.UID)
		if record.AdvanceTo(nextMonth); record.GPUSeconds != r.Total.GPUSeconds {
			t.Errorf("the TrainJob's page has %+v, and the report %+v", record.GPUSeconds, r.Total.GPUSeconds)
		}
	})
}

func TestUsageOfEachKindOfTrainJob(t *testing.T) {
	s := watchedStore(t, filepath.Join(t.TempDir(), "history.db"))
	newLife := func(name string, gpus int32) *life.Life { return life.New("a", name, 2, gpus, builders.Epoch) }

	unschedulable := newLife("unschedulable", 1).Start(time.Hour)
	unschedulable.Job.Status.State = trainer.TrainJobPending
	half := unschedulable.Change()
	half.Transitions = half.Transitions[:1]
	half.Pods[1].Status = builders.Pod(builders.JobSet(half.TrainJob), "p", builders.MarkUnschedulable("full")).Status

	mustWrite(t, s, half,
		newLife("running", 1).Start(0).Change(),
		newLife("cpu", 0).Start(0).Wait(time.Hour).Crash("n1", "Error").Stop(0).Finish(trainer.TrainJobFailed).Change(),
		newLife("evicted", 2).Start(0).Wait(time.Hour).Crash("n1", trainer.FailureEvicted).Stop(time.Hour).Restart().
			Start(0).Stop(0).Finish(trainer.TrainJobComplete).Change())

	expectTable(t, report(t, s, usage.ByTrainJob, func(q *usage.Query) { q.Now = builders.Epoch.Add(10 * time.Hour) }),
		"a/running 1 20.0 100% 0% 0% 0% 0% 0",
		"a/unschedulable 1 10.0 0% 100% 0% 0% 0% 0",
		"a/evicted 1 8.0 50% 0% 0% 50% 0% 0",
		"a/cpu 1 0 - - - - - 1",
		"TOTAL 4 38.0 63% 26% 0% 11% 0% 1")
	expectTable(t, report(t, s, usage.ByTrainJob, func(q *usage.Query) { q.Limit, q.Until = 1, builders.Epoch.Add(2*time.Hour) }),
		"a/evicted 1 8.0 50% 0% 0% 50% 0% 0", "<others> 3 6.0 67% 33% 0% 0% 0% 1", "TOTAL 4 14.0 57% 14% 0% 29% 0% 1")
}

// The time of the last failure is not always when training has ended.
func TestUsageAroundAFailure(t *testing.T) {
	s := watchedStore(t, filepath.Join(t.TempDir(), "history.db"))
	train := func(name string) *life.Life {
		return life.New("a", name, 1, 1, builders.Epoch).Start(0).Wait(time.Hour)
	}

	stalled := train("stalled").Crash("n1", string(trainer.StallPodsNotReady)).SetState(timeline.StateStalled, "").Wait(2 * time.Hour)
	stalled.Job.Status.LastFailure.Category = trainer.CategoryStall
	stalled.SetState(trainer.TrainJobPending, "").Stop(time.Hour).Finish(trainer.TrainJobFailed)

	deleted := train("deleted").Crash("n1", "Error").SetState(trainer.TrainJobPending, "").Stop(time.Hour).Change()
	deleted.Summary.MarkDeleted(builders.Epoch.Add(2*time.Hour), history.DeletionReasonRequested)

	replaced := train("replaced").Crash("n1", "Error").Stop(0).SetState(trainer.TrainJobPending, trainer.ReasonRestarting)
	replaced.Start(time.Hour).Wait(time.Hour).Stop(0).Finish(trainer.TrainJobFailed)
	replaced.Job.Status.Lifecycle = nil

	mustWrite(t, s, stalled.Change(), deleted, replaced.Change())
	expectTable(t, report(t, s, usage.ByTrainJob),
		"a/stalled 1 4.0 25% 0% 50% 25% 100% 1",
		"a/replaced 1 3.0 67% 33% 0% 0% 100% ~1",
		"a/deleted 1 2.0 50% 0% 0% 50% 0% 1",
		"TOTAL 3 9.0 44% 11% 22% 22% 78% ~3")
}

func TestUsageByNodeAndLabel(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := watchedStore(t, database)
		fail := func(namespace, name, node string, reasons ...string) *life.Life {
			l := life.New(namespace, name, 1, 1, builders.Epoch)
			for _, reason := range reasons {
				l.Start(0).Wait(time.Hour).Crash(node, reason).Stop(0).Restart()
			}
			return l
		}

		several := life.New("a", "several", 1, 1, builders.Epoch).Start(0).Wait(time.Hour).Crash("healthy", "Error")
		several.Job.Status.LastFailure.MultipleRanks = true
		several.Job.Labels = map[string]string{"my-team": "x", "team": "007"}
		trainers := fail("a", "without-limit", "healthy", "Error")
		trainers.Job.Status.Lifecycle = nil
		mustWrite(t, s, several.Stop(0).Restart().Change(), trainers.Change(),
			fail("a", "buggy", "healthy", "Error", "Error", "Error", trainer.FailurePreempted).Change(),
			fail("a", "a", "broken", "GPULost").Change(),
			fail("b", "b", "broken", "GPULost", trainer.FailureNodeLost).Change())

		expectTable(t, report(t, s, usage.ByNode), "broken 2 3 GPULost", "healthy ~1 ~4 Error", "<none> 1 1 Error", "TOTAL - ~8 -")
		expectTable(t, report(t, s, usage.ByNamespace, func(q *usage.Query) { q.Node = "broken" }),
			"b 1 2.0 100% 0% 0% 0% 0% 2", "a 1 1.0 100% 0% 0% 0% 0% 1", "TOTAL 2 3.0 100% 0% 0% 0% 0% 3")

		var csv strings.Builder
		must(t, report(t, s, "label:team").WriteCSV(&csv))
		want := []string{",4,8,28800,0,0,0,0,false,7,true", "'007,1,1,3600,0,0,0,0,false,1,false", "TOTAL,5,9,32400,0,0,0,0,false,8,true"}
		if got := strings.Fields(csv.String())[1:]; !slices.Equal(got, want) {
			t.Errorf("got the lines %q, want %q", got, want)
		}
	})
}

// Each attempt has 500 pods, so the record keeps those of only the last few.
func TestUsageOutlivesPods(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		source := filepath.Join(t.TempDir(), "source.db")
		first, replica := watchedStore(t, source), openStore(t, source)
		l := life.New("nlp", "large", 500, 8, builders.Epoch)
		const attempts = 7
		for range attempts {
			running := l.Start(time.Minute).Wait(8 * time.Minute).Change()
			stopped := l.Crash("n1", "Error").Stop(time.Minute).Restart().Change()
			mustWrite(t, first, running, stopped)
			mustWrite(t, replica, stopped)
		}
		mustWrite(t, first, l.Finish(trainer.TrainJobComplete).Change())

		expect := func(s *Store) {
			t.Helper()
			expectTable(t, report(t, s, usage.ByNamespace), "nlp 1 4,667 80% 10% 0% 10% 0% 7", "TOTAL 1 4,667 80% 10% 0% 10% 0% 7")
			r := mustGetRecord(t, s, l.Job.UID)
			if r.AdvanceTo(nextMonth); r.GPUSeconds.Total() != attempts*4000*600 || r.GPUHoursUncertain || len(r.Pods) > history.MaxObjects {
				t.Errorf("the page has %+v (marked: %t) and %d pods", r.GPUSeconds, r.GPUHoursUncertain, len(r.Pods))
			}
		}
		expect(first)

		target := openStore(t, database)
		for range 2 {
			_, err := restore(t, database, mustBackUp(t, source), nil)
			must(t, err)
			expect(target)
		}

		_, err := target.Purge(t.Context(), Retention{NamespaceBytes: 1}, nextMonth)
		must(t, err)
		if r := mustGetRecord(t, target, l.Job.UID); len(r.Pods)+len(r.Transitions) > 0 {
			t.Fatal("the size limit has not pruned the record")
		}
		expect(target)
	})
}

func TestUsageMarks(t *testing.T) {
	newStore := func(t *testing.T) *Store {
		s := openStore(t, filepath.Join(t.TempDir(), "history.db"))
		complete := func(namespace string, start time.Duration) history.Change {
			return life.New(namespace, namespace, 1, 1, builders.Epoch.Add(start)).Start(0).Wait(time.Hour).Stop(0).
				Finish(trainer.TrainJobComplete).Change()
		}
		mustWrite(t, s, complete("early", 0), complete("late", 2*time.Hour))

		return s
	}
	expect := func(t *testing.T, r *usage.Report, note string, want ...string) {
		t.Helper()
		var marked []string
		for _, cells := range r.Table() {
			if strings.HasPrefix(cells[2], history.UncertainMark) {
				marked = append(marked, cells[0])
			}
		}
		if !slices.Equal(marked, want) || !strings.Contains(strings.Join(r.Notes, "\n"), note) {
			t.Errorf("got marks on %q and the notes %q, want %q and %q", marked, r.Notes, want, note)
		}
	}

	t.Run("a gap", func(t *testing.T) {
		s := newStore(t)
		must(t, s.RecordWatched(t.Context(), builders.Epoch, builders.Time(60)))
		must(t, s.RecordWatched(t.Context(), builders.Time(120), nextMonth))
		expect(t, report(t, s, usage.ByNamespace), "not watching for 1m", "early", "TOTAL")

		must(t, s.RecordWatched(t.Context(), nextMonth.Add(time.Hour), nextMonth.Add(2*time.Hour)))
		r := report(t, s, usage.ByNamespace, func(q *usage.Query) { q.Until = nextMonth.Add(2 * time.Hour) })
		expect(t, r, "not watching for 1h 1m", "early", "late", "TOTAL")
	})

	t.Run("a period before the first record", func(t *testing.T) {
		r := report(t, newStore(t), usage.ByNamespace, func(q *usage.Query) { q.Since = builders.Time(-1) })
		expect(t, r, "before the first record", "early", "late", "TOTAL")
	})

	t.Run("retention", func(t *testing.T) {
		s := newStore(t)
		must(t, s.RecordWatched(t.Context(), builders.Epoch, nextMonth))
		purged := life.New("late", "purged", 1, 1, builders.Epoch).Change()
		purged.Summary.MarkDeleted(builders.Time(100), history.DeletionReasonRequested)
		mustWrite(t, s, purged)
		_, err := s.Purge(t.Context(), Retention{Age: time.Hour}, nextMonth)
		must(t, err)

		expect(t, report(t, s, usage.ByNamespace), "Retention", "late", "TOTAL")
		expect(t, report(t, s, usage.ByNamespace, func(q *usage.Query) { q.Since = builders.Time(100) }), "")
		expect(t, report(t, s, usage.ByNamespace, func(q *usage.Query) { q.Namespaces = []string{"early"} }), "")
	})

	t.Run("records from an earlier version", func(t *testing.T) {
		s := newStore(t)
		want := report(t, s, usage.ByNamespace)
		_, err := s.writer.ExecContext(t.Context(), "UPDATE jobs SET ledger = NULL")
		must(t, err)
		expect(t, report(t, s, usage.ByNamespace), "still adding up 2 TrainJobs", "TOTAL")

		_, err = s.AccountMigrated(t.Context())
		must(t, err)
		if diff := cmp.Diff(want, report(t, s, usage.ByNamespace)); diff != "" {
			t.Errorf("unexpected report (-want +got):\n%s", diff)
		}
	})
}

func TestRestoreCompressedBackup(t *testing.T) {
	backup, _ := backupOf(t, newChange("a", 1))
	var compressed bytes.Buffer
	writer := gzip.NewWriter(&compressed)
	_, err := writer.Write(backup)
	must(t, err)
	must(t, writer.Close())

	database := filepath.Join(t.TempDir(), "history.db")
	openStore(t, database)
	if _, err := restore(t, database, compressed.Bytes()[:compressed.Len()-1], nil); err == nil {
		t.Error("got no error for a truncated backup")
	}
	if n, err := restore(t, database, compressed.Bytes(), nil); n != 1 || err != nil {
		t.Errorf("got %d records and error %v, want one", n, err)
	}
}

// A server that has just started writes all TrainJobs, in another order than the backup has them.
func TestRestoreBesideStartingServer(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		var changes []history.Change
		for i := range 50 {
			changes = append(changes, newChange(fmt.Sprint("job-", i), 1, withPod("pod")))
		}
		backup, _ := backupOf(t, changes...)
		slices.Reverse(changes)

		server := openStore(t, database)
		for range 3 {
			var writes sync.WaitGroup
			writes.Go(func() {
				for range 3 {
					if err := server.Write(t.Context(), changes); err != nil {
						t.Error(err)
					}
					if _, err := server.MarkVanished(t.Context(), sets.New(changes[0].UID), builders.Time(9)); err != nil {
						t.Error(err)
					}
				}
			})
			if _, err := restore(t, database, backup, nil); err != nil {
				t.Error(err)
			}
			writes.Wait()
		}
	})
}
