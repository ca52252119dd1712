package store

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/trainjob/controller/pkg/history"
)

// Write stores changes, all of them or none. What is stored already, or in a younger version,
// stays as it is.
func (s *Store) Write(ctx context.Context, changes []history.Change) error {
	rows := make([]row, len(changes))
	for i := range changes {
		parts, err := partsOf(&changes[i])
		if err != nil {
			return err
		}
		rows[i] = row{Change: &changes[i], parts: parts}
	}
	// Two writers that take the same rows in the same order wait for each other, and never both.
	slices.SortStableFunc(rows, func(a, b row) int { return cmp.Compare(a.UID, b.UID) })
	err := s.within(ctx, func(tx *sql.Tx) error {
		if err := writeSnapshots(ctx, tx, rows); err != nil {
			return err
		}
		w, err := newRowWriter(ctx, tx)
		if err != nil {
			return err
		}
		for i := range rows {
			if err := w.write(ctx, &rows[i]); err != nil {
				return fmt.Errorf("job %s: %w", rows[i].UID, err)
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("write %d changes to the archive: %w", len(changes), err)
	}
	return nil
}

// row is a change with its parts, encoded before the transaction begins.
type row struct {
	*history.Change
	parts []part
}

func writeSnapshots(ctx context.Context, tx *sql.Tx, rows []row) error {
	texts := map[string]string{}
	var digests []string
	for _, r := range rows {
		if _, known := texts[r.Digest]; r.Snapshot != "" && !known {
			texts[r.Digest] = r.Snapshot
			digests = append(digests, r.Digest)
		}
	}
	slices.Sort(digests)
	for _, digest := range digests {
		var found int
		err := tx.QueryRowContext(ctx, "SELECT 1 FROM snapshots WHERE digest = $1", digest).Scan(&found)
		if errors.Is(err, sql.ErrNoRows) {
			_, err = tx.ExecContext(ctx, "INSERT INTO snapshots (digest, data) VALUES ($1, $2) ON CONFLICT DO NOTHING", digest, pack([]byte(texts[digest])))
		}
		if err != nil {
			return fmt.Errorf("snapshot %s: %w", digest, err)
		}
	}
	return nil
}

// rowWriter holds the statements of a transaction.
type rowWriter struct {
	tx              *sql.Tx
	job, part, word *sql.Stmt
}

func newRowWriter(ctx context.Context, tx *sql.Tx) (*rowWriter, error) {
	w := &rowWriter{tx: tx}
	for _, s := range []struct {
		to   **sql.Stmt
		text string
	}{{&w.job, upsertJob}, {&w.part, upsertPart}, {&w.word, "INSERT INTO words (word, job) VALUES ($1, $2) ON CONFLICT DO NOTHING"}} {
		var err error
		if *s.to, err = tx.PrepareContext(ctx, s.text); err != nil {
			return nil, err
		}
	}
	return w, nil // they end with the transaction
}

// A job that was taken for gone unseen, and is seen, is there: both have the same version.
const upsertJob = `
INSERT INTO jobs (uid, version, namespace, name, runtime, state, reason, nodes, restarts, progress, created, started, finished, gone, ended)
VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15)
ON CONFLICT (uid) DO UPDATE SET version = excluded.version, state = excluded.state, reason = excluded.reason, nodes = excluded.nodes,
  restarts = excluded.restarts, progress = excluded.progress, started = excluded.started, finished = excluded.finished,
  gone = excluded.gone, ended = excluded.ended
WHERE excluded.version >= jobs.version
RETURNING id`

const upsertPart = `
INSERT INTO parts (job, kind, name, version, time, data) VALUES ($1, $2, $3, $4, $5, $6)
ON CONFLICT (job, kind, name) DO UPDATE SET version = excluded.version, time = excluded.time, data = excluded.data
WHERE excluded.version > parts.version`

func (w *rowWriter) write(ctx context.Context, r *row) error {
	id, err := w.identify(ctx, r)
	if errors.Is(err, sql.ErrNoRows) {
		return nil // nothing is known of it, or nothing any more
	}
	if err != nil {
		return err
	}
	if r.Digest != "" {
		if _, err := w.tx.ExecContext(ctx, "UPDATE jobs SET digest = $1 WHERE id = $2 AND digest <> $1", r.Digest, id); err != nil {
			return err
		}
	}
	for _, p := range r.parts {
		if _, err := w.part.ExecContext(ctx, id, p.kind, p.name, p.version, p.time, p.data); err != nil {
			return err
		}
	}
	return w.bound(ctx, id)
}

// identify writes the row of a list, if the change tells of it, and returns the job's number.
func (w *rowWriter) identify(ctx context.Context, r *row) (id int64, err error) {
	find := func() error {
		return w.tx.QueryRowContext(ctx, "SELECT id FROM jobs WHERE uid = $1", string(r.UID)).Scan(&id)
	}
	if r.Job == nil {
		return id, find()
	}
	s := &r.Summary
	gone := micros(s.Gone)
	if gone != 0 { // by another clock than the others
		gone = max(gone, micros(s.Created), micros(s.Finished))
	}
	err = w.job.QueryRowContext(ctx, string(r.UID), versionOf(r.Job), s.Namespace, s.Name, clean(s.Runtime), clean(string(s.State)), clean(s.Reason),
		s.Nodes, s.Restarts, s.Progress, micros(s.Created), micros(s.Started), micros(s.Finished), gone, string(s.End)).Scan(&id)
	if errors.Is(err, sql.ErrNoRows) { // a younger version is there
		return id, find()
	}
	if err != nil {
		return 0, err
	}
	for _, word := range wordsOf(s.Name) {
		if _, err := w.word.ExecContext(ctx, word, id); err != nil {
			return 0, err
		}
	}
	return id, nil
}

// wordsOf is a name from each of its words on.
func wordsOf(name string) []string {
	words := []string{name}
	for i, r := range name {
		if r == '-' || r == '.' {
			words = append(words, name[i+1:])
		}
	}
	return slices.DeleteFunc(words, func(w string) bool { return w == "" || strings.HasPrefix(w, "-") })
}
