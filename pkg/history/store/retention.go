package store

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/metrics"
)

// Retention limits the stored history. A zero field means no limit.
type Retention struct {
	// Age is how long a record is retained after the TrainJob is deleted.
	Age time.Duration
	// NamespaceBytes is the maximum size of the records of one namespace.
	NamespaceBytes int64
	// Bytes is the maximum size of all records. When it is exceeded, records are purged from the
	// largest namespaces first.
	Bytes int64
}

// namespaceUsage is the total size in bytes of the records in a namespace. A recreated namespace is
// tracked separately.
type namespaceUsage struct {
	namespace    string
	namespaceUID string
	bytes        int64
}

// batchSize is the number of records to delete per transaction, so that other writes can interleave.
const batchSize = 200

// pruneSteps lists, as SQL, the kinds of objects that the record of an existing TrainJob loses first
// and second. It always keeps the TrainJob, the JobSet and the snapshot, which the collector limits.
var pruneSteps = []string{
	fmt.Sprintf("%d, %d, %d, %d", kindBatchJob, kindPod, kindEvent, kindProgressPoint),
	fmt.Sprintf("%d, %d", kindTransition, kindLog),
}

// noKinds is a list of kinds that matches no object.
const noKinds = "0"

// Purge enforces the retention limits and returns the number of deleted records. If a namespace
// exceeds its limit, the records of deleted TrainJobs are removed in order of deletion time. If it
// still exceeds the limit, the largest remaining records are pruned, starting with finished TrainJobs.
func (s *Store) Purge(ctx context.Context, retention Retention, now time.Time) (deleted int, err error) {
	if retention.Age > 0 {
		deleted, _, err = s.purgeRecords(ctx, "age", noKinds,
			"SELECT id FROM jobs WHERE deletion_reason <> '' AND deleted < $1", timeToMicros(now.Add(-retention.Age)))
		if err != nil {
			return deleted, err
		}
	}

	usages, err := s.queryUsage(ctx)
	if err != nil {
		return deleted, err
	}

	limit := retention.limitPerNamespace(usages)
	shrunk := false
	for _, u := range usages {
		if u.bytes <= limit {
			continue
		}

		shrunk = true
		earlier := noKinds
		for _, kinds := range pruneSteps {
			// A placeholder has no runtime. Its deletion time is only when the server found its events.
			n, pruned, err := s.purgeRecords(ctx, "size", kinds, `SELECT id FROM (
			  SELECT id, deleted, SUM(size) OVER (ORDER BY deleted > 0, CASE runtime WHEN '' THEN created ELSE deleted END DESC,
			    finished > 0, CASE deleted WHEN 0 THEN size END, id DESC) AS bytes
			  FROM jobs WHERE namespace = $1 AND namespace_uid = $2
			) AS totals WHERE bytes > $3 AND (deleted > 0 OR (EXISTS (SELECT 1 FROM parts WHERE job = totals.id AND kind IN (`+kinds+`))
			  AND NOT EXISTS (SELECT 1 FROM parts WHERE job = totals.id AND kind IN (`+earlier+`))))`, u.namespace, u.namespaceUID, limit)
			deleted += n
			if err != nil {
				return deleted, err
			}
			if pruned > 0 {
				metrics.Dropped.WithLabelValues(u.namespace, metrics.ReasonStorageLimit).Add(float64(pruned))
			}
			earlier = kinds
		}
	}

	if shrunk {
		if usages, err = s.queryUsage(ctx); err != nil {
			return deleted, err
		}
	}

	metrics.StoredBytes.Reset()
	for _, u := range usages {
		metrics.StoredBytes.WithLabelValues(u.namespace).Add(float64(u.bytes))
	}

	freedSpace := deleted > 0 || shrunk
	if freedSpace && s.dialect.compact != "" {
		if _, err := s.writer.ExecContext(ctx, s.dialect.compact); err != nil {
			return deleted, fmt.Errorf("failed to compact database: %w", err)
		}
	}

	return deleted, nil
}

// limitPerNamespace returns the largest per-namespace limit, up to r.NamespaceBytes, that keeps the
// total size of all records within r.Bytes. Each namespace is therefore guaranteed an equal share
// of r.Bytes, regardless of how much other namespaces use.
func (r Retention) limitPerNamespace(usages []namespaceUsage) int64 {
	limit := cmp.Or(r.NamespaceBytes, r.Bytes, math.MaxInt64)
	if r.Bytes == 0 {
		return limit
	}

	return int64(sort.Search(int(limit), func(size int) bool {
		var sum int64
		for _, u := range usages {
			sum += min(u.bytes, int64(size)+1)
		}
		return sum > r.Bytes
	}))
}

func (s *Store) queryUsage(ctx context.Context) ([]namespaceUsage, error) {
	rows, err := s.reader.QueryContext(ctx, "SELECT namespace, namespace_uid, SUM(size) FROM jobs GROUP BY namespace, namespace_uid")
	if err != nil {
		return nil, wrapReadError(err)
	}

	var all []namespaceUsage
	var u namespaceUsage
	err = forEachRow(rows, []any{&u.namespace, &u.namespaceUID, &u.bytes}, func() { all = append(all, u) })
	return all, wrapReadError(err)
}

// keepLatestPurgeSQL ends a statement that inserts into namespaces.
const keepLatestPurgeSQL = `
ON CONFLICT (name) DO UPDATE SET purged_until = excluded.purged_until WHERE excluded.purged_until > namespaces.purged_until`

// purgeRecords deletes the records selected by query, which must return their IDs. If a TrainJob
// still exists, its record only loses the given kinds of objects. limit is the name of the exceeded
// limit, which is reported in metrics.
func (s *Store) purgeRecords(ctx context.Context, limit, kinds, query string, args ...any) (deleted, pruned int, err error) {
	all, err := scanStrings(s.reader.QueryContext(ctx, query, args...))
	if err != nil {
		return 0, 0, wrapReadError(err)
	}

	for ids := range slices.Chunk(all, batchSize) {
		in := " IN (" + strings.Join(ids, ", ") + ")"
		var deletedIDs, prunedIDs []string
		err := s.inTx(ctx, func(tx *sql.Tx) (err error) {
			// Note what is removed, for wasPurged.
			_, err = tx.ExecContext(ctx, `INSERT INTO namespaces (name, purged_until)
			  SELECT namespace, MAX(deleted) FROM jobs WHERE id`+in+` GROUP BY namespace ORDER BY namespace `+keepLatestPurgeSQL)
			if err != nil {
				return err
			}

			deletedIDs, err = scanStrings(tx.QueryContext(ctx, "DELETE FROM jobs WHERE deleted > 0 AND id"+in+" RETURNING id"))
			if err != nil {
				return err
			}

			_, err = tx.ExecContext(ctx, "DELETE FROM parts WHERE job"+in+" AND NOT EXISTS (SELECT 1 FROM jobs WHERE id = parts.job)")
			if err != nil {
				return err
			}

			prunedIDs, err = prune(ctx, tx, in, kinds)
			return err
		})
		if err != nil {
			return deleted, pruned, fmt.Errorf("failed to delete records: %w", err)
		}

		deleted += len(deletedIDs)
		pruned += len(prunedIDs)
		metrics.Purged.WithLabelValues(limit).Add(float64(len(deletedIDs)))
	}

	return deleted, pruned, nil
}

// prune removes some kinds of objects from the records whose IDs match an IN clause, and returns those IDs.
func prune(ctx context.Context, tx *sql.Tx, in, kinds string) ([]string, error) {
	rows, err := tx.QueryContext(ctx, "SELECT id FROM jobs WHERE id"+in)
	if err != nil {
		return nil, err
	}

	var ids []int64
	var next int64
	if err := forEachRow(rows, []any{&next}, func() { ids = append(ids, next) }); err != nil {
		return nil, err
	}

	for _, id := range ids {
		err := account(ctx, tx, id, func() error {
			// Note what is removed, for history.Record.Pruned.
			_, err := tx.ExecContext(ctx, fmt.Sprintf(`
			  INSERT INTO parts (job, kind, name, version, time, data) SELECT job, %[3]d, CAST(kind AS TEXT), 0, 0, '{}'
			    FROM parts WHERE job = %[1]d AND kind IN (%[2]s) GROUP BY job, kind ON CONFLICT DO NOTHING;
			  DELETE FROM parts WHERE job = %[1]d AND kind IN (%[2]s)`, id, kinds, kindPruned))
			return err
		})
		if err != nil {
			return nil, err
		}
	}

	return scanStrings(tx.QueryContext(ctx, updateSizeSQL+" WHERE id"+in+" RETURNING id"))
}

// lateEventDelay is how long after the observed deletion of a TrainJob its last event can be created,
// including clock skew.
const lateEventDelay = time.Minute

// wasPurged reports whether the events of a placeholder are as old as a record that has been purged.
// Events outlive a purge, and must not bring the record back after a restart.
func (w *rowWriter) wasPurged(ctx context.Context, placeholder *history.Summary) (purged bool, err error) {
	err = w.tx.QueryRowContext(ctx, "SELECT EXISTS (SELECT 1 FROM namespaces WHERE name = $1 AND purged_until > $2)",
		placeholder.Namespace, timeToMicros(placeholder.Created.Add(-lateEventDelay))).Scan(&purged)
	return purged, err
}
