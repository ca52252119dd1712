package store

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/test/util/builders"
)

func listNames(t *testing.T, s *Store) sets.Set[string] {
	t.Helper()
	page, err := s.List(t.Context(), history.Query{Limit: maxLimit})
	if err != nil {
		t.Fatal(err)
	}
	all := sets.New[string]()
	for _, job := range page.Jobs {
		all.Insert(job.Name)
	}
	return all
}

func storedBytes(t *testing.T, s *Store) (n int64) {
	t.Helper()
	must(t, s.reader.QueryRowContext(t.Context(), "SELECT SUM(size) FROM jobs").Scan(&n))
	return n
}

func mustPurge(t *testing.T, s *Store, retention Retention) {
	t.Helper()
	_, err := s.Purge(t.Context(), retention, builders.Time(3600))
	must(t, err)
}

func withSnapshot(text string) func(*history.Change) {
	return func(c *history.Change) { c.Snapshot, c.Digest = text, text }
}

func withCreationTime(after time.Duration) func(*history.Change) {
	return func(c *history.Change) { c.Summary.Created = builders.Epoch.Add(after) }
}

func TestPurgeByAge(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		const day = 24 * time.Hour
		mustWrite(t, s, newChange("running", 1), newChange("old", 1, withDeletion(history.DeletionReasonTTLExpired, 60), withSnapshot("x")),
			newChange("recent", 1, withDeletion(history.DeletionReasonRequested, 20*24*3600), withSnapshot("y")),
			newChange("new", 1, withCreationTime(30*day)))
		purge := func(now time.Time, want ...string) {
			t.Helper()
			if _, err := s.Purge(t.Context(), Retention{Age: 20 * day}, now); err != nil {
				t.Fatal(err)
			}
			if got := listNames(t, s); !got.Equal(sets.New(want...)) {
				t.Errorf("after Purge() at %v: got %v, want %v", now, sets.List(got), want)
			}
		}
		purge(builders.Epoch, "running", "old", "recent", "new")
		purge(builders.Epoch.Add(30*day), "running", "recent", "new")
		// Records expire even if no newer TrainJob has been created.
		purge(builders.Epoch.Add(41*day), "running", "new")
		orphans, err := scanStrings(s.reader.QueryContext(t.Context(), "SELECT name FROM parts WHERE job NOT IN (SELECT id FROM jobs)"))
		if len(orphans) > 0 || err != nil {
			t.Errorf("got orphaned rows %q (error: %v), want none", orphans, err)
		}
	})
}

func TestPurgeBySize(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		changes := []history.Change{newChange("running", 1)}
		for i := range 1000 {
			changes = append(changes, newChange(fmt.Sprintf("job-%d", i), 1, withDeletion(history.DeletionReasonTTLExpired, i+10), func(c *history.Change) {
				c.Events = []corev1.Event{{ObjectMeta: metav1.ObjectMeta{Name: "e"}, Message: fmt.Sprintf("%x", i*7919)}}
			}))
		}
		mustWrite(t, s, changes...)
		before := storedBytes(t, s)
		if _, err := s.Purge(t.Context(), Retention{Bytes: before / 2}, builders.Time(10_000)); err != nil {
			t.Fatal(err)
		}
		if after := storedBytes(t, s); after > before/2 || after < before/5 {
			t.Errorf("got %d of %d bytes remaining, want about half", after, before)
		}
		if left := listNames(t, s); !left.Has("job-999") || left.Has("job-0") || !left.Has("running") {
			t.Errorf("got TrainJobs %v, want them to include running and job-999 but not job-0", sets.List(left))
		}
		// TrainJobs that still exist are retained regardless of the limit.
		if _, err := s.Purge(t.Context(), Retention{Bytes: 1}, builders.Time(10_000)); err != nil {
			t.Fatal(err)
		}
		if left := listNames(t, s); !left.Equal(sets.New("running")) {
			t.Errorf("got TrainJobs %v, want [running]", sets.List(left))
		}
	})
}

// placeholder returns what a server that starts after an hour writes for the event of a deleted TrainJob.
func placeholder(name string, eventSeconds int) history.Change {
	return newChange(name, 0, withDeletion(history.DeletionReasonUnknown, 3600), withEvents(1, 100), func(c *history.Change) {
		c.FromEvents, c.Summary.Runtime, c.Summary.Created = true, "", builders.Time(eventSeconds)
	})
}

func TestPurgedRecordsDoNotReturn(t *testing.T) {
	var records, placeholders []history.Change
	for i := range 36 {
		name := fmt.Sprint("job-", i)
		records = append(records, newChange(name, 1, withDeletion(history.DeletionReasonTTLExpired, 10+i), withEvents(2, 10_000)))
		placeholders = append(placeholders, placeholder(name, 12+i)) // The last event follows the deletion.
	}
	bySize := Retention{NamespaceBytes: 300_000}

	for name, retention := range map[string]Retention{"size": bySize, "age": {Age: time.Hour - 33*time.Second}} {
		t.Run(name, func(t *testing.T) {
			forEachDatabase(t, func(t *testing.T, database string) {
				s := openStore(t, database)
				mustWrite(t, s, records...)
				mustPurge(t, s, retention)
				want := listNames(t, s).Insert("missed")

				mustWrite(t, s, append(placeholders, placeholder("missed", 3000))...)
				mustPurge(t, s, retention)
				if got := listNames(t, s); len(got) != 14 || !got.Equal(want) {
					t.Errorf("got %v, want the 13 newest records and the missed TrainJob: %v", sets.List(got), sets.List(want))
				}
			})
		})
	}

	t.Run("a new database has placeholders before the restore", func(t *testing.T) {
		backup, original := backupOf(t, records[23:]...)
		forEachDatabase(t, func(t *testing.T, database string) {
			s := openStore(t, database)
			mustWrite(t, s, placeholders...)
			_, err := restore(t, database, backup, nil)
			must(t, err)
			mustPurge(t, s, bySize)
			if lost := listNames(t, original).Difference(listNames(t, s)); len(lost) > 0 {
				t.Errorf("placeholders have displaced the records %v", sets.List(lost))
			}
		})
	})
}

func TestPruneExistingTrainJob(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		mustWrite(t, s, newChange("a", 1, withSnapshot("x"), withPod("pod"), withEvents(2, 100_000), func(c *history.Change) {
			c.JobSet = builders.JobSet(c.TrainJob)
			c.Jobs = []batchv1.Job{{}}
			c.ProgressHistory = []history.ProgressPoint{{Time: builders.Time(5)}}
			c.Transitions = []history.Transition{{Time: builders.Time(3)}}
			c.Logs = []history.Log{{Text: "out of memory"}}
		}))
		want := mustGetRecord(t, s, "a-uid")
		expectAfterPurge := func(limit int64) {
			t.Helper()
			mustPurge(t, s, Retention{NamespaceBytes: limit})
			if diff := cmp.Diff(want, mustGetRecord(t, s, "a-uid"), ignoreLedger); diff != "" {
				t.Errorf("unexpected record with a limit of %d bytes (-want +got):\n%s", limit, diff)
			}
		}

		want.Jobs, want.Pods, want.Events, want.ProgressHistory = nil, nil, nil, nil
		want.Pruned = []string{"Jobs", "pods", "events", "metrics"}
		expectAfterPurge(100_000)

		want.Transitions, want.Logs = nil, nil
		want.Pruned = []string{"Jobs", "pods", "events", "state changes", "logs", "metrics"}
		expectAfterPurge(1)
	})
}

func TestMarkVanished(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		mustWrite(t, s, newChange("existing", 1), newChange("missing", 1), newChange("deleted", 1, withDeletion(history.DeletionReasonTTLExpired, 60)))
		// Even if the clock moved backward, the deletion time must not precede the creation time.
		n, err := s.MarkVanished(t.Context(), sets.New[types.UID]("existing-uid"), builders.Time(-5000))
		if n != 1 || err != nil {
			t.Fatalf("MarkVanished() = %d, %v; want 1", n, err)
		}
		for uid, want := range map[types.UID]history.DeletionReason{
			"existing-uid": history.DeletionReasonNone, "missing-uid": history.DeletionReasonUnknown, "deleted-uid": history.DeletionReasonTTLExpired,
		} {
			if got := mustGetRecord(t, s, uid); got.DeletionReason != want || (want != "" && got.Deleted.Before(got.Created)) {
				t.Errorf("%s: got deletion reason %q at %v, want %q", uid, got.DeletionReason, got.Deleted, want)
			}
		}
		mustWrite(t, s, newChange("missing", 1))
		if got := mustGetRecord(t, s, "missing-uid"); got.DeletionReason != "" || !got.Deleted.IsZero() {
			t.Errorf("got summary %+v, want the deletion time to be cleared", got.Summary)
		}
		if _, err := s.Summary(t.Context(), "existing-uid"); errors.Is(err, history.ErrNotFound) {
			t.Error(err)
		}
	})
}
