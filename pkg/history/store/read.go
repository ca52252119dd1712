package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/types"

	"github.com/trainjob/controller/pkg/history"
)

// summaryColumns lists the summary columns in the order that scanSummary expects.
const summaryColumns = `uid, namespace_uid, namespace, name, runtime, state, reason, nodes, restarts, progress,
  created, started, finished, deleted, deletion_reason, gpus, queue_seconds, run_seconds, counted_until, message, labels, submitter, command,
  uncertain, initializing`

// scanSummary scans a row into a Summary. Any additional columns are scanned into extra.
func scanSummary(scan func(...any) error, extra ...any) (s history.Summary, err error) {
	var created, started, finished, deleted, lastUpdateTime int64
	var labels string
	err = scan(append([]any{&s.UID, &s.NamespaceUID, &s.Namespace, &s.Name, &s.Runtime, &s.State, &s.Reason,
		&s.Nodes, &s.Restarts, &s.Progress, &created, &started, &finished, &deleted, &s.DeletionReason,
		&s.GPUs, &s.QueueSeconds, &s.RunSeconds, &lastUpdateTime, &s.Message, &labels, &s.Submitter, &s.Command,
		&s.Uncertain, &s.Initializing}, extra...)...)

	s.Created = timeFromMicros(created)
	s.Started = timeFromMicros(started)
	s.Finished = timeFromMicros(finished)
	s.Deleted = timeFromMicros(deleted)
	s.LastUpdateTime = timeFromMicros(lastUpdateTime)
	s.Labels = decodeLabels(labels)

	return s, wrapReadError(err)
}

// Summary returns the summary of a TrainJob, or history.ErrNotFound.
func (s *Store) Summary(ctx context.Context, uid types.UID) (history.Summary, error) {
	return s.querySummary(ctx, "WHERE uid = $1", sanitize(string(uid)))
}

// Latest returns the newest TrainJob with the given namespace and name, or history.ErrNotFound.
func (s *Store) Latest(ctx context.Context, namespace, name string) (history.Summary, error) {
	return s.querySummary(ctx, "WHERE namespace = $1 AND name = $2 ORDER BY created DESC, id DESC LIMIT 1",
		sanitize(namespace), sanitize(name))
}

func (s *Store) querySummary(ctx context.Context, where string, args ...any) (history.Summary, error) {
	return scanSummary(s.reader.QueryRowContext(ctx, "SELECT "+summaryColumns+" FROM jobs "+where, args...).Scan)
}

func wrapReadError(err error) error {
	if errors.Is(err, sql.ErrNoRows) {
		return history.ErrNotFound
	}
	if err != nil {
		return fmt.Errorf("failed to query database: %w", err)
	}
	return nil
}

// Record returns the full record of a TrainJob, or history.ErrNotFound.
func (s *Store) Record(ctx context.Context, uid types.UID) (*history.Record, error) {
	summary, err := s.Summary(ctx, uid)
	if err != nil {
		return nil, err
	}

	record := &history.Record{Summary: summary}
	if record.Ledger, err = readLedger(ctx, s.reader, "uid = $1", string(summary.UID)); err != nil {
		return nil, err
	}
	if err := readParts(ctx, s.reader, record, "TRUE"); err != nil {
		return nil, err
	}

	return record, nil
}

// readParts adds the gaps and the objects that match an SQL condition to a record that has its summary.
func readParts(ctx context.Context, db querier, record *history.Record, condition string) error {
	rows, err := db.QueryContext(ctx, "SELECT kind, name, data FROM parts WHERE job = (SELECT id FROM jobs WHERE uid = $1) AND "+
		condition+" ORDER BY kind, time, version, name", string(record.UID))
	if err != nil {
		return wrapReadError(err)
	}
	defer rows.Close()

	for rows.Next() {
		var p objectRow
		if err := rows.Scan(&p.kind, &p.name, &p.data); err != nil {
			return wrapReadError(err)
		}
		if err := p.decodeInto(record); err != nil {
			return fmt.Errorf("failed to decode %q for TrainJob %s: %w", p.name, record.UID, err)
		}
	}
	if err := rows.Err(); err != nil {
		return wrapReadError(err)
	}
	if record.TrainJob == nil {
		return history.ErrNotFound // The record was purged after its summary was read.
	}

	record.Gaps, err = readGaps(ctx, db, &record.Summary)
	return wrapReadError(err)
}

// Namespaces returns the sorted namespaces of all stored TrainJobs.
func (s *Store) Namespaces(ctx context.Context) ([]string, error) {
	return s.queryDistinct(ctx, "namespace")
}

// Runtimes returns the sorted runtime names of all stored TrainJobs.
func (s *Store) Runtimes(ctx context.Context) ([]string, error) {
	return s.queryDistinct(ctx, "runtime")
}

// queryDistinct returns the distinct, non-empty values of an indexed column. It emulates a loose index
// scan, because SELECT DISTINCT would read the whole index.
func (s *Store) queryDistinct(ctx context.Context, column string) ([]string, error) {
	all, err := scanStrings(s.reader.QueryContext(ctx, fmt.Sprintf(`WITH RECURSIVE found (value) AS (
	  SELECT (SELECT %[1]s FROM jobs ORDER BY %[1]s LIMIT 1)
	  UNION ALL
	  SELECT (SELECT %[1]s FROM jobs WHERE %[1]s > found.value ORDER BY %[1]s LIMIT 1) FROM found WHERE found.value IS NOT NULL
	) SELECT value FROM found WHERE value <> ''`, column)))
	return all, wrapReadError(err)
}
