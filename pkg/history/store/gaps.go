package store

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/timeline"
	"github.com/trainjob/controller/pkg/trainjob"
)

const upsertWatchedSQL = `INSERT INTO watched (since, until) VALUES ($1, $2)
ON CONFLICT (since) DO UPDATE SET until = excluded.until WHERE excluded.until > watched.until`

// RecordWatched records that a server has stored all changes between two times. A later call with
// the same start extends that period. The periods of several replicas can overlap.
func (s *Store) RecordWatched(ctx context.Context, since, until time.Time) error {
	if _, err := s.writer.ExecContext(ctx, upsertWatchedSQL, timeToMicros(since), timeToMicros(until)); err != nil {
		return fmt.Errorf("failed to record the watched period: %w", err)
	}
	return nil
}

// WatchedUntil returns the last time at which a server was watching the cluster, or zero.
func (s *Store) WatchedUntil(ctx context.Context) (time.Time, error) {
	return watchedUntil(ctx, s.reader)
}

func watchedUntil(ctx context.Context, db querier) (time.Time, error) {
	var until int64
	err := db.QueryRowContext(ctx, "SELECT COALESCE(MAX(until), 0) FROM watched").Scan(&until)
	return timeFromMicros(until), wrapReadError(err)
}

// readGaps returns the gaps that began while a TrainJob was active, and have ended. Like the times
// in a status, they have whole seconds.
func readGaps(ctx context.Context, db querier, job *history.Summary) ([]timeline.Gap, error) {
	rows, err := db.QueryContext(ctx, "SELECT since, until FROM watched WHERE until >= $1 ORDER BY since", timeToMicros(job.Created))
	if err != nil {
		return nil, err
	}

	end := cmp.Or(job.Finished, job.Deleted, maxTime)
	covered := job.Created
	var gaps []timeline.Gap
	var since, until int64
	err = forEachRow(rows, []any{&since, &until}, func() {
		if start := timeFromMicros(since).Truncate(time.Second); start.After(covered) && covered.Before(end) {
			gaps = append(gaps, timeline.Gap{Start: covered, End: start})
		}
		covered = trainjob.LatestTime(covered, timeFromMicros(until).Truncate(time.Second))
	})

	return gaps, err
}
