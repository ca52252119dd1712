package store

import (
	"context"
	"database/sql"
	"embed"
	"errors"
	"fmt"

	"github.com/pressly/goose/v3/lock"

	"github.com/trainjob/controller/pkg/history"
)

//go:embed migrations
var files embed.FS

// Store persists TrainJob history in a SQL database. It is safe for concurrent use.
type Store struct {
	dialect *dialect
	writer  *sql.DB
	reader  *sql.DB
}

var _ history.Reader = (*Store)(nil)

// Open opens the database and creates or migrates its schema. database is a SQLite file path or a
// PostgreSQL URL. It returns an error if a newer version has migrated the database.
func Open(ctx context.Context, database string) (*Store, error) {
	d, writer, reader, err := open(database)
	if err != nil {
		return nil, fmt.Errorf("failed to open database: %w", err)
	}

	s := &Store{dialect: d, writer: writer, reader: reader}
	if err := s.migrate(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("failed to open database: %w", err), s.Close())
	}

	return s, nil
}

// Close closes all database connections.
func (s *Store) Close() error {
	return errors.Join(s.reader.Close(), s.writer.Close()) // Closing the same pool twice has no effect.
}

// Ping checks that the database is reachable.
func (s *Store) Ping(ctx context.Context) error { return s.reader.PingContext(ctx) }

// writeLockID identifies PostgreSQL's advisory lock for write transactions. Migrations hold lock.DefaultLockID.
const writeLockID = lock.DefaultLockID + 1

// inTx runs fn in a write transaction and commits it if fn succeeds. As in SQLite, only one runs at a time, so that
// replicas, restores and purges cannot deadlock, and each computes a ledger from all that the others have written.
func (s *Store) inTx(ctx context.Context, fn func(*sql.Tx) error) error {
	tx, err := s.writer.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	if s.dialect == &postgreSQL {
		if _, err := tx.ExecContext(ctx, "SELECT pg_advisory_xact_lock($1)", writeLockID); err != nil {
			return errors.Join(err, tx.Rollback())
		}
	}
	if err := fn(tx); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return tx.Commit()
}

// querier is a database or a transaction.
type querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// forEachRow scans each row of a result set into dest, and calls visit. It closes the result set.
func forEachRow(rows *sql.Rows, dest []any, visit func()) error {
	defer rows.Close()
	for rows.Next() {
		if err := rows.Scan(dest...); err != nil {
			return err
		}
		visit()
	}
	return errors.Join(rows.Err(), rows.Close())
}

// scanStrings returns the values of a single-column result set and closes it.
func scanStrings(rows *sql.Rows, err error) (all []string, _ error) {
	if err != nil {
		return nil, err
	}

	var text string
	err = forEachRow(rows, []any{&text}, func() { all = append(all, text) })
	return all, err
}
