package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/ledger"
)

// accountedKinds is the condition for the objects that a ledger depends on.
var accountedKinds = fmt.Sprintf("kind IN (%d, %d, %d, %d, %d)", kindTrainJob, kindPod, kindTransition, kindSnapshot, kindPruned)

// readLedger returns the stored ledger of the record that matches a condition, or nil if it has none yet.
func readLedger(ctx context.Context, db querier, condition string, arg any) (*ledger.Ledger, error) {
	var data []byte
	if err := db.QueryRowContext(ctx, "SELECT ledger FROM jobs WHERE "+condition, arg).Scan(&data); err != nil || data == nil {
		return nil, wrapReadError(err)
	}

	return decodeLedger(&ledger.Ledger{}, data), nil
}

// decodeLedger decodes data into l. One damaged ledger must not block all others, so it is marked instead.
func decodeLedger(l *ledger.Ledger, data []byte) *ledger.Ledger {
	if l.Decode(data) != nil {
		*l = ledger.Ledger{End: ledger.Forever, UsesGPUs: true, Uncertain: true, FrozenUncertain: true, FailuresUncertain: true}
	}
	return l
}

func writeLedger(ctx context.Context, tx *sql.Tx, id int64, l *ledger.Ledger) error {
	_, err := tx.ExecContext(ctx, "UPDATE jobs SET ledger = $2, ledger_end = $3 WHERE id = $1", id, l.Encode(), l.End)
	return err
}

// readAccounted returns what a ledger depends on. If the record is damaged, its TrainJob is nil.
func readAccounted(ctx context.Context, tx *sql.Tx, id int64) (*history.Record, error) {
	r := &history.Record{}
	var data []byte
	var err error
	if r.Summary, err = scanSummary(tx.QueryRowContext(ctx, "SELECT "+summaryColumns+", ledger FROM jobs WHERE id = $1", id).Scan, &data); err != nil {
		return nil, err
	}
	if data != nil {
		r.Ledger = decodeLedger(&ledger.Ledger{}, data)
	}

	if readParts(ctx, tx, r, accountedKinds) != nil { // Record reports the error.
		r.TrainJob = nil
	}

	return r, nil
}

// account updates the ledger of a record. remove can be nil. Otherwise, it deletes objects, whose figures the ledger keeps.
func account(ctx context.Context, tx *sql.Tx, id int64, remove func() error) error {
	r, err := readAccounted(ctx, tx, id)
	if errors.Is(err, history.ErrNotFound) {
		return nil // purged
	}
	if err != nil {
		return err
	}

	remaining := r
	if remove != nil {
		if err := remove(); err != nil {
			return err
		}
		if remaining, err = readAccounted(ctx, tx, id); err != nil {
			return err
		}
	}

	switch {
	case r.TrainJob == nil:
		return writeLedger(ctx, tx, id, damagedLedger(r))
	case remove == nil:
		return writeLedger(ctx, tx, id, r.Account())
	}

	lastSeen, err := watchedUntil(ctx, tx)
	if err != nil {
		return err
	}

	return writeLedger(ctx, tx, id, r.Freeze(remaining, lastSeen))
}

// damagedLedger returns the marked ledger of a record whose objects cannot be read.
func damagedLedger(r *history.Record) *ledger.Ledger {
	l := &ledger.Ledger{Start: r.Created.Unix(), End: ledger.Forever, UsesGPUs: true, Uncertain: true, FailuresUncertain: true}
	if !r.Deleted.IsZero() {
		l.End = r.Deleted.Unix()
	}
	if r.Ledger != nil {
		l.Continue(r.Ledger)
	}

	return l
}

// changesLedger reports whether a write can change the ledger of an active TrainJob. Most only report progress, and must
// not cost more for a TrainJob with many pods.
func (w *rowWriter) changesLedger(ctx context.Context, id int64, objects []objectRow) (bool, error) {
	if slices.ContainsFunc(objects, func(p objectRow) bool { return p.kind == kindPod || p.kind == kindSnapshot }) {
		return true, nil
	}

	for _, p := range objects {
		if p.kind != kindTransition {
			continue
		}

		var isStored bool
		err := w.tx.QueryRowContext(ctx, "SELECT EXISTS (SELECT 1 FROM parts WHERE job = $1 AND kind = $2 AND name = $3 AND data = $4)",
			id, p.kind, p.name, p.data).Scan(&isStored)
		if err != nil || !isStored {
			return true, err
		}
	}

	return false, nil
}

// AccountMigrated gives a ledger to each record from an earlier version, and returns their number. That can take minutes,
// so Open does not wait for it.
func (s *Store) AccountMigrated(ctx context.Context) (accounted int, _ error) {
	for last := int64(0); ; {
		rows, err := s.reader.QueryContext(ctx, "SELECT id FROM jobs WHERE id > $1 AND ledger IS NULL ORDER BY id LIMIT $2", last, batchSize)
		if err != nil {
			return accounted, wrapReadError(err)
		}

		var ids []int64
		if err := forEachRow(rows, []any{&last}, func() { ids = append(ids, last) }); err != nil || len(ids) == 0 {
			return accounted, wrapReadError(err)
		}

		err = s.inTx(ctx, func(tx *sql.Tx) error {
			for _, id := range ids {
				if err := account(ctx, tx, id, nil); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return accounted, fmt.Errorf("failed to compute the usage of earlier records: %w", err)
		}
		accounted += len(ids)
	}
}

// groupColumns holds the SQL expression for each key of ForEachLedger.
var groupColumns = map[history.GroupKey]string{
	history.GroupByNamespace: "namespace",
	history.GroupByRuntime:   "runtime",
	history.GroupByTrainJob:  "namespace || '/' || name || '/' || uid",
	history.GroupByLabel:     "labels",
}

// ForEachLedger implements history.Reader.
func (s *Store) ForEachLedger(ctx context.Context, q history.LedgerQuery, visit func(key string, l *ledger.Ledger) error) error {
	where := s.conditionsForQuery(&q.Query)
	where.add("ledger_end >= ? AND created < ?", q.Since.Unix(), timeToMicros(q.Until))

	rows, err := s.reader.QueryContext(ctx,
		"SELECT "+groupColumns[q.GroupBy]+", ledger FROM jobs WHERE "+strings.Join(where.all, " AND "), where.args...)
	if err != nil {
		return wrapReadError(err)
	}
	defer rows.Close()

	var key string
	var data sql.RawBytes
	var buffer ledger.Ledger
	labelPrefix := "," + q.Label + "="
	for rows.Next() {
		if err := rows.Scan(&key, &data); err != nil {
			return wrapReadError(err)
		}
		if q.GroupBy == history.GroupByLabel {
			_, key, _ = strings.Cut(key, labelPrefix)
			key, _, _ = strings.Cut(key, ",")
		}

		var l *ledger.Ledger
		if len(data) > 0 {
			l = decodeLedger(&buffer, data)
		}
		if err := visit(key, l); err != nil {
			return err
		}
	}

	return wrapReadError(rows.Err())
}

// Coverage implements history.Reader.
func (s *Store) Coverage(ctx context.Context) (history.Coverage, error) {
	c := history.Coverage{PurgedUntil: map[string]time.Time{}}
	var first int64
	if err := s.reader.QueryRowContext(ctx, "SELECT COALESCE(MIN(created), 0) FROM jobs").Scan(&first); err != nil {
		return c, wrapReadError(err)
	}
	c.Start = timeFromMicros(first)

	var err error
	always := &history.Summary{Created: time.Unix(0, 0)}
	if c.Gaps, err = readGaps(ctx, s.reader, always); err != nil {
		return c, wrapReadError(err)
	}
	if len(c.Gaps) > 0 && c.Gaps[0].Start.Equal(always.Created) { // Early versions did not record when they started.
		c.Start = c.Gaps[0].End
	}

	rows, err := s.reader.QueryContext(ctx, "SELECT name, purged_until FROM namespaces WHERE purged_until > 0")
	if err != nil {
		return c, wrapReadError(err)
	}

	var name string
	var until int64
	err = forEachRow(rows, []any{&name, &until}, func() { c.PurgedUntil[name] = timeFromMicros(until) })

	return c, wrapReadError(err)
}
