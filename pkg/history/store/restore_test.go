package store

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/test/util/builders"
)

// backupOf returns a backup of a database with the given changes, and that database.
func backupOf(t *testing.T, changes ...history.Change) ([]byte, *Store) {
	t.Helper()

	database := filepath.Join(t.TempDir(), "history.db")
	s := openStore(t, database)
	mustWrite(t, s, changes...)
	return mustBackUp(t, database), s
}

func mustBackUp(t *testing.T, database string) []byte {
	t.Helper()
	var backup bytes.Buffer
	must(t, StreamBackup(t.Context(), database, &backup))
	return backup.Bytes()
}

// restore restores a backup, and fails the test if a temporary file remains.
func restore(t *testing.T, database string, backup []byte, adopt map[string]types.UID) (int, error) {
	t.Helper()

	tempDir := t.TempDir()
	n, err := Restore(t.Context(), database, tempDir, bytes.NewReader(backup), adopt)
	if entries, err := os.ReadDir(tempDir); err != nil || len(entries) > 0 {
		t.Errorf("got the temporary files %v (error: %v), want none", entries, err)
	}
	return n, err
}

func withPod(name string) func(*history.Change) {
	return func(c *history.Change) { c.Pods = []corev1.Pod{{ObjectMeta: metav1.ObjectMeta{Name: name}}} }
}

func TestRestore(t *testing.T) { forEachDatabase(t, testRestoreFrom) }

func testRestoreFrom(t *testing.T, source string) {
	changes := []history.Change{newChange("running", 1, withPod("first-attempt"))}
	for i := range batchSize + 1 {
		changes = append(changes, newChange(fmt.Sprint("old-", i), 1, withPod("pod"), withDeletion(history.DeletionReasonUnknown, 9),
			func(c *history.Change) {
				c.Summary.NamespaceUID = "namespace-uid"
				c.Snapshot, c.Digest = "kind: TrainingRuntime\n", "sha256:1"
				c.Logs = []history.Log{{Pod: "pod", Text: "naïve\x00"}}
			}))
	}
	original := openStore(t, source)
	mustWrite(t, original, changes...)
	must(t, original.SetNamespace(t.Context(), "team", "team-uid"))
	backup := mustBackUp(t, source)

	forEachDatabase(t, func(t *testing.T, database string) {
		// A server has started with an empty database, and keeps it open.
		s := openStore(t, database)
		mustWrite(t, s, newChange("new", 2), newChange("running", 2, withPod("second-attempt"), func(c *history.Change) { c.Summary.Restarts = 1 }))

		for range 2 {
			if n, err := restore(t, database, backup, nil); err != nil || n != len(changes) {
				t.Fatalf("Restore() = %d, %v; want %d", n, err, len(changes))
			}
		}

		for _, c := range changes[1:] {
			if diff := cmp.Diff(mustGetRecord(t, original, c.UID), mustGetRecord(t, s, c.UID)); diff != "" {
				t.Fatalf("unexpected record (-want +got):\n%s", diff)
			}
		}
		if uids, err := scanStrings(s.reader.QueryContext(t.Context(), "SELECT uid FROM namespaces")); len(uids) != 1 {
			t.Errorf("got the namespaces %q (error: %v), want the one in the backup", uids, err)
		}
		mustGetRecord(t, s, "new-uid")
		if running := mustGetRecord(t, s, "running-uid"); running.Restarts != 1 || len(running.Pods) != 2 || running.TrainJob.ResourceVersion != "2" {
			t.Errorf("got %d restarts, %d pods and version %s, want the newer TrainJob with the pods of both attempts",
				running.Restarts, len(running.Pods), running.TrainJob.ResourceVersion)
		}
	})
}

func TestRestoreRejectsInvalidBackups(t *testing.T) {
	backup, s := backupOf(t, newChange("a", 1))
	_, err := s.writer.ExecContext(t.Context(), "INSERT INTO migrations (version_id, is_applied) VALUES (1000, 1)")
	must(t, err)
	newer := filepath.Join(t.TempDir(), "newer.db")
	_, err = s.writer.ExecContext(t.Context(), "VACUUM INTO $1", newer)
	must(t, err)

	damaged := bytes.Clone(backup)
	clear(damaged[len(damaged)/2:])

	for name, test := range map[string]struct {
		backup []byte
		want   string
	}{
		"empty":                 {backup: nil, want: "use its flag -i"},
		"text":                  {backup: []byte(strings.Repeat("text\n", 100)), want: "not a database"},
		"without its end":       {backup: backup[:len(backup)/2], want: "use the complete output"},
		"without its last byte": {backup: backup[:len(backup)-1], want: "use the complete output"},
		"damaged":               {backup: damaged, want: "use the complete output"},
		"from a newer version":  {backup: []byte(readDir(t, filepath.Dir(newer))["newer.db"]), want: "schema version 1000"},
	} {
		t.Run(name, func(t *testing.T) {
			database := filepath.Join(t.TempDir(), "history.db")
			target := openStore(t, database)
			if _, err := restore(t, database, test.backup, nil); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got error %v, want it to contain %q", err, test.want)
			}
			if names := listNames(t, target); len(names) > 0 {
				t.Errorf("the restore has added %v, want nothing", names)
			}
		})
	}
}

func TestMistypedDatabase(t *testing.T) {
	backup, _ := backupOf(t, newChange("a", 1))
	forEachDatabase(t, func(t *testing.T, database string) {
		_, restoreErr := restore(t, database, backup, nil)
		// The backup would succeed if the restore had created the database.
		for _, err := range []error{restoreErr, StreamBackup(t.Context(), database, io.Discard)} {
			if err == nil || !strings.Contains(err.Error(), "invalid --database") {
				t.Errorf("got error %v, want one about --database", err)
			}
		}
		if _, err := os.Stat(database); err == nil {
			t.Error("the restore has created a file")
		}
	})
}

func TestRestoreAdoptsNamespaces(t *testing.T) {
	in := func(namespace string, uid types.UID, created int) func(*history.Change) {
		return func(c *history.Change) {
			c.Summary.Namespace, c.Summary.NamespaceUID, c.Summary.Created = namespace, uid, builders.Time(created)
		}
	}
	backup, _ := backupOf(t,
		newChange("ours", 1, in("team", "last", 2)),
		newChange("of-earlier-team", 1, in("team", "earlier", 1)),
		newChange("elsewhere", 1, in("other", "other", 1)))

	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		expectOwners := func(want ...types.UID) {
			t.Helper()
			for i, uid := range []types.UID{"ours-uid", "of-earlier-team-uid", "elsewhere-uid"} {
				if got := mustGetRecord(t, s, uid).NamespaceUID; got != want[i] {
					t.Errorf("%s belongs to the namespace %q, want %q", uid, got, want[i])
				}
			}
		}

		_, err := restore(t, database, backup, nil)
		must(t, err)
		expectOwners("last", "earlier", "other")

		_, err = restore(t, database, backup, map[string]types.UID{"team": "rebuilt", "taem": "typo"})
		if err == nil || !strings.Contains(err.Error(), `"taem"`) {
			t.Errorf("got error %v, want it to name the namespace without records", err)
		}
		expectOwners("last", "earlier", "other")

		for range 2 {
			_, err = restore(t, database, backup, map[string]types.UID{"team": "rebuilt"})
			must(t, err)
			expectOwners("rebuilt", "earlier", "other")
		}
	})
}

func TestRestoreAdoptsOnlyTheLastOwnersRecords(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		mustWrite(t, s, newChange("a", 1, withNamespace("team", "of-a")))
		must(t, s.SetNamespace(t.Context(), "team", "of-a"))
		ofA := mustBackUp(t, database)
		must(t, s.SetNamespace(t.Context(), "team", "of-b"))

		adopt := map[string]types.UID{"team": "rebuilt"}
		_, err := restore(t, database, mustBackUp(t, database), adopt)
		if got := mustGetRecord(t, s, "a-uid").NamespaceUID; got != "of-a" || !strings.Contains(fmt.Sprint(err), "cannot adopt") {
			t.Errorf("got the owner %q and the error %v, want team B not to adopt the record of team A", got, err)
		}

		_, err = restore(t, database, ofA, adopt)
		if got := mustGetRecord(t, s, "a-uid").NamespaceUID; got != "rebuilt" || err != nil {
			t.Errorf("got the owner %q and the error %v, want team A to adopt its record", got, err)
		}
	})
}

func TestRestoreKeepsTheEndOfAVanishedPod(t *testing.T) {
	running := newChange("a", 1, withPod("pod"))
	backup, _ := backupOf(t, running)
	vanished := history.Change{UID: running.UID, Pods: []corev1.Pod{*timeline.MarkVanished(&running.Pods[0], timeline.Gap{End: builders.Time(10)})}}

	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		mustWrite(t, s, running)
		mustWrite(t, s, vanished)

		_, err := restore(t, database, backup, nil)
		must(t, err)
		if pod := mustGetRecord(t, s, running.UID).Pods[0]; history.MayBeRunning(&pod) {
			t.Errorf("got pod %+v, want it to remain ended", pod.ObjectMeta)
		}
	})
}

func TestRestoreMergesPurgesAndWatchedPeriods(t *testing.T) {
	from := filepath.Join(t.TempDir(), "history.db")
	source := openStore(t, from)
	mustWrite(t, source, newChange("purged", 1, withDeletion(history.DeletionReasonTTLExpired, 10)))
	mustPurge(t, source, Retention{Age: time.Second})
	must(t, source.RecordWatched(t.Context(), builders.Epoch, builders.Time(200)))

	forEachDatabase(t, func(t *testing.T, database string) {
		// The server has seen the namespace, and an earlier backup has been restored.
		s := openStore(t, database)
		must(t, s.SetNamespace(t.Context(), builders.Namespace, "uid"))
		must(t, s.RecordWatched(t.Context(), builders.Epoch, builders.Time(100)))
		_, err := restore(t, database, mustBackUp(t, from), nil)
		must(t, err)

		mustWrite(t, s, placeholder("purged", 5))
		if names := listNames(t, s); len(names) > 0 {
			t.Errorf("got %v, want the purged record not to return", names)
		}
		if until, err := s.WatchedUntil(t.Context()); err != nil || !until.Equal(builders.Time(200)) {
			t.Errorf("WatchedUntil() = %v, %v; want second 200", until, err)
		}
	})
}

// A table or column that a migration adds must be added to tableColumns and to moveFrom.
func TestRestoreCopiesTheWholeSchema(t *testing.T) {
	s := openStore(t, filepath.Join(t.TempDir(), "history.db"))
	got, err := scanStrings(s.reader.QueryContext(t.Context(), `SELECT t.name || '.' || c.name
	  FROM sqlite_schema t, pragma_table_info(t.name) c WHERE t.type = 'table' AND t.name NOT IN ('migrations', 'sqlite_sequence')`))
	must(t, err)

	missed := sets.New(got...).Delete("unsettled.uid") // It is empty once the database is open.
	for table, columns := range tableColumns {
		for column := range strings.SplitSeq(columns, ",") {
			missed.Delete(table + "." + strings.TrimSpace(column))
		}
	}
	if len(missed) > 0 {
		t.Errorf("a restore and a backup of PostgreSQL omit %v", sets.List(missed))
	}
}

func TestRestoreInventsNoTimeAfterTheBackup(t *testing.T) {
	running := func(name string) history.Change {
		job := builders.TrainJob(name, builders.State(trainer.TrainJobRunning, trainer.ReasonPodsReady, builders.Epoch))
		job.Status.Resources.GPUsPerNode = 1
		job.Status.TimeSpent = &trainer.TimeSpent{LastUpdateTime: timeAt(0)}
		pod := builders.Pod(builders.JobSet(job), "pod")
		pod.Labels[batchv1.JobCompletionIndexAnnotation] = "0"
		pod.Status.Conditions[0].LastTransitionTime = timeAt(0)
		return history.Change{UID: job.UID, TrainJob: job, Summary: history.NewSummary(job), Pods: []corev1.Pod{*pod}}
	}
	from := filepath.Join(t.TempDir(), "history.db")
	source := openStore(t, from)
	mustWrite(t, source, running("gone"), running("exists"))
	must(t, source.RecordWatched(t.Context(), builders.Epoch, builders.Time(3600)))

	forEachDatabase(t, func(t *testing.T, database string) {
		// A server has started with an empty database a day later, and restarts after the restore.
		s := openStore(t, database)
		now := builders.Time(25 * 3600)
		mustWrite(t, s, running("exists"))
		must(t, s.RecordWatched(t.Context(), now.Add(-time.Minute), now))
		_, err := restore(t, database, mustBackUp(t, from), nil)
		must(t, err)
		_, err = s.MarkVanished(t.Context(), sets.New[types.UID]("exists-uid"), now)
		must(t, err)

		for uid, hours := range map[types.UID]int64{"gone-uid": 1, "exists-uid": 25} {
			r := mustGetRecord(t, s, uid)
			r.AdvanceTo(now)
			if r.RunSeconds != hours*3600 || r.GPUHours != float64(hours) {
				t.Errorf("%s has run for %d seconds and %v GPU-hours, want %d hours", uid, r.RunSeconds, r.GPUHours, hours)
			}
		}
	})
}

func TestRestoreMergesProgressPoints(t *testing.T) {
	withPoints := func(points ...history.ProgressPoint) history.Change {
		return newChange("a", 1, func(c *history.Change) { c.ProgressHistory = points })
	}
	point := func(second int, metrics map[string]string) history.ProgressPoint {
		return history.ProgressPoint{Time: builders.Time(second), Percentage: new(int32(100)), Metrics: metrics}
	}
	report := point(10, map[string]string{"accuracy": "0.8"})
	backup, _ := backupOf(t, withPoints(report, point(20, map[string]string{"accuracy": "earlier", "loss": "1"})))

	forEachDatabase(t, func(t *testing.T, database string) {
		// In the status that the new server has read, the result has replaced the value of the report.
		s := openStore(t, database)
		change := withPoints(point(10, nil), point(20, map[string]string{"accuracy": "0.75"}))
		mustWrite(t, s, change)

		for range 2 {
			_, err := restore(t, database, backup, nil)
			must(t, err)
			record, err := s.Record(t.Context(), change.UID)
			must(t, err)

			want := []history.ProgressPoint{report, point(20, map[string]string{"accuracy": "0.75", "loss": "1"})}
			if diff := cmp.Diff(want, record.ProgressHistory); diff != "" {
				t.Errorf("unexpected points (-want +got):\n%s", diff)
			}
		}
	})
}
