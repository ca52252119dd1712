package frozen

import (
	"database/sql"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/store"
	"github.com/trainjob/controller/pkg/history/timeline"
)

// TestFrozenRecordsAfterAnOutage deletes the recorded TrainJobs while the history server is down.
func TestFrozenRecordsAfterAnOutage(t *testing.T) {
	t.Parallel()

	database := filepath.Join(t.TempDir(), "history.db")
	must(t, os.WriteFile(database, Recording("dd4b2c9b").Read(t, SQLiteFile), 0o600))

	// This is how that version marked a TrainJob whose deletion it had missed.
	raw, err := sql.Open("sqlite", database)
	must(t, err)
	_, err = raw.ExecContext(t.Context(), "UPDATE jobs SET state = 'Deleted', deletion_reason = 'Unknown', deleted = counted_until WHERE name = 'running'")
	must(t, err)
	must(t, raw.Close())

	db, err := store.Open(t.Context(), database)
	must(t, err)
	t.Cleanup(func() { must(t, db.Close()) })

	now := time.Date(2100, time.January, 1, 0, 0, 0, 0, time.UTC)
	_, err = db.MarkVanished(t.Context(), nil, now)
	must(t, err)
	page, err := db.List(t.Context(), history.Query{Now: now})
	must(t, err)

	for _, summary := range page.Jobs {
		record, err := db.Record(t.Context(), summary.UID)
		must(t, err)
		record.AdvanceTo(now)

		queue, run := record.Timeline(now).TrainJob.Durations()
		if summary.QueueSeconds != int64(queue.Seconds()) || summary.RunSeconds != int64(run.Seconds()) {
			t.Errorf("the spans add up to %v queued and %v running, but the summary is %+v", queue, run, summary)
		}
		if queue+run > time.Hour || record.GPUHours > 1 {
			t.Errorf("%s has %v queued, %v running and %v GPU-hours, want no growth since the recording", summary.Name, queue, run, record.GPUHours)
		}
		if isUnknown := summary.State == timeline.StateUnknown && summary.Uncertain; isUnknown != summary.Finished.IsZero() {
			t.Errorf("got %+v, want an unknown outcome if, and only if, the TrainJob had not finished", summary)
		}
	}
}
