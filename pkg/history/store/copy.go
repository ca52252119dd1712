package store

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/types"

	"github.com/trainjob/controller/pkg/history/ledger"
)

// replaceJobSQL inserts a row of jobs, or replaces every column of an older version, which can be a placeholder.
var replaceJobSQL = insertJobSQL + " ON CONFLICT (uid) DO UPDATE SET " +
	wordRegexp.ReplaceAllString(jobColumns, "$0 = excluded.$0") + " WHERE excluded.version > jobs.version"

// wordRegexp matches each name in a list of columns.
var wordRegexp = regexp.MustCompile(`\w+`)

// tableColumns lists the columns of each table that holds the history.
var tableColumns = map[string]string{
	"jobs":       "id, size, ledger, ledger_end, " + jobColumns,
	"parts":      "job, kind, name, version, time, data",
	"watched":    "since, until",
	"namespaces": "name, uid, purged_until",
}

// copyTable runs insert with each row of a table in source, in one transaction.
func (s *Store) copyTable(ctx context.Context, source querier, table, insert string) error {
	rows, err := source.QueryContext(ctx, "SELECT "+tableColumns[table]+" FROM "+table)
	if err != nil {
		return err
	}
	defer rows.Close()

	values := make([]any, strings.Count(tableColumns[table], ",")+1)
	pointers := make([]any, len(values))
	for i := range values {
		pointers[i] = &values[i]
	}

	return s.inTx(ctx, func(tx *sql.Tx) error {
		statement, err := tx.PrepareContext(ctx, insert)
		if err != nil {
			return err
		}
		defer statement.Close()

		for rows.Next() {
			if err := rows.Scan(pointers...); err != nil {
				return err
			}
			if _, err := statement.ExecContext(ctx, values...); err != nil {
				return err
			}
		}

		return rows.Err()
	})
}

// moveFrom merges a temporary SQLite database into s, and returns the number of records that it has committed.
func (s *Store) moveFrom(ctx context.Context, source *Store) (moved int, err error) {
	if err := s.copyTable(ctx, source.reader, "watched", upsertWatchedSQL); err != nil {
		return 0, fmt.Errorf("failed to copy the watched periods: %w", err)
	}

	const insertNamespace = "INSERT INTO namespaces (name, uid, purged_until) VALUES ($1, $2, $3) " + keepLatestPurgeSQL
	if err := s.copyTable(ctx, source.reader, "namespaces", insertNamespace); err != nil {
		return 0, fmt.Errorf("failed to copy the namespaces: %w", err)
	}

	ids, err := scanStrings(source.reader.QueryContext(ctx, "SELECT id FROM jobs ORDER BY id"))
	if err != nil {
		return 0, wrapReadError(err)
	}

	for batch := range slices.Chunk(ids, batchSize) {
		err := s.withRowWriter(ctx, replaceJobSQL, upsertNewerObjectSQL, func(w *rowWriter) error {
			w.isRestoring = true
			for _, id := range batch {
				if err := w.copyRecord(ctx, source.reader, id); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return moved, err
		}
		moved += len(batch)

		// The default volume cannot hold a full database twice, so the source shrinks as the database grows.
		_, err = source.writer.ExecContext(ctx, "DELETE FROM parts WHERE job <= $1; PRAGMA incremental_vacuum", batch[len(batch)-1])
		if err != nil {
			return moved, err
		}
	}

	return moved, nil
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

	if err := w.copyLedger(ctx, source, id, summary.UID); err != nil {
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

// copyLedger adds the figures of the pods and attempts that have left the record with the given ID in source.
func (w *rowWriter) copyLedger(ctx context.Context, source querier, sourceID string, uid types.UID) error {
	backup, err := readLedger(ctx, source, "id = $1", sourceID)
	if err != nil || backup == nil {
		return err
	}

	l, err := readLedger(ctx, w.tx, "uid = $1", string(uid))
	if err != nil {
		return err
	}

	l = cmp.Or(l, &ledger.Ledger{})
	l.Continue(backup)
	_, err = w.tx.ExecContext(ctx, "UPDATE jobs SET ledger = $2 WHERE uid = $1", string(uid), l.Encode())

	return err
}
