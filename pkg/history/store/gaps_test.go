package store

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/trainjob"
	"github.com/trainjob/controller/test/util/builders"
)

func TestGaps(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, from string) {
		// The gaps must survive a backup and a restore.
		source := openStore(t, from)
		// The second period is that of another replica, and the third arrives late.
		for _, p := range [][2]int{{10, 100}, {20, 30}, {10, 50}, {200, 300}, {290, 400}, {500, 600}} {
			must(t, source.RecordWatched(t.Context(), builders.Time(p[0]), builders.Time(p[1])))
		}

		gap := func(start, end int) timeline.Gap {
			return timeline.Gap{Start: builders.Time(start), End: builders.Time(end)}
		}
		cases := map[string]struct {
			created, finished int
			want              []timeline.Gap
		}{
			"active":   {created: 0, want: []timeline.Gap{gap(0, 10), gap(100, 200), gap(400, 500)}},
			"watched":  {created: 210, finished: 350},
			"finished": {created: 150, finished: 450, want: []timeline.Gap{gap(150, 200), gap(400, 500)}},
		}
		for name, tc := range cases {
			mustWrite(t, source, newChange(name, 1, func(c *history.Change) {
				c.Summary.Created = builders.Time(tc.created)
				if tc.finished > 0 {
					c.Summary.Finished = builders.Time(tc.finished)
				}
			}))
		}

		forEachDatabase(t, func(t *testing.T, database string) {
			s := openStore(t, database)
			_, err := restore(t, database, mustBackUp(t, from), nil)
			must(t, err)

			for name, tc := range cases {
				record, err := s.Record(t.Context(), newChange(name, 1).UID)
				must(t, err)
				if diff := cmp.Diff(tc.want, record.Gaps); diff != "" {
					t.Errorf("%s: unexpected gaps (-want +got):\n%s", name, diff)
				}
			}
			if until, err := s.WatchedUntil(t.Context()); err != nil || !until.Equal(builders.Time(600)) {
				t.Errorf("WatchedUntil() = %v, %v; want second 600", until, err)
			}
		})
	})
}

func TestMigrationSettlesOldRecords(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, database string) {
		s := openStore(t, database)
		job := builders.TrainJob("a", builders.State(trainer.TrainJobRunning, trainer.ReasonPodsReady, builders.Time(10)))
		job.Status.TimeSpent = &trainer.TimeSpent{PendingSeconds: 10, LastUpdateTime: *job.Status.LastTransitionTime}
		event := builders.Event(trainer.TrainJobKind, job, trainjob.EventFailed, "OOMKilled", builders.Time(50))
		change := history.Change{UID: job.UID, TrainJob: job, Summary: history.NewSummary(job), Events: []corev1.Event{*event}}
		change.Summary.MarkDeleted(builders.Time(100), history.DeletionReasonUnknown)
		mustWrite(t, s, change)

		// Return to the previous schema. One version ignored the event, and the next estimated the times.
		for _, statement := range []string{
			"DROP TABLE watched", "DROP TABLE unsettled", "DROP TABLE namespaces", "DELETE FROM migrations WHERE version_id >= 3",
			"ALTER TABLE jobs DROP COLUMN ledger", "ALTER TABLE jobs DROP COLUMN ledger_end",
			"UPDATE jobs SET state = 'Unknown', message = '', finished = 0, run_seconds = 40, restarts = 2",
		} {
			_, err := s.writer.ExecContext(t.Context(), statement)
			must(t, err)
		}

		s = openStore(t, database)
		got, err := s.Record(t.Context(), job.UID)
		must(t, err)
		if got.State != trainer.TrainJobFailed || got.Message != "OOMKilled" || got.RunSeconds != 0 || got.Restarts != 2 || !got.Uncertain {
			t.Errorf("got %+v, want the outcome from the event, the counted restarts, and only the observed times", got.Summary)
		}
		if left, err := scanStrings(s.reader.QueryContext(t.Context(), "SELECT uid FROM unsettled")); len(left) > 0 || err != nil {
			t.Errorf("got %v (error %v), want no record that is settled again", left, err)
		}
	})
}
