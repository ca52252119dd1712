package frozen

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/store"
	"github.com/trainjob/controller/pkg/history/usage"
	"github.com/trainjob/controller/test/util/postgres"
)

func TestFrozenSQLite(t *testing.T) {
	t.Parallel()

	ForEachRecording(t, func(t *testing.T, r Recording) {
		database := filepath.Join(t.TempDir(), "history.db")
		must(t, os.WriteFile(database, r.Read(t, SQLiteFile), 0o600))
		testDatabase(t, r, database, SQLiteRecordsFile)
	})
}

func TestFrozenBackup(t *testing.T) {
	t.Parallel()

	ForEachRecording(t, func(t *testing.T, r Recording) {
		database := filepath.Join(t.TempDir(), "history.db")
		db, err := store.Open(t.Context(), database) // as the server does
		must(t, err)
		must(t, db.Close())
		_, err = store.Restore(t.Context(), database, t.TempDir(), bytes.NewReader(r.Read(t, SQLiteFile)), nil)
		must(t, err)
		testDatabase(t, r, database, SQLiteRecordsFile)
	})
}

func TestFrozenPostgreSQL(t *testing.T) {
	t.Parallel()

	server, err := postgres.Start(t.Context(), filepath.Join("..", ".."))
	if errors.Is(err, postgres.ErrNotInstalled) && os.Getenv("TRAINJOB_POSTGRES") != "required" {
		t.Skip(err)
	}
	must(t, err)
	t.Cleanup(func() { must(t, server.Stop()) })

	ForEachRecording(t, func(t *testing.T, r Recording) {
		database, err := server.CreateDatabase(t.Context(), string(r))
		must(t, err)
		must(t, server.Restore(t.Context(), database, r.Read(t, PostgresFile)))
		testDatabase(t, r, database, PostgresRecordsFile)
	})
}

// testDatabase checks that a database has the records that its own version has served, and accepts new data.
func testDatabase(t *testing.T, r Recording, database, recordsFile string) {
	db, err := store.Open(t.Context(), database)
	must(t, err)
	t.Cleanup(func() { must(t, db.Close()) })

	var served []map[string]any
	must(t, json.Unmarshal(r.Read(t, recordsFile), &served))
	page, err := db.List(t.Context(), history.Query{})
	must(t, err)
	if len(page.Jobs) != len(served) || len(served) == 0 {
		t.Fatalf("the list has %d TrainJobs, want %d", len(page.Jobs), len(served))
	}

	for i, summary := range page.Jobs {
		record, err := db.Record(t.Context(), summary.UID)
		must(t, err)

		// The server has added the time since the last update to those of an unfinished TrainJob.
		want := maps.Clone(served[i])
		switch record.State {
		case "Running":
			delete(want, "runSeconds")
			delete(want, "gpuHours")
			delete(want, "gpuSeconds")
		case "Suspended":
			delete(want, "queueSeconds")
		}

		// The server derives these values from the stored ones.
		advanced := *record
		advanced.AdvanceTo(record.Created.Add(time.Hour))
		record.GPUSeconds = advanced.GPUSeconds
		record.GPUHours = advanced.GPUHours
		record.GPUHoursUncertain = advanced.GPUHoursUncertain
		record.Incomplete = advanced.Incomplete
		record.LastSeen = advanced.LastSeen
		ExpectWhole(t, "the record of "+summary.Name, want, record)

		// The API does not serve this UID, but access to the record depends on it.
		if uid := r.Object(t, "Namespace", record.Namespace).GetUID(); record.NamespaceUID != uid {
			t.Errorf("the record of %s has the namespace UID %q, want %q", summary.Name, record.NamespaceUID, uid)
		}
	}

	testUsage(t, db, page.Jobs)

	latest, err := db.Latest(t.Context(), page.Jobs[0].Namespace, "running")
	must(t, err)
	testContinuedRecord(t, db, latest)
}

// testUsage checks that each record has the figures of its page in a report.
func testUsage(t *testing.T, db *store.Store, jobs []history.Summary) {
	_, err := db.AccountMigrated(t.Context())
	must(t, err)

	now := jobs[0].Created.Add(time.Hour)
	report, err := usage.NewReport(t.Context(), db, usage.Query{Query: history.Query{Now: now}, Until: now, By: usage.ByTrainJob})
	must(t, err)
	if len(report.Rows) != len(jobs) {
		t.Errorf("the report has %d rows, want %d", len(report.Rows), len(jobs))
	}

	for _, row := range report.Rows {
		record, err := db.Record(t.Context(), row.UID)
		must(t, err)
		record.AdvanceTo(now)
		if row.GPUSeconds != record.GPUSeconds || (record.Name == "failed" && row.FailedAttempts == 0) {
			t.Errorf("got %+v, want %+v and the failed attempts", row, record.GPUSeconds)
		}
	}
}

// testContinuedRecord adds to the record of an unfinished TrainJob, and creates another record.
func testContinuedRecord(t *testing.T, db *store.Store, summary history.Summary) {
	before, err := db.Record(t.Context(), summary.UID)
	must(t, err)

	point := history.ProgressPoint{Time: before.Created.Add(time.Hour), Metrics: map[string]string{"loss": "0.1"}}
	other := before.TrainJob.DeepCopy()
	other.UID = "other"
	summary.UID = other.UID
	must(t, db.Write(t.Context(), []history.Change{
		{UID: before.UID, TrainJob: before.TrainJob, Summary: before.Summary, ProgressHistory: []history.ProgressPoint{point}},
		{UID: other.UID, TrainJob: other, Summary: summary},
	}))

	after, err := db.Record(t.Context(), before.UID)
	must(t, err)
	before.ProgressHistory = append(before.ProgressHistory, point)
	ExpectWhole(t, "the continued record", before, after)
	_, err = db.Record(t.Context(), other.UID)
	must(t, err)
}
