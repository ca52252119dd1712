package store

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/trainjob/controller/pkg/history"
)

// updateSizeSQL is the statement that recomputes record sizes in bytes, including the estimated
// overhead of rows and index entries.
const updateSizeSQL = `UPDATE jobs SET size = length(message) + length(labels) + length(submitter) + length(command) + COALESCE(length(ledger), 0) +
  (SELECT 1000 + SUM(length(data) + 150) FROM parts WHERE job = jobs.id)`

// enforceLimits deletes a TrainJob's oldest objects if a per-kind limit is exceeded, and updates
// the record size. It updates the ledger if needsLedger is true, or if that depends on a deleted object.
func (w *rowWriter) enforceLimits(ctx context.Context, id int64, needsLedger bool) error {
	// Allow twice the maximum number of progress points, so that downsampling does not run on every write.
	large, err := scanStrings(w.tx.QueryContext(ctx, `SELECT kind FROM parts WHERE job = $1 GROUP BY kind
	  HAVING COUNT(*) > $2 OR SUM(length(data)) > $3 OR (kind = $4 AND COUNT(*) > $5)`,
		id, history.MaxObjects, history.MaxBytesPerKind, kindProgressPoint, 2*history.MaxProgressPoints))
	if err != nil {
		return err
	}

	if slices.Contains(large, strconv.Itoa(int(kindProgressPoint))) {
		if err := w.downsample(ctx, id); err != nil {
			return err
		}
	}

	trim := func() error {
		_, err := w.tx.ExecContext(ctx, `DELETE FROM parts WHERE job = $1 AND (kind, name) IN (SELECT kind, name FROM (
		  SELECT kind, name, COUNT(*) OVER newer AS objects, SUM(length(data)) OVER newer AS bytes FROM parts WHERE job = $1
		  WINDOW newer AS (PARTITION BY kind ORDER BY time DESC, name DESC)
		) AS totals WHERE objects > $2 OR bytes > $3)`, id, history.MaxObjects, history.MaxBytesPerKind)
		return err
	}

	if slices.Contains(large, strconv.Itoa(int(kindPod))) || slices.Contains(large, strconv.Itoa(int(kindTransition))) {
		err = account(ctx, w.tx, id, trim)
	} else {
		if len(large) > 0 {
			err = trim()
		}
		if err == nil && needsLedger {
			err = account(ctx, w.tx, id, nil)
		}
	}
	if err != nil {
		return err
	}

	_, err = w.tx.ExecContext(ctx, updateSizeSQL+" WHERE id = $1", id)
	return err
}

// downsample reduces the progress history of a TrainJob to at most history.MaxProgressPoints
// points. It always removes at least half of the points.
func (w *rowWriter) downsample(ctx context.Context, id int64) error {
	rows, err := w.tx.QueryContext(ctx, "SELECT name, data FROM parts WHERE job = $1 AND kind = $2 ORDER BY time, name", id, kindProgressPoint)
	if err != nil {
		return err
	}
	defer rows.Close()

	var names []string
	var points []history.ProgressPoint
	for rows.Next() {
		var name string
		var data []byte
		if err := rows.Scan(&name, &data); err != nil {
			return err
		}
		if err := unmarshalAndAppend[history.ProgressPoint](&points, data); err != nil {
			return err
		}
		names = append(names, name)
	}

	if err := errors.Join(rows.Err(), rows.Close()); err != nil {
		return err
	}

	kept := history.Downsample(points, min(history.MaxProgressPoints, len(points)/2))
	for i, name := range names {
		if kept.Has(i) {
			continue
		}

		_, err := w.tx.ExecContext(ctx, "DELETE FROM parts WHERE job = $1 AND kind = $2 AND name = $3", id, kindProgressPoint, name)
		if err != nil {
			return err
		}
	}

	return nil
}
