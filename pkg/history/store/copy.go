package store

import (
	"context"
	"fmt"
	"regexp"
	"slices"
)

// replaceJobSQL inserts a row of jobs, or replaces every column of an older version, which can be a placeholder.
var replaceJobSQL = insertJobSQL + " ON CONFLICT (uid) DO UPDATE SET " +
	regexp.MustCompile(`\w+`).ReplaceAllString(jobColumns, "$0 = excluded.$0") + " WHERE excluded.version > jobs.version"

// copyFrom adds the contents of a database with the same schema version, and returns the number of
// records that it has committed. It calls committed with the last ID of each batch.
func (s *Store) copyFrom(ctx context.Context, source querier, committed func(lastID string) error) (copied int, err error) {
	if err := s.copyRows(ctx, source, "SELECT since, until FROM watched", upsertWatchedSQL, new(int64), new(int64)); err != nil {
		return 0, fmt.Errorf("failed to copy the watched periods: %w", err)
	}

	err = s.copyRows(ctx, source, "SELECT name, uid, purged_until FROM namespaces",
		"INSERT INTO namespaces (name, uid, purged_until) VALUES ($1, $2, $3) "+keepLatestPurgeSQL, new(string), new(string), new(int64))
	if err != nil {
		return 0, fmt.Errorf("failed to copy the namespaces: %w", err)
	}

	ids, err := scanStrings(source.QueryContext(ctx, "SELECT id FROM jobs ORDER BY id"))
	if err != nil {
		return 0, wrapReadError(err)
	}

	for batch := range slices.Chunk(ids, batchSize) {
		err := s.withRowWriter(ctx, replaceJobSQL, upsertNewerObjectSQL, func(w *rowWriter) error {
			for _, id := range batch {
				if err := w.copyRecord(ctx, source, id); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return copied, err
		}

		copied += len(batch)
		if err := committed(batch[len(batch)-1]); err != nil {
			return copied, err
		}
	}

	return copied, nil
}

// copyRows runs insert with each row that query returns. values holds a pointer for each column.
func (s *Store) copyRows(ctx context.Context, source querier, query, insert string, values ...any) error {
	rows, err := source.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	defer rows.Close()

	for rows.Next() {
		if err := rows.Scan(values...); err != nil {
			return err
		}
		if _, err := s.writer.ExecContext(ctx, insert, values...); err != nil {
			return err
		}
	}

	return rows.Err()
}

// copyRecord copies the record with the given ID in source. A server that started with an empty
// database has already recorded the TrainJobs that still exist, and their earlier objects are added.
func (w *rowWriter) copyRecord(ctx context.Context, source querier, id string) error {
	var version int64
	summary, err := scanSummary(source.QueryRowContext(ctx, "SELECT "+summaryColumns+", version FROM jobs WHERE id = $1", id).Scan, &version)
	if err != nil {
		return err
	}
	if err := w.writeSummary(ctx, summary.UID, version, &summary); err != nil {
		return err
	}

	rows, err := source.QueryContext(ctx, "SELECT kind, name, version, time, data FROM parts WHERE job = $1", id)
	if err != nil {
		return wrapReadError(err)
	}

	var objects []objectRow
	var p objectRow
	if err := forEachRow(rows, []any{&p.kind, &p.name, &p.version, &p.time, &p.data}, func() { objects = append(objects, p) }); err != nil {
		return wrapReadError(err)
	}

	return w.writeObjects(ctx, summary.UID, objects)
}
