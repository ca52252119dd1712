package store

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/types"

	"github.com/trainjob/controller/pkg/history"
)

// columns of a job's row in a list, in the order of scanSummary.
const columns = "id, uid, namespace, name, runtime, state, reason, nodes, restarts, progress, created, started, finished, gone, ended"

// listed is a job's row, with the number by which its parts are found.
type listed struct {
	id int64
	history.Summary
}

func scanSummary(scan func(...any) error, more ...any) (listed, error) {
	var l listed
	var progress sql.NullInt32
	var created, started, finished, gone int64
	err := scan(append([]any{&l.id, &l.UID, &l.Namespace, &l.Name, &l.Runtime, &l.State, &l.Reason, &l.Nodes, &l.Restarts, &progress,
		&created, &started, &finished, &gone, &l.End}, more...)...)
	if progress.Valid {
		l.Progress = &progress.Int32
	}
	l.Created, l.Started, l.Finished, l.Gone = timeOf(created), timeOf(started), timeOf(finished), timeOf(gone)
	return l, err
}

// Summary returns one job's row, or history.ErrNotFound.
func (s *Store) Summary(ctx context.Context, uid types.UID) (history.Summary, error) {
	return s.one(ctx, "WHERE uid = $1", string(uid))
}

// Latest returns the youngest job of a name, or history.ErrNotFound.
func (s *Store) Latest(ctx context.Context, namespace, name string) (history.Summary, error) {
	return s.one(ctx, "WHERE namespace = $1 AND name = $2 ORDER BY created DESC, id DESC LIMIT 1", clean(namespace), clean(name))
}

func (s *Store) one(ctx context.Context, where string, args ...any) (history.Summary, error) {
	row := s.reader.QueryRowContext(ctx, "SELECT "+columns+" FROM jobs "+where, args...)
	l, err := scanSummary(row.Scan)
	return l.Summary, found(err)
}

func found(err error) error {
	if errors.Is(err, sql.ErrNoRows) {
		return history.ErrNotFound
	}
	if err != nil {
		return fmt.Errorf("read the archive: %w", err)
	}
	return nil
}

// Life returns all that is kept of a job, or history.ErrNotFound.
func (s *Store) Life(ctx context.Context, uid types.UID) (*history.Life, error) {
	life := &history.Life{}
	var snapshot []byte
	row := s.reader.QueryRowContext(ctx, "SELECT "+columns+", digest, (SELECT data FROM snapshots WHERE digest = jobs.digest) FROM jobs WHERE uid = $1", string(uid))
	l, err := scanSummary(row.Scan, &life.Digest, &snapshot)
	if err != nil {
		return nil, found(err)
	}
	life.Summary = l.Summary
	if snapshot != nil {
		text, err := unpack(snapshot)
		if err != nil {
			return nil, fmt.Errorf("snapshot %s: %w", life.Digest, err)
		}
		life.Snapshot = string(text)
	}
	return life, s.readParts(ctx, l.id, life)
}

func (s *Store) readParts(ctx context.Context, id int64, into *history.Life) error {
	rows, err := s.reader.QueryContext(ctx, "SELECT kind, name, data FROM parts WHERE job = $1 ORDER BY kind, time, version, name", id)
	if err != nil {
		return found(err)
	}
	defer rows.Close()
	for rows.Next() {
		var p part
		if err := rows.Scan(&p.kind, &p.name, &p.data); err != nil {
			return found(err)
		}
		if err := p.add(into); err != nil {
			return fmt.Errorf("job %s: %q: %w", into.UID, p.name, err)
		}
	}
	return found(cmp.Or(rows.Err(), rows.Close()))
}

// Namespaces are those that any job is in, in order.
func (s *Store) Namespaces(ctx context.Context) ([]string, error) { return s.values(ctx, "namespace") }

// Runtimes are the names of those that any job has, in order.
func (s *Store) Runtimes(ctx context.Context) ([]string, error) { return s.values(ctx, "runtime") }

// values of a column. They are found one after the other in its index: SELECT DISTINCT would
// read all of it.
func (s *Store) values(ctx context.Context, column string) ([]string, error) {
	all, err := texts(s.reader.QueryContext(ctx, fmt.Sprintf(`WITH RECURSIVE found (value) AS (
	  SELECT (SELECT %[1]s FROM jobs ORDER BY %[1]s LIMIT 1)
	  UNION ALL
	  SELECT (SELECT %[1]s FROM jobs WHERE %[1]s > found.value ORDER BY %[1]s LIMIT 1) FROM found WHERE found.value IS NOT NULL
	) SELECT value FROM found WHERE value IS NOT NULL`, column)))
	return all, found(err)
}
