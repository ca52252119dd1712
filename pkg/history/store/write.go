package store

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/ledger"
	"github.com/trainjob/controller/pkg/trainjob"
)

// Write stores changes. It never replaces an object with an older version. A change that cannot be
// stored does not affect other changes: Write stores the rest and returns a history.RejectedError.
// After any other error, the caller should retry all changes.
func (s *Store) Write(ctx context.Context, changes []history.Change) error {
	rejected := history.RejectedError{}
	rows := make([]encodedChange, 0, len(changes))
	for i := range changes {
		objectRows, err := encodeChange(&changes[i])
		if err != nil {
			rejected[changes[i].UID] = err
			continue
		}
		rows = append(rows, encodedChange{Change: &changes[i], objectRows: objectRows})
	}

	if err := s.writeRows(ctx, rows, rejected); err != nil {
		return fmt.Errorf("failed to write %d changes to the database: %w", len(changes), err)
	}
	if len(rejected) > 0 {
		return rejected
	}

	return nil
}

// encodedChange holds a change and its objects, which are serialized before the transaction starts.
type encodedChange struct {
	*history.Change
	objectRows []objectRow
}

// writeRows writes rows in one transaction. If the database rejects the data, it bisects the batch
// to find the invalid rows.
func (s *Store) writeRows(ctx context.Context, rows []encodedChange, rejected history.RejectedError) error {
	err := s.withRowWriter(ctx, upsertJobSQL, upsertObjectSQL, func(w *rowWriter) error {
		for i := range rows {
			if err := w.write(ctx, &rows[i]); err != nil {
				return fmt.Errorf("TrainJob %s: %w", rows[i].UID, err)
			}
		}

		return nil
	})

	switch {
	case !isDataError(err):
		return err
	case len(rows) == 1:
		rejected[rows[0].UID] = err
		return nil
	}

	if err := s.writeRows(ctx, rows[:len(rows)/2], rejected); err != nil {
		return err
	}

	return s.writeRows(ctx, rows[len(rows)/2:], rejected)
}

// rowWriter holds the prepared statements of a transaction.
type rowWriter struct {
	tx         *sql.Tx
	jobStmt    *sql.Stmt
	objectStmt *sql.Stmt
	// isRestoring is true if the objects are from a backup, so that the stored ones are more recent.
	isRestoring bool
}

// withRowWriter runs fn in a write transaction. The statements write a row of jobs and of parts.
func (s *Store) withRowWriter(ctx context.Context, jobSQL, objectSQL string, fn func(*rowWriter) error) error {
	return s.inTx(ctx, func(tx *sql.Tx) (err error) {
		w := &rowWriter{tx: tx}

		// Close the statements before the transaction ends, when a pooler gives their session to another client.
		if w.jobStmt, err = tx.PrepareContext(ctx, jobSQL); err != nil {
			return err
		}
		defer w.jobStmt.Close()
		if w.objectStmt, err = tx.PrepareContext(ctx, objectSQL); err != nil {
			return err
		}
		defer w.objectStmt.Close()

		return fn(w)
	})
}

const jobColumns = "version, " + summaryColumns

const insertJobSQL = "INSERT INTO jobs (" + jobColumns + `)
VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16, $17, $18, $19, $20, $21, $22, $23, $24, $25, $26)`

// upsertJobSQL updates the row even if the version is unchanged, to clear a deletion recorded by MarkVanished.
const upsertJobSQL = insertJobSQL + `
ON CONFLICT (uid) DO UPDATE SET version = excluded.version, state = excluded.state, reason = excluded.reason, nodes = excluded.nodes,
  restarts = excluded.restarts, progress = excluded.progress, started = excluded.started, finished = excluded.finished,
  message = excluded.message, labels = excluded.labels, submitter = excluded.submitter, command = excluded.command,
  namespace_uid = CASE jobs.namespace_uid WHEN '' THEN excluded.namespace_uid ELSE jobs.namespace_uid END,
  deleted = excluded.deleted, deletion_reason = excluded.deletion_reason, initializing = excluded.initializing,
  uncertain = CASE WHEN jobs.deletion_reason = '' AND jobs.uncertain = 1 THEN 1 ELSE excluded.uncertain END,
  gpus = excluded.gpus, queue_seconds = excluded.queue_seconds, run_seconds = excluded.run_seconds, counted_until = excluded.counted_until
WHERE excluded.version >= jobs.version`

const upsertNewerObjectSQL = `
INSERT INTO parts (job, kind, name, version, time, data) VALUES ($1, $2, $3, $4, $5, $6)
ON CONFLICT (job, kind, name) DO UPDATE SET version = excluded.version, time = excluded.time, data = excluded.data
WHERE excluded.version > parts.version`

// upsertObjectSQL also replaces an object with the same version, for example to mark a pod as vanished.
const upsertObjectSQL = upsertNewerObjectSQL + ` OR (excluded.version = parts.version AND excluded.data <> parts.data)`

func (w *rowWriter) write(ctx context.Context, r *encodedChange) error {
	if r.Snapshot != "" { // A snapshot can be replaced until the TrainJob starts.
		_, err := w.tx.ExecContext(ctx,
			"DELETE FROM parts WHERE job = (SELECT id FROM jobs WHERE uid = $1 AND started = 0) AND kind = $2", string(r.UID), kindSnapshot)
		if err != nil {
			return err
		}
	}

	if r.TrainJob == nil {
		return w.writeObjects(ctx, r.UID, r.objectRows)
	}

	var namespace, namespaceUID, runtime string
	err := w.tx.QueryRowContext(ctx, "SELECT namespace, namespace_uid, runtime FROM jobs WHERE uid = $1", string(r.UID)).
		Scan(&namespace, &namespaceUID, &runtime)

	// A tenant can write an event with the UID of another tenant's TrainJob, before or after that TrainJob is recorded.
	isForeign := namespace != r.Summary.Namespace || namespaceUID != string(r.Summary.NamespaceUID)
	switch {
	case errors.Is(err, sql.ErrNoRows) && r.FromEvents:
		if purged, err := w.wasPurged(ctx, &r.Summary); purged || err != nil {
			return err
		}
	case errors.Is(err, sql.ErrNoRows):
	case err != nil:
		return err
	case r.FromEvents && isForeign:
		return nil
	case r.FromEvents:
		events := slices.DeleteFunc(slices.Clone(r.objectRows), func(p objectRow) bool { return p.kind != kindEvent })
		return w.writeObjects(ctx, r.UID, events)
	case runtime == "" && r.Summary.Runtime != "": // Only a placeholder has no runtime.
		if err := w.deleteRecord(ctx, r.UID); err != nil {
			return err
		}
	}

	if err := w.writeSummary(ctx, r.UID, parseResourceVersion(r.TrainJob), &r.Summary); err != nil {
		return err
	}
	if err := w.writeObjects(ctx, r.UID, r.objectRows); err != nil {
		return err
	}
	if trainjob.UsesExternalRuntime(r.TrainJob) {
		return settle(ctx, w.tx, string(r.UID), nil)
	}

	return nil
}

func (w *rowWriter) deleteRecord(ctx context.Context, uid types.UID) error {
	if _, err := w.tx.ExecContext(ctx, "DELETE FROM parts WHERE job = (SELECT id FROM jobs WHERE uid = $1)", string(uid)); err != nil {
		return err
	}

	_, err := w.tx.ExecContext(ctx, "DELETE FROM jobs WHERE uid = $1", string(uid))
	return err
}

// writeObjects adds objects to the record of a TrainJob, if there is one.
func (w *rowWriter) writeObjects(ctx context.Context, uid types.UID, objects []objectRow) error {
	var id int64
	var reason history.DeletionReason
	var uncertain, needsLedger bool
	var digest sql.NullString
	err := w.tx.QueryRowContext(ctx,
		`SELECT id, deletion_reason, uncertain, ledger IS NULL OR finished > 0 OR deleted > 0 OR ledger_end < $3,
		  (SELECT MIN(name) FROM parts WHERE job = jobs.id AND kind = $2) FROM jobs WHERE uid = $1`,
		string(uid), kindSnapshot, ledger.Forever).Scan(&id, &reason, &uncertain, &needsLedger, &digest)
	if errors.Is(err, sql.ErrNoRows) {
		return nil // the TrainJob is unknown or was purged
	}
	if err != nil {
		return err
	}

	if needsLedger = needsLedger || w.isRestoring; !needsLedger {
		if needsLedger, err = w.changesLedger(ctx, id, objects); err != nil {
			return err
		}
	}

	for _, p := range objects {
		if p.kind == kindSnapshot && digest.Valid && p.name != digest.String {
			continue // the snapshot is immutable once the TrainJob starts
		}
		if p.kind == kindProgressPoint {
			merged, err := w.mergeProgress(ctx, id, &p)
			if err != nil {
				return err
			}
			if merged {
				continue
			}
		}
		if _, err := w.objectStmt.ExecContext(ctx, id, p.kind, p.name, p.version, p.time, p.data); err != nil {
			return err
		}
	}

	if err := w.enforceLimits(ctx, id, needsLedger); err != nil {
		return err
	}
	if reason == history.DeletionReasonUnknown || uncertain { // The events may reveal more.
		return settle(ctx, w.tx, string(uid), nil)
	}

	return nil
}

// mergeProgress merges a row into the stored point with the same name, and reports whether there is one.
func (w *rowWriter) mergeProgress(ctx context.Context, id int64, p *objectRow) (merged bool, err error) {
	const condition = " WHERE job = $1 AND kind = $2 AND name = $3"

	var data []byte
	err = w.tx.QueryRowContext(ctx, "SELECT data FROM parts"+condition, id, p.kind, p.name).Scan(&data)
	if errors.Is(err, sql.ErrNoRows) {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	var stored, added history.ProgressPoint
	if history.Unmarshal(data, &stored) != nil || history.Unmarshal(p.data, &added) != nil {
		return false, nil // The row replaces a damaged point.
	}

	// A result replaces the reported value in the status. A server that starts afterward stores the
	// report without that value, which only the backup has.
	if w.isRestoring {
		added.Merge(&stored)
	}
	stored.Merge(&added)

	if data, err = json.Marshal(stored); err != nil {
		return false, err
	}
	_, err = w.tx.ExecContext(ctx, "UPDATE parts SET data = $4"+condition+" AND data <> $4", id, p.kind, p.name, data)

	return true, err
}

func (w *rowWriter) writeSummary(ctx context.Context, uid types.UID, version int64, s *history.Summary) error {
	deleted := timeToMicros(s.Deleted)
	if deleted != 0 { // the deletion time comes from the local clock, which may be skewed
		deleted = max(deleted, timeToMicros(s.Created), timeToMicros(s.Finished))
	}

	_, err := w.jobStmt.ExecContext(ctx, version, string(uid), string(s.NamespaceUID), s.Namespace, s.Name,
		sanitize(s.Runtime), sanitize(string(s.State)), sanitize(s.Reason),
		s.Nodes, s.Restarts, s.Progress, timeToMicros(s.Created), timeToMicros(s.Started), timeToMicros(s.Finished),
		deleted, string(s.DeletionReason),
		s.GPUs, s.QueueSeconds, s.RunSeconds, timeToMicros(s.LastUpdateTime), sanitizeMessage(s.Message), encodeLabels(s.Labels),
		sanitize(s.Submitter), sanitize(s.Command), boolToInt(s.Uncertain), boolToInt(s.Initializing))

	return err
}
